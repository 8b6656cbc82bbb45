//! Notices an attempt to connect to a closed port, so that `twinboard test` knows when the user's
//! program has tried to reach a broker that is down. Only Linux allows that.
//!
//! A listener that accepted the connection would change what the client sees: many libraries treat
//! a refused connection and a closed one differently. So this listener drops all packets, and the
//! client's socket stays in the state SYN-SENT, which `/proc/net` shows. Then the listener is
//! closed, and the system refuses the client's second SYN.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::shared_cable::SharedCable;
use crate::net::transport::bind::{BindError, bind_deaf};
use crate::net::transport::port_guard::PortGuard;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The ports that are being watched. Dropping this frees them at once.
pub struct ClosedPorts {
    listeners: Arc<Mutex<Vec<PortGuard>>>,
    task: JoinHandle<()>,
}

impl ClosedPorts {
    /// Watches the addresses for one attempt to connect. Once it has failed, it is counted on the
    /// program's `cable`.
    ///
    /// # Errors
    /// If another program has one of the ports.
    pub fn watch(
        addresses: impl Iterator<Item = SocketAddr> + Clone,
        cable: SharedCable,
    ) -> Result<Self, BindError> {
        let ports: Vec<_> = addresses.clone().map(|address| address.port()).collect();
        let listeners = addresses.map(|address| bind_deaf(address).map(PortGuard::new));
        let listeners = Arc::new(Mutex::new(listeners.collect::<Result<Vec<_>, _>>()?));
        let open = Arc::clone(&listeners);
        let task = tokio::spawn(async move {
            while !is_dialled(&ports) {
                sleep(POLL_INTERVAL).await;
            }
            open.lock().clear();
            while is_dialled(&ports) {
                sleep(POLL_INTERVAL).await;
            }
            cable.count_failed_attempt();
        });
        Ok(Self { listeners, task })
    }
}

impl Drop for ClosedPorts {
    fn drop(&mut self) {
        self.task.abort();
        self.listeners.lock().clear();
    }
}

/// Whether a socket waits for an answer from one of these ports of this machine.
#[cfg(target_os = "linux")]
fn is_dialled(ports: &[u16]) -> bool {
    let mut sockets = [procfs::net::tcp(), procfs::net::tcp6()].into_iter().flatten().flatten();
    sockets.any(|socket| {
        socket.state == procfs::net::TcpState::SynSent
            && socket.local_address.ip() == socket.remote_address.ip()
            && ports.contains(&socket.remote_address.port())
    })
}

#[cfg(not(target_os = "linux"))]
fn is_dialled(_: &[u16]) -> bool {
    false
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::os::ports::free_address;

    #[tokio::test]
    async fn the_client_is_refused_and_its_attempt_is_counted() {
        let address = free_address();
        let cable = SharedCable::default();
        let _watch =
            ClosedPorts::watch([address].into_iter(), cable.clone()).expect("the port is free");
        let error = tokio::net::TcpStream::connect(address).await.expect_err("nobody accepts");
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionRefused);
        cable.watch().wait_for(|status| status.changes > 0).await.expect("the cable exists");
        assert_eq!(cable.attempts().count, 1);
    }
}
