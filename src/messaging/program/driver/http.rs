//! Runs a program that publishes with HTTP requests: one for each message, one after the other. If
//! a request fails, the program learns that the connection has ended, and publishes again.
//!
//! The requests go to `POST /publish` at a broker's HTTP listener. The program is the same state
//! machine as with MQTT: the status 200 takes the place of the acknowledgement.

use std::collections::VecDeque;
use std::future::pending;
use std::net::SocketAddr;
use std::pin::Pin;

use axum::body::{Body, Bytes, to_bytes};
use axum::http::{Request, StatusCode, header};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Command, Limits, ProgramHost};
use crate::mqtt::{Message, QoS};
use crate::program::{Input, Link, Output, Token};

/// Tells the program that it can publish.
const CAN_PUBLISH: Input = Input::Connected { session_present: false };
/// The longest answer that is read, in bytes.
const MAX_ANSWER_BYTES: usize = 64 * 1024;

/// The tokio task of one such program.
pub(super) struct HttpTask {
    pub(super) limits: Limits,
    /// Runs the program's state machine.
    pub(super) host: ProgramHost,
    /// Has the user name and the password.
    pub(super) link: Link,
    pub(super) addresses: watch::Receiver<Vec<SocketAddr>>,
    pub(super) commands: mpsc::Receiver<Command>,
    pub(super) waiting: VecDeque<Publication>,
}

/// A message to publish, as the body of a request.
pub(super) struct Publication {
    token: Token,
    qos: QoS,
    body: Value,
}

/// The answer to the first request that waits; `None` when the pause after a failure is over.
type Working = Pin<Box<dyn Future<Output = Option<Result<(), String>>> + Send>>;

impl HttpTask {
    /// Serves the program until it is stopped. `work` is the running request or the pause after a
    /// failure. While there is neither, `is_busy` is false and `work` never finishes.
    pub(super) async fn run(mut self) {
        self.input(CAN_PUBLISH);
        let mut pause = self.limits.first_wait;
        let mut work = self.next_request();
        let mut is_busy = !self.waiting.is_empty();
        loop {
            let deadline = self.host.deadline();
            let due = deadline.unwrap_or_else(Instant::now);
            tokio::select! {
                done = &mut work => match done {
                    Some(Ok(())) => {
                        pause = self.limits.first_wait;
                        self.answered();
                        work = self.next_request();
                        is_busy = !self.waiting.is_empty();
                    }
                    Some(Err(reason)) => {
                        self.waiting.clear();
                        drop(self.host.input(Input::Disconnected { reason }));
                        work = Box::pin(async move {
                            sleep(pause).await;
                            None
                        });
                        pause = (2 * pause).min(self.limits.longest_wait);
                    }
                    None => {
                        self.input(CAN_PUBLISH);
                        work = self.next_request();
                        is_busy = !self.waiting.is_empty();
                    }
                },
                command = self.commands.recv() => match command {
                    Some(Command::Input(input)) => self.input(input),
                    Some(Command::Publish(message)) => {
                        let outputs = self.host.publish(message);
                        self.push(outputs);
                    }
                    Some(Command::RetryNow) => {}
                    Some(Command::Stop) => {
                        if is_busy && timeout(self.limits.stop, work).await.is_err() {
                            tracing::debug!("a program was stopped during a request");
                        }
                        return;
                    }
                    None => return,
                },
                () = sleep_until(due), if deadline.is_some() => self.input(Input::Time),
            }
            if !is_busy && !self.waiting.is_empty() {
                work = self.next_request();
                is_busy = true;
            }
        }
    }

    /// Gives the program an input, and keeps what it publishes.
    fn input(&mut self, input: Input) {
        let outputs = self.host.input(input);
        self.push(outputs);
    }

    fn push(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            let Output::Publish(token, message) = output else { continue };
            let Message { topic, payload, qos, retain, .. } = message;
            if self.waiting.iter().any(|waiting| waiting.token == token) {
                continue;
            }
            let payload = String::from_utf8_lossy(&payload);
            let body = json!({
                "topic": topic.as_str(), "payload": payload, "qos": qos.level(), "retain": retain,
            });
            self.waiting.push_back(Publication { token, qos, body });
        }
    }

    /// The broker has accepted the first message that waits.
    fn answered(&mut self) {
        let Some(Publication { token, qos, .. }) = self.waiting.pop_front() else { return };
        if qos > QoS::AtMostOnce {
            self.input(Input::Acknowledged(token));
        }
    }

    /// Sends the request for the first message that waits, if there is one.
    fn next_request(&self) -> Working {
        let Some(publication) = self.waiting.front() else { return Box::pin(pending()) };
        let address = self.addresses.borrow().first().copied();
        let link = self.link.clone();
        let body = publication.body.to_string();
        Box::pin(async move {
            Some(match address {
                Some(address) => post(address, &link, body).await,
                None => Err("its broker could not start".to_owned()),
            })
        })
    }
}

/// Sends `POST /publish`, and waits for the answer.
async fn post(address: SocketAddr, link: &Link, body: String) -> Result<(), String> {
    let password = link.password.as_deref().unwrap_or_default();
    let login = link.username.as_ref().map(|name| format!("{name}:{password}"));
    let (status, body) = send(address, "/publish", Some(body), login.as_deref()).await?;
    if status == StatusCode::OK {
        return Ok(());
    }
    let body = serde_json::from_slice(&body).unwrap_or(Value::Null);
    Err(format!("{status}: {}", body["error"].as_str().unwrap_or("no reason is given")))
}

/// Sends a request for a path: POST if there is a JSON body, and otherwise GET. Returns the answer.
///
/// # Errors
/// With the reason, if there is no answer.
pub async fn send(
    address: SocketAddr,
    path: &str,
    body: Option<String>,
    login: Option<&str>,
) -> Result<(StatusCode, Bytes), String> {
    let mut request = match body {
        Some(_) => Request::post(path).header(header::CONTENT_TYPE, "application/json"),
        None => Request::get(path),
    };
    request = request.header(header::HOST, address.to_string()).header(header::CONNECTION, "close");
    if let Some(login) = login {
        request = request.header(header::AUTHORIZATION, format!("Bearer {login}"));
    }
    let request = request.body(Body::from(body.unwrap_or_default()));
    let request = request.map_err(|error| error.to_string())?;
    let cannot_send = |error: &dyn std::fmt::Display| format!("the request has failed: {error}");
    let stream = TcpStream::connect(address).await.map_err(|error| cannot_send(&error))?;
    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(|error| cannot_send(&error))?;
    let answer = async {
        let answer = sender.send_request(request).await.map_err(|error| cannot_send(&error))?;
        let status = answer.status();
        let body = to_bytes(Body::new(answer.into_body()), MAX_ANSWER_BYTES).await;
        Ok((status, body.map_err(|error| cannot_send(&error))?))
    };
    let mut answer = std::pin::pin!(answer);
    tokio::select! {
        answer = &mut answer => answer,
        // What was received before the connection ended is still read.
        _ = connection => answer.await,
    }
}
