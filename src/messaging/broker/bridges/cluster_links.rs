//! Finds the two links between this node and another one by that node's name, and sends and
//! receives [control messages](super::cluster_control) on them.
//!
//! This node receives from another node over its own bridge, and sends to it through the session
//! of that node's bridge.

use super::bridge::Link;
use super::cluster::{CONNECTED, bridge_name};
use super::cluster_control::{self, Control, Step};
use crate::broker::Broker;
use crate::broker::event::{Cause, DropReason};
use crate::broker::ids::{BridgeNumber, SessionKey};
use crate::broker::routing::route::Publisher;
use crate::broker::sessions::pending_delivery::DeliveryOptions;
use crate::mqtt::packet::Publish;
use crate::mqtt::{ClientId, Packet, QoS};

/// Another node, and the state of the two links with it.
pub(super) struct NodeLinks {
    pub node: String,
    pub receives: bool,
    pub sends: bool,
    /// Whether it has a disk and a session here, so that it is expected back.
    pub is_member: bool,
}

impl NodeLinks {
    /// Whether it cannot be asked now, but is connecting or may be restarting.
    pub(super) fn is_awaited(&self) -> bool {
        let is_reachable = self.receives && self.sends;
        !is_reachable && (self.receives || self.sends || self.is_member)
    }
}

impl Broker {
    /// Whether this is a node of a cluster that has `cluster_share_sessions`.
    pub(in crate::broker) fn shares_sessions(&self) -> bool {
        self.settings.cluster.as_ref().is_some_and(|cluster| cluster.shares_sessions)
    }

    pub(super) fn own_node(&self) -> &str {
        self.settings.cluster.as_ref().map_or("", |cluster| &cluster.node)
    }

    /// The node to which a bridge of this node leads.
    pub(super) fn node_of_bridge(&self, bridge: BridgeNumber) -> Option<&str> {
        self.bridge_settings(bridge).name.strip_prefix(&bridge_name(self.own_node(), ""))
    }

    /// The node whose bridge has this session.
    pub(super) fn node_of_session(&self, key: SessionKey) -> Option<&str> {
        let session = &self.sessions[key];
        let node = session.client.as_str().strip_suffix(&bridge_name("", self.own_node()));
        node.filter(|_| session.outgoing.for_peer)
    }

    /// The session of another node's bridge.
    pub(super) fn session_of_node(&self, node: &str) -> Option<SessionKey> {
        let key = self.sessions.find(&ClientId::new(&bridge_name(node, self.own_node())))?;
        self.sessions[key].outgoing.for_peer.then_some(key)
    }

    /// The node at which a message was published.
    pub(super) fn node_of_publisher(&self, origin: Option<&Publisher>) -> &str {
        let bridge = origin.and_then(|origin| self.sessions[origin.session].bridge);
        bridge.and_then(|bridge| self.node_of_bridge(bridge)).unwrap_or(self.own_node())
    }

    /// The nodes to which this node has a bridge.
    pub(super) fn other_nodes(&self) -> Vec<NodeLinks> {
        let mut nodes = Vec::new();
        for (index, bridge) in self.bridges.iter().enumerate() {
            let Some(node) = self.node_of_bridge(BridgeNumber(index)) else { continue };
            let session = self.session_of_node(node).map(|key| &self.sessions[key]);
            nodes.push(NodeLinks {
                node: node.to_owned(),
                receives: matches!(bridge.link, Link::Up { .. }),
                sends: session.is_some_and(|session| session.conn.is_some()),
                is_member: session.is_some_and(|session| !session.has_no_store),
            });
        }
        nodes
    }

    pub(super) fn send_step(&mut self, node: &str, client: &ClientId, attempt: u64, step: Step) {
        self.send_control(node, &Control::Handover { client: client.clone(), attempt, step });
    }

    /// Sends a control message. One with QoS 0 does not reach a node that is offline, so whoever
    /// waits for it has a timeout.
    pub(super) fn send_control(&mut self, node: &str, control: &Control) {
        let Some(key) = self.session_of_node(node) else { return };
        let numbered = self.assign_id(control.to_message());
        let qos = control.qos();
        let options = DeliveryOptions {
            qos,
            retain: false,
            subscription_ids: Vec::new(),
            refusable: false,
            cause: Cause::Live,
        };
        if qos > QoS::AtMostOnce {
            return self.deliver(key, &numbered, options);
        }
        // `deliver` would drop it on a busy link.
        let Some(conn) = self.sessions[key].conn else { return };
        if self.fits_packet_size(Some(conn), &numbered, &options, true) {
            self.send(conn, Packet::Publish(Publish::of(&numbered.message, None)), false);
        } else {
            self.drop_message(key, &numbered, qos, DropReason::TooLarge);
        }
    }

    /// Handles a PUBLISH of another node that is meant for this node itself, and not for its
    /// clients. Returns whether it is one.
    pub(super) fn control_received(&mut self, bridge: BridgeNumber, publish: &Publish) -> bool {
        let topic = publish.topic.as_str();
        if topic != CONNECTED && topic != cluster_control::TOPIC {
            return false;
        }
        let Some(node) = self.node_of_bridge(bridge).map(str::to_owned) else { return true };
        if topic == CONNECTED {
            self.client_announced(&node, publish);
            return true;
        }
        match Control::parse(&publish.payload) {
            Ok(Control::Handover { client, attempt, step }) => {
                self.step_received(&node, &client, attempt, step);
            }
            Ok(Control::OtherNode { node, filters, expires_in }) => {
                self.presubscribe_node(&node, &filters, expires_in);
            }
            Ok(Control::Presubscribed { filters }) => self.unsubscribe_unwanted(bridge, filters),
            Err(_) => {
                let key = self.bridges[bridge.0].session;
                self.emit_not_accepted(key, publish, DropReason::ReservedTopic);
            }
        }
        true
    }

    fn step_received(&mut self, node: &str, client: &ClientId, attempt: u64, step: Step) {
        match step {
            Step::Ask => self.offer_session(node, client, attempt),
            Step::AskForMarker { old_node } => {
                for receiver in [node, &old_node] {
                    let marker = Step::Marker { new_node: node.to_owned() };
                    self.send_step(receiver, client, attempt, marker);
                }
            }
            Step::Marker { new_node } if new_node != self.own_node() => {
                self.marker_at_old_node(node, client, (&new_node, attempt), None);
            }
            Step::Fetch { third_nodes } => {
                self.marker_at_old_node(node, client, (node, attempt), Some(third_nodes));
            }
            Step::Saved => self.end_departed_session(client, (node, attempt)),
            Step::Cancel => self.cancel_departure(client, (node, attempt)),
            Step::NoSession
            | Step::Busy
            | Step::Offer { .. }
            | Step::Marker { .. }
            | Step::Part(_)
            | Step::Complete { .. } => self.step_at_new_node(node, client, attempt, step),
        }
    }
}
