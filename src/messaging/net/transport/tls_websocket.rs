//! Passes bytes between a client or broker that uses TLS or WebSocket (the outside) and a pipe with
//! plain MQTT (the inside). So brokers and cables need to know neither protocol. The handshakes are
//! in `net/handshakes.rs`.
//!
//! ```text
//! outside <--- TLS, WebSocket ---> Translation <--- Pipe ---> cable or broker
//! ```

use std::fmt;
use std::io;
use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::BytesMut;
use futures_util::{SinkExt, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::{Error, ProtocolError};
use tokio_tungstenite::tungstenite::protocol::Message;

use super::pipe::Pipe;

/// The size of one read, in bytes: as much as one record of TLS has.
const READ_BYTES: usize = 16 * 1024;

/// How long the outside may take to close a connection that the inside has closed.
const LINGER_LIMIT: Duration = Duration::from_millis(250);

/// The future that moves the data between the outside and the pipe. Nothing passes unless it is
/// run. It ends soon after one of the sides has closed the connection.
pub(in crate::net) struct Translation(Pin<Box<dyn Future<Output = ()> + Send>>);

impl fmt::Debug for Translation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Translation")
    }
}

impl Translation {
    /// Wraps work that translates another protocol, and closes both sides itself.
    pub(in crate::net) fn new(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Box::pin(work))
    }

    /// Copies between a stream of bytes, such as that of TLS, and the pipe.
    pub(in crate::net) fn of_bytes(
        outside: impl AsyncRead + AsyncWrite + Send + 'static,
        inside: Pipe,
    ) -> Self {
        Self(Box::pin(async move {
            let (mut source, mut sink) = tokio::io::split(outside);
            let inwards = async {
                let mut buffer = BytesMut::new();
                loop {
                    buffer.reserve(READ_BYTES);
                    match source.read_buf(&mut buffer).await {
                        Ok(0) => return Ok(()),
                        Ok(_) => write_all(&inside, &buffer).await?,
                        // Many clients close the connection without the last message of TLS.
                        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                        Err(error) => return Err(error),
                    }
                    buffer.clear();
                }
            };
            let outwards = async {
                let mut buffer = BytesMut::new();
                while read(&inside, &mut buffer).await? > 0 {
                    sink.write_all(&buffer).await?;
                    sink.flush().await?;
                    buffer.clear();
                }
                sink.shutdown().await
            };
            run_both_directions(&inside, inwards, outwards).await;
        }))
    }

    /// Copies between a WebSocket and the pipe. A packet may be in several messages, and a message
    /// may have several packets. [MQTT-6.0.0-2]
    pub(in crate::net) fn of_messages<S>(outside: WebSocketStream<S>, inside: Pipe) -> Self
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        Self(Box::pin(async move {
            let (mut sink, mut source) = outside.split();
            let inwards = async {
                while let Some(message) = source.next().await {
                    match message {
                        Ok(Message::Binary(bytes)) => write_all(&inside, &bytes).await?,
                        // [MQTT-6.0.0-1]
                        Ok(Message::Text(_)) => return Err(io::ErrorKind::InvalidData.into()),
                        Ok(_) => {}
                        Err(Error::Protocol(ProtocolError::ResetWithoutClosingHandshake)) => break,
                        Err(error) => return Err(io::Error::other(error)),
                    }
                }
                Ok(())
            };
            let outwards = async {
                let mut buffer = BytesMut::new();
                while read(&inside, &mut buffer).await? > 0 {
                    let message = Message::Binary(buffer.split().freeze());
                    sink.send(message).await.map_err(io::Error::other)?;
                }
                sink.close().await.map_err(io::Error::other)
            };
            run_both_directions(&inside, inwards, outwards).await;
        }))
    }

    pub(in crate::net) async fn run(self) {
        self.0.await;
    }
}

/// Runs both directions until the connection has ended, and closes the pipe as the outside closed
/// the connection.
async fn run_both_directions(
    inside: &Pipe,
    inwards: impl Future<Output = io::Result<()>>,
    outwards: impl Future<Output = io::Result<()>>,
) {
    let mut inwards = pin!(inwards);
    let mut outwards = pin!(outwards);
    let (received, outwards_has_ended) = tokio::select! {
        received = &mut inwards => (received, false),
        sent = &mut outwards => {
            if let Err(error) = sent {
                tracing::debug!(%error, "cannot pass bytes to the outside");
                if inside.try_write(&[]).is_err() {
                    return; // The inside has reset the connection.
                }
            }
            // What was sent before the connection ended still arrives.
            (timeout(LINGER_LIMIT, inwards).await.unwrap_or(Ok(())), true)
        }
    };
    match received {
        Ok(()) => {
            inside.shutdown();
            if !outwards_has_ended && let Err(error) = outwards.await {
                tracing::debug!(%error, "cannot pass bytes to the outside");
            }
        }
        Err(error) => {
            tracing::debug!(%error, "the connection with the outside has failed");
            inside.reset_when_dropped();
        }
    }
}

async fn read(pipe: &Pipe, buffer: &mut BytesMut) -> io::Result<usize> {
    buffer.reserve(READ_BYTES);
    pipe.read(buffer).await
}

async fn write_all(pipe: &Pipe, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match pipe.try_write(bytes) {
            Ok(count) => bytes = &bytes[count..],
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => pipe.writable().await,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
