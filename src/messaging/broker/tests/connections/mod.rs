//! Tests of connections: their beginning, their limits and their end.

mod alias;
mod connect;
mod disconnect_reasons;
mod flow;
mod http;
mod keep_alive;
mod packet_size;
mod receive_maximum;
mod will;
