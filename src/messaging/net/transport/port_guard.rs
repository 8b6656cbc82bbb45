//! Frees a port at a known moment, so that a restart can open it again.
//!
//! Closing a listener is not enough. Between `fork` and `exec`, a child process that another thread
//! starts has a copy of each socket, and that copy keeps the port.

use std::io;
use std::net::{Shutdown, TcpListener};

use socket2::SockRef;

/// When this is dropped, all copies of its listener stop listening. That works only on Linux.
#[derive(Debug)]
pub struct PortGuard(TcpListener);

impl PortGuard {
    pub fn new(listener: TcpListener) -> Self {
        Self(listener)
    }

    /// Hands a listener to the current tokio runtime. It works for as long as the guard lives.
    pub(in crate::net) fn with_tokio_listener(
        listener: TcpListener,
    ) -> io::Result<(Self, tokio::net::TcpListener)> {
        listener.set_nonblocking(true)?;
        Ok((Self(listener.try_clone()?), tokio::net::TcpListener::from_std(listener)?))
    }
}

impl Drop for PortGuard {
    fn drop(&mut self) {
        if cfg!(target_os = "linux")
            && let Err(error) = SockRef::from(&self.0).shutdown(Shutdown::Read)
        {
            tracing::debug!(%error, "cannot shut a listener down");
        }
    }
}
