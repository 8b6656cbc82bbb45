//! `mount_point`: in the broker, the topics of a listener's clients begin with a text that these clients do not see.
//! [mosquitto.conf manual]
//!
//! With `mount_point site1/`, a client's `temp` is `site1/temp` to the clients of other listeners.

use crate::mqtt::packet::Publish;
use crate::mqtt::topic::TopicError;
use crate::mqtt::{Filter, Packet, Topic};

/// Puts the mount point before the topics in a client's packet.
///
/// # Errors
/// If a topic or a filter is too long or invalid with the mount point.
pub(crate) fn mount(packet: &mut Packet, mount_point: &str) -> Result<(), TopicError> {
    let mounted_topic = |topic: &Topic| Topic::parse(&format!("{mount_point}{topic}"));
    let mounted_filter = |filter: &Filter| Filter::parse(&format!("{mount_point}{filter}"));
    match packet {
        Packet::Connect(connect) => {
            if let Some(will) = &mut connect.will {
                will.message.topic = mounted_topic(&will.message.topic)?;
            }
        }
        Packet::Publish(publish) if !publish.topic.is_omitted() => {
            publish.topic = mounted_topic(&publish.topic)?;
        }
        Packet::Subscribe(subscribe) => {
            for (filter, _) in &mut subscribe.filters {
                *filter = mounted_filter(filter)?;
            }
        }
        Packet::Unsubscribe(unsubscribe) => {
            for filter in &mut unsubscribe.filters {
                *filter = mounted_filter(filter)?;
            }
        }
        _ => {}
    }
    Ok(())
}

/// Takes the mount point away from the topic of a message to a client.
pub(crate) fn unmount(publish: &mut Publish, mount_point: &str) {
    let topic = publish.topic.as_str().strip_prefix(mount_point);
    if let Some(Ok(topic)) = topic.map(Topic::parse) {
        publish.topic = topic;
    }
}
