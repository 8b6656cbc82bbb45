//! Helpers for the tests of all modules.

pub(crate) mod manual;
#[cfg(all(feature = "live", target_os = "linux"))]
pub(crate) mod real_mosquitto;
pub(crate) mod sample;

/// A free port on the loopback that no other test gets while it is closed. The system may give away one of its own choice at once.
#[cfg(feature = "live")]
pub(crate) fn free_address() -> std::net::SocketAddr {
    (std::net::Ipv4Addr::LOCALHOST, crate::engine::free_ports(1).expect("a free port")[0]).into()
}
