//! The errors that end one run of `twinboard bench`, in which one broker is put under one load.
//! Their texts are shown to the user, so they say what to do where that is known.

use std::io;

use super::frame::MalformedPacket;

/// Why a run has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoadError {
    #[error("stopped early")]
    Stopped,
    /// What could not be done, and the error of the operating system.
    #[error("{0}: {1}")]
    Io(&'static str, #[source] io::Error),
    #[error(
        "the broker closed a connection during the load; try \
         `--protocol 3.1.1`"
    )]
    Closed,
    #[error(
        "the broker refused a client (code {0}); it must speak this protocol, allow \
         anonymous clients, and allow as many connections as the load needs"
    )]
    Refused(u8),
    #[error("the broker refused a message (reason {0:#04x}); raise its limits")]
    MessageRefused(u8),
    #[error("the broker refused the subscription (code {0:#04x})")]
    SubscriptionRefused(u8),
    #[error(transparent)]
    MalformedPacket(#[from] MalformedPacket),
    /// The seconds of silence, and what the load was doing.
    #[error("the broker sent nothing for {0} s while {1}")]
    Timeout(u64, &'static str),
    /// Why the broker could not be started.
    #[error("{0}")]
    Start(String),
}
