//! The ports of a live broker that are closed while it is a standby.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use tokio::task::AbortHandle;

use crate::net::handshakes::Translator;
use crate::net::transport::bind::bind;

/// An open port, and what its clients need besides plain MQTT.
pub(super) type Listener = (tokio::net::TcpListener, Option<Arc<Translator>>);

pub(super) struct Ports {
    addresses: Vec<(SocketAddr, Option<Arc<Translator>>)>,
    /// Listeners that no task has yet.
    ready: Vec<Listener>,
    /// The tasks that accept their clients.
    pub(super) tasks: Vec<AbortHandle>,
    is_open: bool,
    /// Why they could not be opened.
    error: Option<String>,
}

impl Ports {
    /// Ports that are open already.
    pub(in crate::net) fn new(ready: Vec<Listener>) -> io::Result<Self> {
        let address =
            |(listener, translator): &Listener| Ok((listener.local_addr()?, translator.clone()));
        let addresses = ready.iter().map(address).collect::<io::Result<_>>()?;
        Ok(Self { addresses, ready, tasks: Vec::new(), is_open: false, error: None })
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_open
    }

    /// The listeners. After an error, try it again later; `None` stands for the same error as
    /// before.
    pub(in crate::net) fn open(&mut self) -> Result<Vec<Listener>, Option<String>> {
        if self.ready.is_empty() {
            let open = |(address, translator): &(SocketAddr, Option<Arc<Translator>>)| {
                let listener = bind(*address).map_err(|error| error.to_string())?;
                Ok((to_tokio(listener).map_err(|error| error.to_string())?, translator.clone()))
            };
            let opened: Result<Vec<_>, String> = self.addresses.iter().map(open).collect();
            self.ready = opened.map_err(|error| {
                let is_new = self.error.as_ref() != Some(&error);
                self.error = Some(error.clone());
                is_new.then_some(error)
            })?;
        }
        (self.is_open, self.error) = (true, None);
        Ok(std::mem::take(&mut self.ready))
    }

    pub(in crate::net) fn close(&mut self) {
        self.ready.clear();
        self.tasks.drain(..).for_each(|task| task.abort());
        self.is_open = false;
    }
}

pub(super) fn to_tokio(listener: TcpListener) -> io::Result<tokio::net::TcpListener> {
    listener.set_nonblocking(true)?;
    tokio::net::TcpListener::from_std(listener)
}
