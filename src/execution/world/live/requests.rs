//! Carries out the requests that only the live world has (`LiveRequest`). A person at a window can
//! allow or decline the programs that a scenario wants to execute, cut off one client from outside,
//! open a board's broker to the network, send an HTTP request to it, save the system under another
//! name, change between its drafts, and give a new board an empty disk.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use twinboard_configuration::system::{CableName, HostName, NodeIndex, NodeName};
use twinboard_messaging::broker::transport::Protocol;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::program::driver::http;

use super::World;
use super::data::Data;
use super::host::LiveNode;
use crate::trace::Event;
use crate::trace::fact::Fact;
use crate::verdict::ledger::SessionKey;
use crate::world::backend::WorldBackend;
use crate::world::commands::{change_with_state, restart_disk_users};
use crate::world::request::{HttpCall, Launch, LiveRequest, NextState, StateSwap};

/// The timeout of an HTTP request. A listener answers sooner, unless a fault swallows its packets.
const HTTP_LIMIT: Duration = Duration::from_secs(35);

impl World {
    /// Carries out one request.
    pub(super) async fn carry_out_live(&mut self, request: LiveRequest) -> Result<(), String> {
        match request {
            LiveRequest::Allow(launches) => {
                self.allowed.extend(launches);
                for index in self.awaiting_consent() {
                    self.start(index).await;
                }
            }
            LiveRequest::Decline => {
                for index in self.awaiting_consent() {
                    self.end(index, true).await;
                }
            }
            LiveRequest::CutClient { session, is_cut } => self.cut_client(&session, is_cut),
            LiveRequest::OpenToNetwork { board, is_open } => {
                if is_open {
                    self.open_boards.insert(board.clone());
                } else {
                    self.open_boards.remove(&board);
                }
                self.update_network(&board).await?;
            }
            LiveRequest::SendHttp(board, call) => self.send_http(&board, call)?,
            LiveRequest::CopyDataTo { folder, archives_old } => {
                self.copy_data_to(Data::at(folder), archives_old).await?;
            }
            LiveRequest::ChangeWithState(system, change) => {
                change_with_state(self, system, |world| world.exchange_state(&change)).await?;
            }
            LiveRequest::ArchiveNamesakes { change, boards } => {
                boards.into_iter().try_for_each(|board| self.archive_namesake(change, board))?;
            }
            LiveRequest::SwapWithNamesakes { change, boards } => {
                boards.into_iter().try_for_each(|board| self.swap_with_namesake(change, board))?;
            }
            LiveRequest::Trial(request) => self.carry_out_trial_step(request).await?,
        }
        Ok(())
    }

    fn archive_namesake(&mut self, change: u64, board: HostName) -> Result<(), String> {
        // The change that should have removed this board has failed, so it is not new.
        if self.system.host_index(&board).is_ok() {
            return Ok(());
        }
        let archived = self.data.archive_namesake(&board, self.local_time());
        let Some(archive) = archived.map_err(|error| error.to_string())? else { return Ok(()) };
        self.record_now(Event::Note(format!(
            "the new board {board} starts empty; the disk of the earlier one is kept in {}",
            archive.display()
        )));
        self.record_now(Fact::DiskErased { board: board.clone() }.into());
        self.archived_states = self.data.archived_states();
        self.namesakes.insert((change, board), archive);
        Ok(())
    }

    fn swap_with_namesake(&mut self, change: u64, board: HostName) -> Result<(), String> {
        let Some(archive) = self.namesakes.get(&(change, board.clone())) else { return Ok(()) };
        // The undo has failed, so the board still uses its disk.
        if self.system.host_index(&board).is_ok() {
            return Ok(());
        }
        self.data.swap_with_namesake(&board, archive).map_err(|error| error.to_string())?;
        self.record_now(Fact::DiskErased { board }.into());
        Ok(())
    }

    /// Returns a note that says which state the brokers have now.
    fn exchange_state(&mut self, change: &StateSwap) -> Result<String, String> {
        let now = self.local_time();
        let copied =
            change.copy_for.iter().try_for_each(|draft| self.data.leave_state_to(draft, now));
        let copied = copied.map_err(|error| error.to_string());
        let restored = match &change.next {
            NextState::Empty => return copied.and(self.archive_state()),
            NextState::OfDraft(draft) => self.data.take_state_of(draft, now),
            NextState::CopyOfDraft(draft) => self.data.copy_state_of(draft, now),
        };
        self.forget_old_state();
        restored.map_err(|error| error.to_string()).and(copied)?;
        Ok("The state of the unsaved work is back".to_owned())
    }

    /// Goes on with a copy of the state in another data folder. After an error, the world goes on
    /// in the old one.
    async fn copy_data_to(&mut self, data: Data, archives_old: bool) -> Result<(), String> {
        if data.folder() == self.data.folder() {
            return Ok(());
        }
        let failed = |error| {
            format!(
                "the saved system has not got the data: {error}. The brokers keep using the old system's data until a \"Save as\" succeeds"
            )
        };
        let lock = data.lock().map_err(failed)?;
        let copy = |world: &mut Self| {
            if world.data.state().exists() {
                data.copy_state_from(&world.data.state(), world.local_time()).map_err(failed)?;
                data.forget_added_boards();
            }
            if archives_old {
                world.data.archive_state(world.local_time()).map_err(failed)?;
            }
            world.archived_states = data.archived_states();
            world.last_states.go_on_in(&data);
            world.data = data;
            world.lock = Some(lock);
            world.note_use();
            Ok(())
        };
        restart_disk_users(self, copy).await
    }

    /// Sends an HTTP request to the public port of a board's broker, like any other client. The
    /// answer comes with a later snapshot.
    fn send_http(&mut self, board: &HostName, call: HttpCall) -> Result<(), String> {
        let index = self.system.node_index(&NodeName::new(board.as_str()))?;
        let settings = self.system.node(index).as_broker();
        let transport = settings.and_then(|broker| broker.transports.get(call.listener));
        let is_plain_http = transport.is_some_and(|transport| {
            transport.protocol == Protocol::Http && transport.tls.is_none()
        });
        let ports = self.node_mut(index).ports();
        let address = match ports.and_then(|ports| ports.address_of(call.listener)) {
            Some(address) if is_plain_http => address,
            _ => return Err("this is no listener for plain HTTP".to_owned()),
        };
        // Each request has its own slot, so that a late answer to an earlier one is not shown.
        let slot = Arc::default();
        let reports = self.report_sender.clone();
        self.http_answers.insert(board.clone(), Arc::clone(&slot));
        tokio::spawn(async move {
            let login = Some(call.login.as_str()).filter(|login| !login.is_empty());
            let answer =
                timeout(HTTP_LIMIT, http::send(address, call.path, call.body, login)).await;
            let answer = answer.unwrap_or_else(|_| Err("the listener does not answer".to_owned()));
            *slot.lock() =
                Some(answer.map(|(status, body)| {
                    (status.as_u16(), String::from_utf8_lossy(&body).into())
                }));
            reports.signal_change();
        });
        Ok(())
    }

    /// Whether a node may start. If it may not, the windows ask the user.
    pub(super) fn has_consent(&mut self, index: NodeIndex) -> bool {
        let node = self.system.node(index);
        let launch = node.code().map(|code| Launch { folder: self.folder.clone(), code });
        match launch.filter(|launch| !self.allowed.contains(launch)) {
            Some(launch) => self.awaiting_consent.insert(node.name.clone(), launch),
            None => self.awaiting_consent.remove(&node.name),
        };
        !self.awaits_consent(index)
    }

    fn awaiting_consent(&self) -> Vec<NodeIndex> {
        self.system.indexes().filter(|index| self.awaits_consent(*index)).collect()
    }

    /// Cuts off a client from outside, or lets it connect again. The switchboard at the public
    /// ports blocks it by its client id. A client without an id can only have its connection reset.
    fn cut_client(&mut self, session: &SessionKey, is_cut: bool) {
        let seen_client =
            self.record.ledger.clients.iter().find(|client| client.session == *session);
        let port = seen_client.map_or(session.broker.name(), |client| client.cable.as_str());
        let switchboard = self.observers.switchboard(port);
        let name = format!("{port}/{}", session.client);
        let command = if let Some(client) = seen_client.filter(|client| client.is_anonymous()) {
            if let Some(number) = client.connection {
                switchboard.cut_connection(number);
            }
            CableCommand::Reset
        } else {
            switchboard.set_cut(&session.client, is_cut);
            if is_cut { CableCommand::cut() } else { CableCommand::Mend }
        };
        self.add(self.clock.now(), Event::Cable { cable: CableName::new(&name), command });
    }

    /// Lets a board's broker listen on the network, or only on this machine, as its switch says.
    pub(super) async fn update_network(&mut self, board: &HostName) -> Result<(), String> {
        let index = self.system.node_index(&NodeName::new(board.as_str()))?;
        let LiveNode::Broker(broker) = &mut self.hosts[index.host].nodes[index.node] else {
            return Ok(());
        };
        broker.front.close_network().await;
        if self.open_boards.contains(board)
            && let Err(why) = broker.open_network(&(self.network)())
        {
            broker.front.close_network().await;
            self.open_boards.remove(board);
            let title = &self.system.hosts[index.host].title;
            return Err(format!("{title} cannot be opened to the network: {why}"));
        }
        Ok(())
    }
}

/// The IPv4 addresses that this machine has in its networks.
pub(super) fn network_addresses() -> Vec<IpAddr> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
    let mut all: Vec<_> = interfaces
        .map(|interface| interface.ip())
        .filter(|ip| ip.is_ipv4() && !ip.is_loopback())
        .collect();
    all.dedup();
    all
}
