//! Tests a frozen broker, and a broker whose disk is slow.

use std::assert_matches;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::broker::persistent;
use super::client::{Client, connect, publish, soon};
use super::store::Store;
use crate::mqtt::packet::Connect;
use crate::mqtt::{Packet, QoS};
use crate::net::{BrokerHandle, Disk, DiskState, StartOptions, on_disk};

fn start(disk: &Disk, store: &Store) -> BrokerHandle {
    let store_on_disk = Some(on_disk(disk.clone(), store.open()));
    let options = StartOptions { store: store_on_disk, ..persistent(store) };
    BrokerHandle::start(options).expect("a listener that works")
}

/// Whether no packet arrives within 50 ms. A slow machine cannot make a correct broker fail here.
async fn is_silent(client: &mut Client) -> bool {
    timeout(Duration::from_millis(50), client.next()).await.is_err()
}

#[tokio::test]
async fn a_frozen_broker_answers_after_it_is_unfrozen() {
    let broker = start(&Disk::default(), &Store::default());
    let (mut client, _) = Client::connect(broker.addresses()[0], "client").await;
    for _ in 0..2 {
        broker.freeze().await;
        client.send(&Packet::PingReq).await;
        let mut other = Client::dial(broker.addresses()[0]).await;
        other.send(&Packet::Connect(Box::new(connect("other")))).await;
        assert!(is_silent(&mut client).await);
        assert!(is_silent(&mut other).await);
        // The status is answered also while the broker is frozen.
        assert!(soon(broker.status()).await.is_some());
        broker.thaw();
        assert_eq!(client.next().await, Packet::PingResp);
        assert_matches!(other.next().await, Packet::ConnAck(_));
    }
    broker.freeze().await;
    soon(broker.stop()).await.expect("nothing to save");
}

/// The time in which the broker was frozen counts. [MQTT-3.1.2-22; 3.1.1: MQTT-3.1.2-24]
#[tokio::test]
async fn a_keep_alive_timeout_is_handled_after_the_broker_is_unfrozen() {
    let broker = start(&Disk::default(), &Store::default());
    let mut client = Client::dial(broker.addresses()[0]).await;
    let keep_alive = Connect { keep_alive_s: 1, ..connect("client") };
    client.send(&Packet::Connect(Box::new(keep_alive))).await;
    assert_matches!(client.next().await, Packet::ConnAck(_));
    broker.freeze().await;
    sleep(Duration::from_millis(1_600)).await;
    broker.thaw();
    client.closes_without_reset().await;
    broker.kill().await;
}

/// A broker with a slow disk, and a client whose PUBLISH waits for its commit.
async fn start_with_delayed_commit(disk: &Disk, store: &Store) -> (BrokerHandle, Client) {
    let broker = start(disk, store);
    let (mut client, _) = Client::connect(broker.addresses()[0], "client").await;
    disk.set(DiskState::Slow(Duration::from_hours(1)));
    client.send(&publish("a", QoS::ExactlyOnce, 1, b"x")).await;
    assert!(is_silent(&mut client).await);
    (broker, client)
}

#[tokio::test]
async fn stop_and_kill_do_not_wait_for_a_slow_disk() {
    let disk = Disk::default();
    let store = Store::default();
    let (broker, _client) = start_with_delayed_commit(&disk, &store).await;
    soon(broker.stop()).await.expect("the delayed commit is saved");
    assert_eq!(store.ended(), Some("stopped"));
    let broker = start(&disk, &store);
    let mut client = Client::dial(broker.addresses()[0]).await;
    client.send(&Packet::Connect(Box::new(connect("client")))).await;
    soon(broker.kill()).await;
    assert_eq!(store.ended(), Some("abandoned"));
}
