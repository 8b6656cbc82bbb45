//! Opens and closes the ports of a running broker as its role changes. A standby keeps its ports
//! closed, so that clients go to the primary. [`Ports`] remembers the addresses, and binds them
//! again at a takeover.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use tokio::task::AbortHandle;

use crate::net::handshakes::Translator;
use crate::net::transport::bind::bind;

/// An open port, and what its clients need besides plain MQTT.
pub(super) struct Listener {
    pub(super) socket: tokio::net::TcpListener,
    pub(super) translator: Option<Arc<Translator>>,
}

impl Listener {
    pub(super) fn new(
        socket: TcpListener,
        translator: Option<Arc<Translator>>,
    ) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        Ok(Self { socket: tokio::net::TcpListener::from_std(socket)?, translator })
    }

    /// Whether the port stays open at a standby, where its clients wait for the takeover.
    pub(super) fn holds_clients(&self) -> bool {
        self.translator.as_ref().is_some_and(|translator| translator.holds_clients())
    }
}

/// What is needed to open a [`Listener`] again.
struct Port {
    address: SocketAddr,
    translator: Option<Arc<Translator>>,
}

impl Port {
    fn of(listener: &Listener) -> io::Result<Self> {
        Ok(Self { address: listener.socket.local_addr()?, translator: listener.translator.clone() })
    }

    fn bind(&self) -> Result<Listener, String> {
        let socket = bind(self.address).map_err(|error| error.to_string())?;
        Listener::new(socket, self.translator.clone()).map_err(|error| error.to_string())
    }
}

/// Why the ports could not be opened.
pub(super) enum OpenError {
    /// The reason has not been reported yet.
    New(String),
    /// The last attempt failed for the same reason.
    Repeated,
}

/// The ports of a broker that are closed while it is a standby.
pub(super) struct Ports {
    all: Vec<Port>,
    /// Listeners that no task has yet.
    ready: Vec<Listener>,
    /// The tasks that accept clients while the ports are open.
    pub(super) tasks: Vec<AbortHandle>,
    is_open: bool,
    /// Why the last attempt to open the ports failed.
    last_error: Option<String>,
}

impl Ports {
    /// Begins with listeners that are bound already, for [`Self::open`] to hand out.
    pub(in crate::net) fn new(ready: Vec<Listener>) -> io::Result<Self> {
        let all = ready.iter().map(Port::of).collect::<io::Result<_>>()?;
        Ok(Self { all, ready, tasks: Vec::new(), is_open: false, last_error: None })
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_open
    }

    /// Returns a listener for each port. After an error, no port is bound: try again later.
    pub(in crate::net) fn open(&mut self) -> Result<Vec<Listener>, OpenError> {
        if self.ready.is_empty() {
            let bound: Result<Vec<_>, String> = self.all.iter().map(Port::bind).collect();
            match bound {
                Ok(listeners) => self.ready = listeners,
                Err(reason) if self.last_error.as_ref() == Some(&reason) => {
                    return Err(OpenError::Repeated);
                }
                Err(reason) => {
                    self.last_error = Some(reason.clone());
                    return Err(OpenError::New(reason));
                }
            }
        }
        self.is_open = true;
        self.last_error = None;
        Ok(std::mem::take(&mut self.ready))
    }

    pub(in crate::net) fn close(&mut self) {
        self.ready.clear();
        self.tasks.drain(..).for_each(|task| task.abort());
        self.is_open = false;
    }
}
