//! Checks the passwords of new clients on other threads. A password hash is slow on purpose, and
//! the broker must serve its other clients meanwhile. The task of a connection asks here before it
//! passes a CONNECT on to the broker.

use std::sync::Arc;
use std::thread::available_parallelism;

use tokio::sync::{Semaphore, watch};

use crate::broker::AccessRules;
use crate::broker::access::{is_key, is_password};
use crate::mqtt::packet::Connect;
use crate::net::join::run_blocking;

#[derive(Debug)]
pub(super) struct PasswordChecker {
    rules: watch::Sender<Arc<AccessRules>>,
    /// Limits how many checks run at once. With a thread for each new client, the broker's own
    /// thread would get a small part of the processors.
    permits: Arc<Semaphore>,
}

impl PasswordChecker {
    pub(in crate::net) fn new(rules: Arc<AccessRules>) -> Self {
        let processors = available_parallelism().map_or(1, usize::from);
        let permits = Arc::new(Semaphore::new(processors.saturating_sub(1).max(1)));
        Self { rules: watch::Sender::new(rules), permits }
    }

    pub(super) fn set_rules(&self, rules: Arc<AccessRules>) {
        self.rules.send_replace(rules);
    }

    /// Whether the password in a CONNECT is right; none if the broker does not need to know.
    /// `port` is where the client came in.
    pub(in crate::net) async fn check(&self, connect: &Connect, port: Option<u16>) -> Option<bool> {
        let hash = self.rules.borrow().at(port).hash_for(connect)?.clone();
        let permit = Arc::clone(&self.permits).acquire_owned().await.ok()?;
        let connect = connect.clone();
        let check = move || {
            let is_correct = is_password(&connect, &hash) || is_key(&connect, &hash);
            drop(permit);
            is_correct
        };
        Some(run_blocking(check).await)
    }
}
