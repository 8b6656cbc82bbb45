//! Accepts TCP connections, and continues after errors. Brokers call [`accept`] in their own loop.
//! Cables and balancers use [`Server`], which also runs a task for each connection. This file
//! depends on none of them.

use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;

use super::port_guard::PortGuard;
use crate::net::join::resume_panic;

/// The pause after an error such as too many open files. Connections that end free resources.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// A listener, and a task for each of its connections. Dropping it ends them soon afterwards.
#[derive(Debug)]
pub(in crate::net) struct Server {
    pub(in crate::net) address: SocketAddr,
    stop_listening: watch::Sender<bool>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Server {
    /// Starts to listen, in the current tokio runtime. `handle` makes the task of a connection.
    pub(in crate::net) fn start<T: Future<Output = ()> + Send + 'static>(
        listener: StdListener,
        name: &'static str,
        handle: impl Fn(TcpStream) -> T + Send + 'static,
    ) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let (guard, listener) = PortGuard::with_tokio_listener(listener)?;
        let (stop, stopped) = oneshot::channel();
        let stop_listening = watch::Sender::new(false);
        let task = serve(listener, guard, name, handle, stop_listening.subscribe(), stopped);
        Ok(Self { address, stop_listening, stop, task: tokio::spawn(task) })
    }

    /// Closes the listener; its port is free when this returns. Open connections continue.
    pub(in crate::net) async fn stop_listening(&self) {
        self.stop_listening.send_replace(true);
        self.stop_listening.closed().await;
    }

    /// Whether it still listens or has open connections.
    pub(in crate::net) fn is_running(&self) -> bool {
        !self.task.is_finished()
    }

    /// Ends all connections and closes the listener. Both have happened when this returns.
    pub(in crate::net) async fn stop(self) {
        drop(self.stop);
        resume_panic(self.task.await);
    }
}

async fn serve<T: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    guard: PortGuard,
    name: &str,
    handle: impl Fn(TcpStream) -> T,
    mut stop_listening: watch::Receiver<bool>,
    mut stopped: oneshot::Receiver<()>,
) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            _ = &mut stopped => return connections.shutdown().await,
            _ = stop_listening.changed() => break,
            Some(ended) = connections.join_next() => resume_panic(ended),
            stream = accept(&listener, name) => {
                connections.spawn(handle(stream));
            }
        }
    }
    // The port is freed first: dropping the receiver lets `Server::stop_listening` return.
    drop((listener, guard));
    drop(stop_listening);
    loop {
        tokio::select! {
            biased;
            _ = &mut stopped => return connections.shutdown().await,
            ended = connections.join_next() => match ended {
                Some(ended) => resume_panic(ended),
                None => return,
            },
        }
    }
}

/// Waits for the next connection. Errors are logged only: they concern a single connection, or they
/// are temporary. `name` says in the log whose listener it is.
pub(in crate::net) async fn accept(listener: &TcpListener, name: &str) -> TcpStream {
    let mut warned = false;
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                if let Err(error) = stream.set_nodelay(true) {
                    // The connection has ended already; reading from it will report that.
                    tracing::debug!(name, %peer, %error, "cannot set TCP_NODELAY");
                }
                return stream;
            }
            Err(error) if is_connection_error(&error) => {
                tracing::debug!(name, %error, "a connection ended before it was accepted");
            }
            Err(error) => {
                if !warned {
                    tracing::warn!(name, %error, "cannot accept connections; trying again");
                }
                warned = true;
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
            | io::ErrorKind::Interrupted
    )
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::net::bind;
    use crate::os::ports::free_address;

    /// Between `fork` and `exec`, a child process has a copy of each socket.
    #[tokio::test]
    async fn the_port_is_free_although_a_copy_of_its_socket_is_open() {
        for keeps_connections in [false, true] {
            let address = free_address();
            let listener = bind(address).expect("the port is free");
            let _copy = listener.try_clone().expect("a copy");
            let server = Server::start(listener, "test", |_| async {}).expect("it listens");
            if keeps_connections {
                server.stop_listening().await;
            } else {
                server.stop().await;
            }
            bind(address).expect("the port is free again");
        }
    }
}
