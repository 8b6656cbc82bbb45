//! Tells the clients at public ports apart. A client can be cut off by itself, and a program that dials the public port is
//! moved to its own cable.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use super::event::Observer;
use super::forwarder::READ_BYTES;
use super::shared_cable::SharedCable;
use crate::cable::frame;

use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::mqtt::{ClientId, Packet, codec};
use crate::net::transport::stream::Stream;

/// A client that has not sent its CONNECT within this time is forwarded without it.
const CONNECT_TIME: Duration = Duration::from_secs(2);

/// Clones are the same switchboard.
#[derive(Clone, Default)]
pub(crate) struct Switchboard {
    programs: Arc<Mutex<BTreeMap<ClientId, ProgramRoute>>>,
    cuts: watch::Sender<Cuts>,
}

/// Says whether the connection from an address of this machine belongs to a program. It may block.
pub(crate) type Ownership = Arc<dyn Fn(SocketAddr) -> bool + Send + Sync>;

/// Where the connections of a program go.
#[derive(Clone)]
pub(crate) struct ProgramRoute {
    pub cable: SharedCable,
    pub observer: Observer,
    pub owns: Ownership,
}

#[derive(Debug, Default)]
struct Cuts {
    clients: BTreeSet<ClientId>,
    /// A client without an id is known only by its connection.
    connection: Option<u64>,
}

/// Where a new connection goes.
pub(super) enum Way {
    Public,
    Program(SharedCable, Observer),
    Cut,
}

impl Switchboard {
    /// Moves the new connections from this machine that have this client id, or that the program owns, to a cable. `None`
    /// ends that.
    pub(crate) fn set_program(&self, client: &ClientId, route: Option<ProgramRoute>) {
        match route {
            Some(route) => self.programs.lock().insert(client.clone(), route),
            None => self.programs.lock().remove(client),
        };
    }

    /// Ends the connection of a client and refuses its new ones, or accepts them again.
    pub(crate) fn set_cut(&self, client: &ClientId, is_cut: bool) {
        self.cuts.send_modify(|cuts| {
            cuts.clients.remove(client);
            cuts.clients.extend(is_cut.then(|| client.clone()));
        });
    }

    /// Ends one connection.
    pub(crate) fn cut_connection(&self, number: u64) {
        self.cuts.send_modify(|cuts| cuts.connection = Some(number));
    }

    /// Accepts all clients again.
    pub(crate) fn mend(&self) {
        self.cuts.send_replace(Cuts::default());
    }

    /// The clients that are cut off.
    pub(crate) fn cut_clients(&self) -> BTreeSet<ClientId> {
        self.cuts.borrow().clients.clone()
    }

    /// Decides about a new connection. If that needs its CONNECT, its first bytes are read into `early`.
    pub(super) async fn way(&self, near: &Stream, early: &mut BytesMut) -> Way {
        if self.programs.lock().is_empty() && self.cuts.borrow().clients.is_empty() {
            return Way::Public;
        }
        if let Some(route) = self.owner(near.client().address).await {
            return Way::Program(route.cable, route.observer);
        }
        let Ok(Some(Connect { client_id: client, .. })) =
            timeout(CONNECT_TIME, read_connect(near, early)).await
        else {
            return Way::Public;
        };
        let is_local = near.client().address.is_none_or(|address| address.ip().is_loopback());
        match self.programs.lock().get(&client).filter(|_| is_local) {
            Some(route) => Way::Program(route.cable.clone(), route.observer.clone()),
            None if self.cuts.borrow().clients.contains(&client) => Way::Cut,
            None => Way::Public,
        }
    }

    async fn owner(&self, address: Option<SocketAddr>) -> Option<ProgramRoute> {
        let address = address.filter(|address| address.ip().is_loopback())?;
        let routes: Vec<_> = self.programs.lock().values().cloned().collect();
        let find = move || routes.into_iter().find(|route| (route.owns)(address));
        tokio::task::spawn_blocking(find).await.ok()?
    }

    /// Returns when this connection is to be cut. `client` gives its client id, once that is known.
    pub(super) async fn until_cut(&self, number: u64, client: impl Fn() -> Option<ClientId>) {
        let is_cut = |cuts: &Cuts| {
            cuts.connection == Some(number)
                || client().is_some_and(|client| cuts.clients.contains(&client))
        };
        // The sender is in `self`, so this cannot fail.
        let _ = self.cuts.subscribe().wait_for(is_cut).await;
    }
}

/// None if the connection does not begin with a CONNECT.
pub(super) async fn read_connect(near: &Stream, early: &mut BytesMut) -> Option<Connect> {
    loop {
        if let Some(frame) = frame::first(early).ok()? {
            let packet = codec::decode(&Bytes::copy_from_slice(frame.bytes()), ProtocolLevel::V311);
            let Ok(Packet::Connect(connect)) = packet else { return None };
            return Some(*connect);
        }
        if early.len() >= READ_BYTES {
            return None;
        }
        early.reserve(READ_BYTES - early.len());
        near.read(early).await.ok().filter(|count| *count > 0)?;
    }
}
