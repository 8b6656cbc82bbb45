//! Why a broker refuses or closes a connection, and why a bridge cannot connect.
//!
//! Events, inputs and traces carry a reason as a `String`. This file has the texts of these reasons and reads
//! them back, so other code decides by the type, and a text can be reworded here.

use std::fmt::{self, Display};

use crate::broker::event::DropReason;
use crate::mqtt::Reason;

/// Declares an enum whose variants each have one text. `parse` finds the variant of a whole text.
macro_rules! reasons {
    ($(#[$about:meta])* $name:ident { $($variant:ident => $text:literal,)+ }) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name {
            $($variant,)+
        }

        impl $name {
            const ALL: &[Self] = &[$(Self::$variant,)+];

            pub fn text(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }

            /// The reason that a text begins with. Details may follow after a space.
            pub fn parse(text: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|reason| {
                    let rest = text.strip_prefix(reason.text());
                    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
                })
            }
        }

        impl Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.text())
            }
        }
    };
}

reasons! {
    /// Why a broker does not accept a client.
    Refusal {
        MaxConnections => "max_connections is reached",
        MaxClients => "global_max_clients is reached",
        ProtocolLevel => "the protocol level is not supported",
        AuthenticationMethod => "no authentication method is known",
        ClusterSecret => "the node has another `cluster_secret`",
        SessionElsewhere => "its session is at another node, and cannot be moved now",
        Login => "the user name or the password is not accepted",
        KeepAlive => "the keep-alive is over max_keepalive",
        StoreFails => "the store does not take anything",
        NoUserName => "the listener takes the user name as client id, and there is none",
        ClientIdPrefix => "the client id does not begin with clientid_prefixes",
        EmptyClientId => "an empty client id is not allowed, or needs a clean session",
        ClientIdOfBridge => "the client id is that of a bridge's own session",
        ClientIdOfBacklog => "the client id is reserved for the broker's backlog",
        WillMemory => "the will has no room: memory_limit is reached",
        WillQos => "the will's QoS is above max_qos",
        WillRetained => "the will is retained, which is not available",
        WillSize => "the will is above message_size_limit",
        ServiceLevel => "the service does not accept this version of MQTT",
        ServiceBridgeBit => "the service accepts no bridge with `try_private true`",
        ServiceLogin => "the service needs a user name and a password",
        ServiceWillTopic => "the service accepts no last will on",
    }
}

reasons! {
    /// The ends of a connection, or of a bridge, that other code reacts to. The other ends are only shown.
    Ending {
        TakenOver => "another connection has taken over the client id",
        Disconnect => "it sent DISCONNECT",
        Shutdown => "the broker stops",
        NoPingAnswer => "PINGREQ was not answered within the keep-alive",
        RetainNotAvailable => "retained messages are not available",
        QosAboveMax => "the QoS is above max_qos",
        // `DecodeError::TooLarge` writes this one, and goes on with the sizes.
        PacketTooLarge => "a packet of",
        StartTypeOnce => "mosquitto never connects with `start_type once`",
    }
}

reasons! {
    /// Why no TCP connection is made. The address follows.
    ConnectFailure {
        Refused => "connection refused",
        NoAnswer => "no answer",
    }
}

impl Ending {
    /// The reason code, if the broker has refused a PUBLISH with it that its settings do not allow.
    pub fn refusal(self) -> Option<Reason> {
        match self {
            Self::RetainNotAvailable => Some(Reason::RetainNotSupported),
            Self::QosAboveMax => Some(Reason::QosNotSupported),
            Self::PacketTooLarge => Some(Reason::PacketTooLarge),
            _ => None,
        }
    }
}

impl DropReason {
    /// Why a broker has refused a message, if it has closed a connection with this text for that.
    pub fn of_ending(text: &str) -> Option<Self> {
        [Self::Store, Self::Memory, Self::BridgeFull]
            .into_iter()
            .find(|reason| reason.to_string() == text)
    }
}

impl ConnectFailure {
    /// The text with the address.
    pub fn at(self, address: impl Display) -> String {
        match self {
            Self::Refused => format!("{self} at {address}"),
            Self::NoAnswer => format!("{self} from {address}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_text_is_read_back_as_its_reason() {
        for reason in Refusal::ALL {
            assert_eq!(Refusal::parse(reason.text()), Some(*reason));
            assert_eq!(Ending::parse(reason.text()), None);
        }
        for reason in Ending::ALL {
            assert_eq!(Ending::parse(reason.text()), Some(*reason));
        }
        for reason in ConnectFailure::ALL {
            assert_eq!(ConnectFailure::parse(&reason.at("a:1")), Some(*reason));
        }
    }

    #[test]
    fn a_name_in_a_text_is_not_taken_for_a_reason() {
        let name = Ending::TakenOver.text();
        assert_eq!(Ending::parse(&format!("the service accepts no message on `{name}`")), None);
        let will = format!("{} `{}`", Refusal::ServiceWillTopic, Refusal::Login);
        assert_eq!(Refusal::parse(&will), Some(Refusal::ServiceWillTopic));
    }
}
