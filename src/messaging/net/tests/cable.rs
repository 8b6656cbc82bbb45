//! Tests a cable between plain sockets, and in front of a broker in this process.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::client::{Client, publish, soon};
use crate::broker::Settings;
use crate::cable::fault::{CutAfter, Fault, Hold};
use crate::cable::{CableCommand, CableState, Direction, PacketSelector};
use crate::mqtt::packet::Notice;
use crate::mqtt::{Packet, QoS};
use crate::net::{BrokerHandle, CableListener, Observer, SharedCable, StartOptions, Target, bind};
use crate::os::ports::free_address;

const PING: [u8; 2] = [0xc0, 0x00];
const PONG: [u8; 2] = [0xd0, 0x00];
const PUBLISH: [u8; 7] = [0x30, 0x05, 0x00, 0x01, b'a', b'h', b'i'];

/// A cable, its target's listener, and one connection through the cable.
struct Setup {
    listener: CableListener,
    cable: SharedCable,
    target: TcpListener,
    /// The client's end of the connection.
    near: TcpStream,
    /// The target's end of the connection.
    far: TcpStream,
}

impl Setup {
    async fn new() -> Self {
        let target = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let cable = SharedCable::default();
        let to = target.local_addr().expect("bound");
        let listener = CableListener::start(cable.clone(), Target::Addr(to), Observer::disabled());
        let listener = listener.expect("a port");
        let near = dial(listener.address()).await;
        let (far, _) = soon(target.accept()).await.expect("a connection");
        Self { listener, cable, target, near, far }
    }
}

async fn dial(address: SocketAddr) -> TcpStream {
    Client::dial(address).await.stream
}

async fn send(stream: &mut TcpStream, bytes: &[u8]) {
    soon(stream.write_all(bytes)).await.expect("an open connection");
}

/// Asserts that these bytes arrive next.
async fn expect(stream: &mut TcpStream, bytes: &[u8]) {
    let mut read = vec![0; bytes.len()];
    soon(stream.read_exact(&mut read)).await.expect("an open connection");
    assert_eq!(read, bytes);
}

/// Waits for the end of the connection; false if it was reset.
async fn closes_without_reset(stream: &mut TcpStream) -> bool {
    match soon(stream.read(&mut [0; 1])).await {
        Ok(0) => true,
        Ok(_) => panic!("unexpected byte"),
        Err(_) => false,
    }
}

/// Lets all tasks and sockets handle what has happened before: other connections, through other
/// cables, forward packets in the meantime.
async fn let_tasks_run() {
    for _ in 0..3 {
        let Setup { listener, target: _target, mut near, mut far, .. } = Setup::new().await;
        send(&mut near, &PING).await;
        expect(&mut far, &PING).await;
        listener.stop().await;
    }
}

fn assert_no_bytes(stream: &TcpStream) {
    let error = stream.try_read(&mut [0; 1]).expect_err("no bytes yet");
    assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock);
}

#[tokio::test]
async fn whole_packets_are_forwarded_in_order() {
    let mut setup = Setup::new().await;
    // All bytes but the last are sent one by one. The last packet must wait until it is complete.
    let stream = [&PING[..], &PUBLISH, &PUBLISH, &PONG].concat();
    for byte in &stream[..stream.len() - 1] {
        send(&mut setup.near, &[*byte]).await;
    }
    expect(&mut setup.far, &stream[..stream.len() - 2]).await;
    let_tasks_run().await;
    assert_no_bytes(&setup.far);
    send(&mut setup.near, &stream[stream.len() - 1..]).await;
    expect(&mut setup.far, &PONG).await;
    send(&mut setup.far, &PONG).await;
    expect(&mut setup.near, &PONG).await;
    setup.listener.stop().await;
}

#[tokio::test]
async fn bytes_that_are_not_mqtt_are_forwarded() {
    let mut setup = Setup::new().await;
    // The length of the second packet has five bytes, which MQTT does not allow.
    let bytes = [&PING[..], &[0x30, 0xff, 0xff, 0xff, 0xff, 0x01], b"anything"].concat();
    send(&mut setup.near, &bytes).await;
    expect(&mut setup.far, &bytes).await;
    setup.listener.stop().await;
}

#[tokio::test]
async fn a_shutdown_is_forwarded_after_the_last_bytes() {
    let mut setup = Setup::new().await;
    send(&mut setup.near, &PUBLISH[..3]).await;
    setup.near.shutdown().await.expect("open");
    expect(&mut setup.far, &PUBLISH[..3]).await;
    assert!(closes_without_reset(&mut setup.far).await);
    send(&mut setup.far, &PONG).await;
    expect(&mut setup.near, &PONG).await;
    drop(setup.far);
    assert!(closes_without_reset(&mut setup.near).await);
    setup.listener.stop().await;
}

#[tokio::test]
async fn a_reset_is_forwarded() {
    let mut setup = Setup::new().await;
    setup.far.set_zero_linger().expect("SO_LINGER can be set");
    drop(setup.far);
    assert!(!closes_without_reset(&mut setup.near).await);
    setup.listener.stop().await;
}

#[tokio::test]
async fn a_cut_resets_both_ends_even_if_repaired_at_once() {
    for repaired in [false, true] {
        let mut setup = Setup::new().await;
        send(&mut setup.near, &[&PING[..], &PUBLISH[..3]].concat()).await;
        expect(&mut setup.far, &PING).await;
        setup.cable.apply(CableCommand::cut());
        if repaired {
            setup.cable.apply(CableCommand::Mend);
        }
        assert!(!closes_without_reset(&mut setup.near).await);
        assert!(!closes_without_reset(&mut setup.far).await);
        assert_eq!(
            setup.cable.now().state(),
            if repaired { CableState::Whole } else { CableState::Cut }
        );
        let mut next = dial(setup.listener.address()).await;
        if repaired {
            let (mut far, _) = soon(setup.target.accept()).await.expect("a connection");
            send(&mut next, &PING).await;
            expect(&mut far, &PING).await;
        } else {
            assert!(!closes_without_reset(&mut next).await);
        }
        setup.listener.stop().await;
    }
}

/// A client that cannot write gives up the connection, and does not read what has arrived.
#[tokio::test]
async fn the_receiver_can_write_until_it_has_read_the_packet_before_a_cut() {
    for direction in Direction::BOTH {
        let Setup { cable, near, far, .. } = &mut Setup::new().await;
        let fault = Fault::one_way(direction, CutAfter(PacketSelector::default()));
        cable.apply(CableCommand::Set(fault));
        let (sender, receiver) =
            if direction == Direction::Out { (near, far) } else { (far, near) };
        send(receiver, &PUBLISH[..1]).await;
        let_tasks_run().await;
        send(sender, &PUBLISH).await;
        assert!(!closes_without_reset(sender).await);
        for byte in &PUBLISH[1..] {
            send(receiver, &[*byte]).await;
        }
        expect(receiver, &PUBLISH).await;
        assert!(closes_without_reset(receiver).await);
    }
}

#[tokio::test]
async fn a_silent_cut_holds_all_bytes_until_it_is_repaired() {
    let mut setup = Setup::new().await;
    send(&mut setup.near, &PUBLISH[..4]).await;
    let_tasks_run().await;
    setup.cable.apply(CableCommand::cut_silently());
    send(&mut setup.near, &PUBLISH[4..]).await;
    send(&mut setup.far, &PONG).await;
    setup.near.shutdown().await.expect("open");
    let_tasks_run().await;
    assert_no_bytes(&setup.far);
    assert_no_bytes(&setup.near);
    setup.cable.apply(CableCommand::Mend);
    expect(&mut setup.far, &PUBLISH).await;
    assert!(closes_without_reset(&mut setup.far).await);
    expect(&mut setup.near, &PONG).await;
    setup.listener.stop().await;
}

#[tokio::test]
async fn a_cut_or_a_reset_discards_held_packets() {
    for command in [CableCommand::cut(), CableCommand::Reset] {
        let mut setup = Setup::new().await;
        setup.cable.apply(CableCommand::Set(Fault::both(Hold::default())));
        let mut status = setup.cable.watch();
        send(&mut setup.near, &PUBLISH).await;
        send(&mut setup.far, &PUBLISH).await;
        while setup.cable.held().len() < 2 {
            soon(status.changed()).await.expect("the cable exists");
        }
        setup.cable.apply(command);
        assert!(!closes_without_reset(&mut setup.near).await);
        assert!(!closes_without_reset(&mut setup.far).await);
        assert!(setup.cable.held().is_empty());
        setup.listener.stop().await;
    }
}

#[tokio::test]
async fn a_silent_cut_delays_a_reset() {
    let mut setup = Setup::new().await;
    setup.cable.apply(CableCommand::cut_silently());
    setup.far.set_zero_linger().expect("SO_LINGER can be set");
    drop(setup.far);
    let_tasks_run().await;
    assert_no_bytes(&setup.near);
    setup.cable.apply(CableCommand::Mend);
    assert!(!closes_without_reset(&mut setup.near).await);
    setup.listener.stop().await;
}

#[tokio::test]
async fn a_silent_cut_can_become_a_cut() {
    let mut setup = Setup::new().await;
    setup.cable.apply(CableCommand::cut_silently());
    let mut waiting = dial(setup.listener.address()).await;
    let_tasks_run().await;
    setup.cable.apply(CableCommand::cut());
    for stream in [&mut setup.near, &mut setup.far, &mut waiting] {
        assert!(!closes_without_reset(stream).await);
    }
    setup.listener.stop().await;
}

#[tokio::test]
async fn a_silent_cut_delays_new_connections_and_drops_abandoned_ones() {
    let setup = Setup::new().await;
    setup.cable.apply(CableCommand::cut_silently());
    let mut abandoned = dial(setup.listener.address()).await;
    send(&mut abandoned, &PING).await;
    drop(abandoned);
    let mut waiting = dial(setup.listener.address()).await;
    send(&mut waiting, &PUBLISH).await;
    let_tasks_run().await;
    assert_no_bytes(&waiting);
    setup.cable.apply(CableCommand::Mend);
    let (mut far, _) = soon(setup.target.accept()).await.expect("the waiting connection");
    expect(&mut far, &PUBLISH).await;
    let_tasks_run().await;
    let other = tokio::time::timeout(std::time::Duration::ZERO, setup.target.accept()).await;
    assert!(other.is_err(), "the abandoned connection is not forwarded");
    setup.listener.stop().await;
}

#[tokio::test]
async fn a_slow_reader_delays_the_sender_and_loses_no_bytes() {
    let mut setup = Setup::new().await;
    // The header of a PUBLISH with 65,536 more bytes.
    let mut packet = vec![0x30, 0x80, 0x80, 0x04];
    packet.resize(4 + 65_536, b'x');
    let total = 400 * packet.len();
    let mut far = setup.far;
    let mut near = setup.near;
    let sending = tokio::spawn(async move {
        for _ in 0..400 {
            send(&mut near, &packet).await;
        }
        near
    });
    setup.far = {
        let mut received = 0;
        let mut chunk = vec![0; 10_000];
        while received < total {
            // Now and then, the cable is cut silently for a moment.
            if received % 7 == 0 {
                setup.cable.apply(CableCommand::cut_silently());
                let_tasks_run().await;
                setup.cable.apply(CableCommand::Mend);
            }
            received += soon(far.read(&mut chunk)).await.expect("an open connection");
        }
        assert_eq!(received, total);
        far
    };
    setup.near = soon(sending).await.expect("no panic");
    setup.listener.stop().await;
}

#[tokio::test]
async fn the_target_can_change_and_be_unreachable() {
    let setup = Setup::new().await;
    let new_target = TcpListener::bind(free_address()).await.expect("a port");
    let address = new_target.local_addr().expect("bound");
    setup.listener.set_target(Target::Addr(address));
    let mut near = dial(setup.listener.address()).await;
    let (mut far, _) = soon(new_target.accept()).await.expect("a connection");
    send(&mut near, &PING).await;
    expect(&mut far, &PING).await;
    drop((far, new_target));
    assert!(closes_without_reset(&mut near).await);
    let mut refused = dial(setup.listener.address()).await;
    assert!(!closes_without_reset(&mut refused).await);
    setup.listener.stop().await;
}

#[tokio::test]
async fn the_status_can_be_followed_and_stop_frees_the_port() {
    let cable = SharedCable::default();
    let address = free_address();
    let socket = bind(address).expect("a port");
    let listener = CableListener::listen(
        socket,
        None,
        None,
        cable.clone(),
        Target::Nowhere,
        Observer::disabled(),
    )
    .expect("a listener");
    let mut status = cable.watch();
    cable.apply(CableCommand::cut_silently());
    soon(status.changed()).await.expect("the cable exists");
    assert_eq!(status.borrow_and_update().state, CableState::Silent);
    let _waiting = dial(address).await;
    soon(status.changed()).await.expect("its attempt is counted");
    listener.stop().await;
    drop(cable);
    assert!(soon(status.changed()).await.is_err(), "the cable was dropped");
    assert!(TcpStream::connect(address).await.is_err());
}

/// A broker without a port, and a cable to it.
fn local_broker(name: &str) -> (BrokerHandle, SharedCable, CableListener) {
    let options = StartOptions::in_memory(name, Settings::default(), Vec::new());
    let broker = BrokerHandle::start(options).expect("no listener to fail");
    let cable = SharedCable::default();
    let target = Target::Local(broker.local_connector(), None);
    let listener =
        CableListener::start(cable.clone(), target, Observer::disabled()).expect("a port");
    (broker, cable, listener)
}

#[tokio::test]
async fn a_broker_of_this_program_is_reached_without_a_port() {
    let (broker, cable, listener) = local_broker("test");
    assert_eq!(broker.addresses(), []);
    let (mut client, _) = Client::connect(listener.address(), "client").await;
    client.subscribe("a", QoS::AtLeastOnce).await;
    // More than the pipe can hold, in both directions.
    let large = vec![b'x'; 1_000_000];
    for number in 1..4 {
        let sent = publish("a", QoS::AtLeastOnce, number, &large);
        client.send(&sent).await;
        // The PUBACK and the client's own message, in either order.
        for _ in 0..2 {
            if let Packet::Publish(received) = client.next().await {
                assert_eq!(received.payload.len(), large.len());
            }
        }
    }
    cable.apply(CableCommand::cut());
    assert!(!client.closes_without_reset().await);
    cable.apply(CableCommand::Mend);
    let (mut client, session_present) = Client::connect(listener.address(), "client").await;
    assert!(session_present, "the same broker");
    client.send(&Packet::Disconnect(Notice::default())).await;
    assert!(client.closes_without_reset().await);
    soon(broker.stop()).await.expect("nothing to save");
    listener.stop().await;
}

#[tokio::test]
async fn connections_to_a_killed_local_broker_are_reset() {
    let (broker, _, listener) = local_broker("test");
    let (mut client, _) = Client::connect(listener.address(), "client").await;
    broker.kill().await;
    assert!(!client.closes_without_reset().await);
    let mut late = dial(listener.address()).await;
    assert!(!closes_without_reset(&mut late).await);
    listener.stop().await;
}

#[tokio::test]
async fn local_connectors_are_equal_if_they_connect_to_the_same_broker() {
    let (one, _, _) = local_broker("one");
    let (other, _, _) = local_broker("other");
    assert_eq!(one.local_connector(), one.local_connector());
    assert_ne!(one.local_connector(), other.local_connector());
    one.kill().await;
    other.kill().await;
}
