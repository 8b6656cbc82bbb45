//! Tells apart the clients at a broker's public ports, the ports that its config file names.
//!
//! All these clients share one cable, and so its faults. With the switchboard, a single client can
//! still be cut off. And if a user's program has a cable of its own but connects to the public
//! port, its connection is moved to that cable, so that its faults apply.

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

/// The programs to recognize and the clients to cut off. Clones are the same switchboard.
#[derive(Clone, Default)]
pub struct Switchboard {
    programs: Arc<Mutex<BTreeMap<ClientId, ProgramRoute>>>,
    cuts: watch::Sender<Cuts>,
}

/// Says whether the connection from an address of this machine belongs to a program. It may block.
pub type Ownership = Arc<dyn Fn(SocketAddr) -> bool + Send + Sync>;

/// Where the connections of a program go.
#[derive(Clone)]
pub struct ProgramRoute {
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
pub(super) enum Routing {
    /// It stays on the cable of the public ports.
    Public,
    /// It moves to the cable of a program.
    Program(SharedCable, Observer),
    /// It is reset, because its client is cut off.
    Cut,
}

impl Switchboard {
    /// Moves the new connections from this machine that have this client id, or that the program
    /// owns, to a cable. `None` ends that.
    pub fn set_program(&self, client: &ClientId, route: Option<ProgramRoute>) {
        match route {
            Some(route) => self.programs.lock().insert(client.clone(), route),
            None => self.programs.lock().remove(client),
        };
    }

    /// Ends the connection of a client and refuses its new ones, or accepts them again.
    pub fn set_cut(&self, client: &ClientId, is_cut: bool) {
        self.cuts.send_modify(|cuts| {
            if is_cut {
                cuts.clients.insert(client.clone());
            } else {
                cuts.clients.remove(client);
            }
        });
    }

    /// Ends one connection.
    pub fn cut_connection(&self, number: u64) {
        self.cuts.send_modify(|cuts| cuts.connection = Some(number));
    }

    /// Accepts all clients again.
    pub fn mend(&self) {
        self.cuts.send_replace(Cuts::default());
    }

    /// The clients that are cut off.
    pub fn cut_clients(&self) -> BTreeSet<ClientId> {
        self.cuts.borrow().clients.clone()
    }

    /// Decides about a new connection. If that needs its CONNECT, its first bytes are read into
    /// `early`.
    pub(super) async fn route(&self, near: &Stream, early: &mut BytesMut) -> Routing {
        if self.programs.lock().is_empty() && self.cuts.borrow().clients.is_empty() {
            return Routing::Public;
        }
        if let Some(route) = self.route_of_owning_program(near.client().address).await {
            return Routing::Program(route.cable, route.observer);
        }
        let Ok(Some(Connect { client_id: client, .. })) =
            timeout(CONNECT_TIME, read_connect(near, early)).await
        else {
            return Routing::Public;
        };
        let is_local = near.client().address.is_none_or(|address| address.ip().is_loopback());
        match self.programs.lock().get(&client) {
            Some(route) if is_local => {
                Routing::Program(route.cable.clone(), route.observer.clone())
            }
            _ if self.cuts.borrow().clients.contains(&client) => Routing::Cut,
            _ => Routing::Public,
        }
    }

    async fn route_of_owning_program(&self, address: Option<SocketAddr>) -> Option<ProgramRoute> {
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

/// Reads the client's CONNECT, and leaves all bytes in `early`, so that they can be forwarded.
/// Returns `None` if the connection does not begin with a CONNECT.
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
        if near.read(early).await.ok()? == 0 {
            return None;
        }
    }
}
