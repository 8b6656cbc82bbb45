//! Helpers for the tests of all modules.

pub(crate) mod manual;
#[cfg(all(feature = "live", target_os = "linux"))]
pub(crate) mod real_mosquitto;
pub(crate) mod sample;

/// A free port on the loopback that no other test gets while it is closed. A port found by binding
/// to port 0 would not do: the system may hand it out again at once.
#[cfg(feature = "live")]
pub(crate) fn free_address() -> std::net::SocketAddr {
    (std::net::Ipv4Addr::LOCALHOST, crate::engine::free_ports(1).expect("a free port")[0]).into()
}

/// The seeds that an environment variable chooses, such as `0..200`, or else the first `count`.
pub(crate) fn seeds(variable: &str, count: u32) -> std::ops::Range<u64> {
    let Ok(text) = std::env::var(variable) else { return 0..u64::from(count) };
    let (first, end) = text.split_once("..").expect("a range such as 0..200");
    first.parse().expect("a number")..end.parse().expect("a number")
}
