//! Lets HTTP clients publish messages and read a broker's status, at a listener with
//! `protocol http_api`. Of the rest of `net`, this module uses only `transport`.

pub(super) mod client;
mod error;
mod routes;
pub(super) mod server;
