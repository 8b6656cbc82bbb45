//! Tests a running broker over TCP, for what its pure core cannot show: split packets, slow
//! readers, acknowledgements that wait for the store, and how a stop or a kill ends connections.

use std::assert_matches;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::client::{Client, connect, id, publish, soon, suback};
use super::store::Store;
use crate::broker::Settings;
use crate::mqtt::packet::{ConnAck, Notice, Subscribe};
use crate::mqtt::{Filter, Packet, QoS, Reason};
use crate::net::bind;
use crate::net::transport::pipe::ClientInfo;
use crate::net::{BrokerHandle, StartOptions};
use crate::os::ports::free_address;

fn any_port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

fn in_memory(settings: Settings) -> StartOptions {
    StartOptions::in_memory("test", settings, vec![bind(any_port()).expect("a port")])
}

fn start(options: StartOptions) -> (BrokerHandle, SocketAddr) {
    let broker = BrokerHandle::start(options).expect("listeners that work");
    let address = broker.addresses()[0];
    (broker, address)
}

/// The options of a broker that starts with the state in `store`, and saves its changes there.
pub(super) fn persistent(store: &Store) -> StartOptions {
    let settings = Settings { persistence: true, ..Settings::default() };
    StartOptions {
        store: Some(store.open()),
        stored_state: store.stored_state(),
        ..in_memory(settings)
    }
}

/// Sends a SUBSCRIBE, and waits until the store holds back its commit.
async fn subscribe_without_commit(client: &mut Client, broker: &BrokerHandle, store: &Store) {
    store.hold();
    let filters = vec![(Filter::parse("b").expect("a filter"), QoS::AtLeastOnce.into())];
    client.send(&Packet::Subscribe(Subscribe::new(id(1), filters))).await;
    let mut changes = broker.changes();
    while !store.has_waiting_commit() {
        soon(changes.changed()).await.expect("the broker runs");
    }
}

#[tokio::test]
async fn messages_of_every_qos_are_delivered() {
    let (broker, address) = start(in_memory(Settings::default()));
    let (mut subscriber, _) = Client::connect(address, "subscriber").await;
    subscriber.subscribe("#", QoS::ExactlyOnce).await;
    let (mut publisher, _) = Client::connect(address, "publisher").await;
    for (qos, number) in [(QoS::AtMostOnce, 1), (QoS::AtLeastOnce, 2), (QoS::ExactlyOnce, 3)] {
        publisher.send(&publish("a", qos, number, b"hello")).await;
        match qos {
            QoS::AtMostOnce => {}
            QoS::AtLeastOnce => {
                assert_eq!(publisher.next().await, Packet::PubAck(id(number).into()));
            }
            QoS::ExactlyOnce => {
                assert_eq!(publisher.next().await, Packet::PubRec(id(number).into()));
                publisher.send(&Packet::PubRel(id(number).into())).await;
                assert_eq!(publisher.next().await, Packet::PubComp(id(number).into()));
            }
        }
        let Packet::Publish(received) = subscriber.next().await else { panic!("no PUBLISH") };
        assert_eq!((received.qos, &received.payload[..]), (qos, &b"hello"[..]));
    }
    broker.stop().await.expect("nothing to save");
    assert!(subscriber.closes_without_reset().await);
    assert!(publisher.closes_without_reset().await);
}

#[tokio::test]
async fn packets_can_arrive_byte_by_byte() {
    let (broker, address) = start(in_memory(Settings::default()));
    let (mut client, _) = Client::connect(address, "slow").await;
    for _ in 0..20 {
        // The two bytes of a PINGREQ.
        for byte in [0xc0, 0x00] {
            client.send_bytes(&[byte]).await;
            tokio::task::yield_now().await;
        }
        assert_eq!(client.next().await, Packet::PingResp);
    }
    broker.stop().await.expect("nothing to save");
}

#[tokio::test]
async fn a_violation_ends_only_its_connection_after_the_last_answer() {
    let (broker, address) = start(in_memory(Settings::default()));
    let (mut other, _) = Client::connect(address, "other").await;
    let (mut violator, _) = Client::connect(address, "violator").await;
    // A PINGREQ, and then a packet with an invalid length.
    violator.send_bytes(&[0xc0, 0x00, 0xff, 0xff, 0xff, 0xff, 0xff]).await;
    assert_eq!(violator.next().await, Packet::PingResp);
    assert!(violator.closes_without_reset().await);
    // An unknown protocol level is answered, although more than the CONNECT was sent.
    let mut newcomer = Client::dial(address).await;
    let mut connect = vec![0x10, 0x0c, 0, 4, b'M', b'Q', b'T', b'T', 9, 2, 0, 0, 0, 0];
    connect.resize(100_000, 0xc0);
    newcomer.send_bytes(&connect).await;
    let reason = Reason::UnsupportedProtocolVersion;
    let refused = ConnAck { reason, ..ConnAck::default() };
    assert_eq!(newcomer.next().await, Packet::ConnAck(refused));
    assert!(newcomer.closes_without_reset().await);
    other.send(&Packet::PingReq).await;
    assert_eq!(other.next().await, Packet::PingResp);
    broker.stop().await.expect("nothing to save");
}

#[tokio::test]
async fn a_client_that_does_not_read_delays_neither_others_nor_the_shutdown() {
    let (broker, address) = start(in_memory(Settings::default()));
    let (mut stalled, _) = Client::connect(address, "stalled").await;
    stalled.subscribe("flood", QoS::AtMostOnce).await;
    let (mut publisher, _) = Client::connect(address, "publisher").await;
    let body = vec![b'x'; 64 * 1024];
    // Much more than the buffers of sockets and outboxes, and the queue, together.
    for _ in 0..1600 {
        publisher.send(&publish("flood", QoS::AtMostOnce, 0, &body)).await;
    }
    publisher.send(&Packet::PingReq).await;
    assert_eq!(publisher.next().await, Packet::PingResp);
    let status = soon(broker.status()).await.expect("the broker runs");
    assert!(status.refused > 0, "messages for a stalled client are counted as refused");
    // The stalled client never reads, so a stop that waited for it would not end.
    soon(broker.stop()).await.expect("nothing to save");
}

/// With default settings, a subscriber that reads loses no message: publishers wait, also those
/// that have closed their connections.
#[tokio::test]
async fn a_subscriber_that_reads_receives_a_whole_flood() {
    const PUBLISHERS: usize = 4;
    const EACH: usize = 1_500;
    for qos in [QoS::AtMostOnce, QoS::AtLeastOnce] {
        let (broker, address) = start(in_memory(Settings::default()));
        let (mut subscriber, _) = Client::connect(address, "subscriber").await;
        subscriber.subscribe("flood", qos).await;
        let mut publishers = JoinSet::new();
        for index in 0..PUBLISHERS {
            publishers.spawn(async move {
                let (mut publisher, _) =
                    Client::connect(address, &format!("publisher {index}")).await;
                for number in 1..=u16::try_from(EACH).expect("fits into 16 bits") {
                    publisher.send(&publish("flood", qos, number, &[0; 2000])).await;
                }
                publisher.send(&Packet::Disconnect(Notice::default())).await;
                // Closing with unread answers would reset the connection, so read them first.
                publisher.closes_without_reset().await;
            });
        }
        let read_all = async {
            for count in 0..PUBLISHERS * EACH {
                let Packet::Publish(publish) = subscriber.next().await else {
                    panic!("no PUBLISH after {count}")
                };
                if let Some(id) = publish.packet_id {
                    subscriber.send(&Packet::PubAck(id.into())).await;
                }
            }
        };
        read_all.await;
        publishers.join_all().await;
        assert_eq!(soon(broker.status()).await.expect("the broker runs").refused, 0);
        broker.stop().await.expect("nothing to save");
    }
}

#[tokio::test]
async fn a_stalled_client_that_reads_again_gets_what_was_queued() {
    let (broker, address) = start(in_memory(Settings::default()));
    let (mut slow, _) = Client::connect(address, "slow").await;
    slow.subscribe("flood", QoS::AtLeastOnce).await;
    let (mut publisher, _) = Client::connect(address, "publisher").await;
    let body = vec![b'x'; 1_000_000];
    for number in 1..=100 {
        publisher.send(&publish("flood", QoS::AtLeastOnce, number, &body)).await;
        assert_eq!(publisher.next().await, Packet::PubAck(id(number).into()));
    }
    for number in 1..=100 {
        let Packet::Publish(received) = slow.next().await else { panic!("no PUBLISH") };
        assert_eq!(received.payload.len(), body.len(), "message {number}");
        slow.send(&Packet::PubAck(received.packet_id.expect("QoS 1").into())).await;
    }
    broker.stop().await.expect("nothing to save");
}

#[tokio::test]
async fn nothing_is_acknowledged_before_it_is_durable() {
    let store = Store::default();
    let (broker, address) = start(persistent(&store));
    let (mut client, _) = Client::connect(address, "client").await;
    client.subscribe("a", QoS::AtMostOnce).await;
    let (mut other, _) = Client::connect(address, "other").await;
    subscribe_without_commit(&mut client, &broker, &store).await;
    // A PINGRESP needs no commit, but must not overtake the SUBACK.
    client.send(&Packet::PingReq).await;
    other.send(&Packet::PingReq).await;
    assert_eq!(other.next().await, Packet::PingResp);
    let error = client.stream.try_read(&mut [0; 1]).expect_err("no bytes yet");
    assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock);
    store.release();
    assert_eq!(client.next().await, suback(QoS::AtLeastOnce));
    assert_eq!(client.next().await, Packet::PingResp);
    broker.stop().await.expect("all changes are committed");
    assert_eq!(store.ended(), Some("stopped"));
    assert_eq!(store.stored_state().sessions.len(), 2);
    let (broker, address) = start(persistent(&store));
    let (_client, present) = Client::connect(address, "client").await;
    assert!(present);
    broker.stop().await.expect("all changes are committed");
}

#[tokio::test]
async fn stop_reports_what_could_not_be_saved() {
    let store = Store::default();
    let (broker, address) = start(persistent(&store));
    let (mut client, _) = Client::connect(address, "client").await;
    subscribe_without_commit(&mut client, &broker, &store).await;
    let error = broker.stop().await.expect_err("the store is stuck").to_string();
    assert_eq!(error, "test has stopped: the disk is full");
}

#[tokio::test]
async fn a_killed_broker_resets_connections_and_frees_its_port() {
    let store = Store::default();
    let listeners = vec![bind(free_address()).expect("a port")];
    let (broker, address) = start(StartOptions { listeners, ..persistent(&store) });
    let (mut client, _) = Client::connect(address, "client").await;
    let mut newcomer = Client::dial(address).await;
    let mut changes = broker.changes();
    broker.kill().await;
    assert!(!client.closes_without_reset().await);
    newcomer.closes_without_reset().await;
    assert_eq!(store.ended(), Some("abandoned"));
    // The channel closes when the broker's task has ended.
    while soon(changes.changed()).await.is_ok() {}
    TcpStream::connect(address).await.expect_err("no listener");
    let listeners = vec![bind(address).expect("the port is free at once")];
    let restarted = StartOptions { listeners, ..persistent(&store) };
    let (broker, address) = start(restarted);
    let (_client, present) = Client::connect(address, "client").await;
    assert!(present);
    // Dropping the handle frees the port, too.
    drop(broker);
    while TcpStream::connect(address).await.is_ok() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_packet_over_the_limit_ends_the_connection() {
    let mut settings = Settings::default();
    settings.limits.max_packet_size = 20_000_000;
    let (broker, address) = start(in_memory(settings));
    let (mut client, _) = Client::connect(address, "client").await;
    client.subscribe("a", QoS::AtMostOnce).await;
    let body = vec![b'x'; 19_999_000];
    client.send(&publish("a", QoS::AtMostOnce, 0, &body)).await;
    let Packet::Publish(received) = client.next().await else { panic!("no PUBLISH") };
    assert_eq!(received.payload, body);
    // The header of a PUBLISH that announces 256 MiB.
    client.send_bytes(&[0x30, 0xff, 0xff, 0xff, 0x7f]).await;
    assert!(client.closes_without_reset().await);
    let mut newcomer = Client::dial(address).await;
    newcomer.send(&Packet::Connect(Box::new(connect("x")))).await;
    assert_matches!(newcomer.next().await, Packet::ConnAck(_));
    broker.stop().await.expect("nothing to save");
}

/// Publishing the `$SYS` statistics does not wake those who watch [`BrokerHandle::changes`].
#[tokio::test]
async fn sys_statistics_are_no_change() {
    let sys_interval = Duration::from_millis(1);
    let (broker, address) = start(in_memory(Settings { sys_interval, ..Settings::default() }));
    let changes = broker.changes();
    let (mut client, _) = Client::connect(address, "a").await;
    client.subscribe("$SYS/broker/bytes/+", QoS::AtMostOnce).await;
    let next = async |client: &mut Client| {
        let Packet::Publish(publish) = client.next().await else { panic!("no PUBLISH") };
        let value = String::from_utf8(publish.payload.to_vec()).expect("text");
        (publish.topic.to_string(), value.parse::<u64>().expect("a number"))
    };
    // The bytes of CONNECT and SUBSCRIBE: the client sends no other packets.
    let all_received = ("$SYS/broker/bytes/received".to_owned(), 15 + 26);
    while next(&mut client).await != all_received {}
    let before = *changes.borrow();
    let mut sent = 0;
    for _ in 0..5 {
        let (topic, value) = next(&mut client).await;
        // Each of these messages changes the number of sent bytes, and so causes the next one.
        assert!(topic.ends_with("sent") && value > sent, "{topic} {value}");
        sent = value;
    }
    assert_eq!(*changes.borrow(), before);
    broker.stop().await.expect("nothing to save");
}

/// Callers rely on this: they wait for the status before they let programs and bridges connect.
#[tokio::test]
async fn a_broker_that_answers_accepts_connections() {
    let (broker, _) = start(in_memory(Settings::default()));
    assert!(broker.status().await.is_some());
    let connector = broker.local_connector();
    assert!(connector.connect(ClientInfo::default()).await.is_ok());
}
