//! Each documented way to log in to `twinboard broker`, over real sockets: with the right secret, a wrong one, and none.
//! Also the logins of the lab's brokers, and what the program says about who can connect.

mod broker;
mod config_file;
mod engines;
mod gateway;
mod listeners;
mod ways_in;
mod wire;
