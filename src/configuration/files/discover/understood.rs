//! Lists what is understood of a broker's compose service, Dockerfile and image, and what is known not
//! to matter. Everything else is unknown: a list of dangers would always be one entry short.

use super::yaml::YamlValue;
use crate::conf::site::{Container, Effect, Image};

/// The keys of a service that `compose.rs` reads.
const READ_KEYS: &str = "build command configs container_name entrypoint extends extra_hosts hostname \
    image links networks ports profiles secrets tmpfs volumes working_dir";
/// The keys that change neither a broker's files nor who reaches it.
const HARMLESS_KEYS: &str = "annotations attach blkio_config cap_add cgroup cgroup_parent cpu_count cpu_percent \
    cpu_period cpu_quota cpu_shares cpus cpuset depends_on devices expose healthcheck init ipc \
    label_file labels log_driver log_opt logging mac_address mem_limit mem_reservation mem_swappiness \
    memswap_limit oom_kill_disable oom_score_adj pid pids_limit platform privileged \
    pull_policy restart security_opt shm_size stdin_open stop_grace_period tty ulimits";
/// The keys that may matter, but cannot change or add a file.
const KEYS_WITHOUT_FILES: &str = "cap_drop deploy dns dns_opt dns_search domainname external_links \
    group_add read_only scale stop_signal sysctls user userns_mode";
/// For the keys with a long form: the keys inside it that are read, or do not matter.
const INNER_KEYS: [(&str, &str); 7] = [
    (
        "build",
        "args cache_from cache_to context dockerfile extra_hosts labels network no_cache \
         platforms pull shm_size tags target",
    ),
    ("configs", "gid mode source target uid"),
    ("extends", "file service"),
    ("networks", "aliases ipv4_address mac_address priority"),
    ("ports", "app_protocol host_ip mode name protocol published target"),
    ("secrets", "gid mode source target uid"),
    ("volumes", "bind consistency read_only source target tmpfs type"),
];
/// The flags of `COPY` and `ADD` that are read, or do not change where a file goes.
const COPY_FLAGS: &str = "--checksum --chmod --chown --from --link";
/// The options of mosquitto's command line that are read, or only change its log.
const MOSQUITTO_OPTIONS: &str = "-c --config-file -d --daemon -q --quiet -v --verbose";
/// The steps of a Dockerfile that do not matter. `dockerfile.rs` asks only for those that it does not read.
const HARMLESS_STEPS: &str = "EXPOSE HEALTHCHECK LABEL MAINTAINER VOLUME";
/// The users as which the official image runs anyway.
const USUAL_USERS: &str = "0 root 1883 mosquitto";
/// The variables that only set a time zone, a language or the owner of files.
const HARMLESS_VARIABLES: &str = "TZ LANG LC_ALL PUID PGID";
/// The tags `2.0`, `openssl` and `2-openssl` are 2.0.23.
const LAST_OF_2_0: u8 = 23;

/// What `check` knows about a key or a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Knowledge {
    /// It is read, or it does not matter.
    Complete,
    /// It is named as not checked, and may have this effect on the container's files.
    Lacking(Option<Effect>),
}

const UNKNOWN: Knowledge = Knowledge::Lacking(Some(Effect::Unknown));

fn has(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

fn is_usual_user(user: &str) -> bool {
    user.split(':').all(|name| has(USUAL_USERS, name))
}

/// `text` is the value with its variables filled in.
pub(super) fn compose_key(
    key: &str,
    value: &YamlValue,
    text: &str,
    container: &Container,
) -> Knowledge {
    match key {
        "environment" => {
            let assignments = value.items.iter().map(|item| &item.text).chain(value.entries.keys());
            variables(assignments.map(String::as_str), container)
        }
        "env_file" if container.is_official_image => Knowledge::Lacking(Some(Effect::MovesStore)),
        "network_mode" if has("host bridge default", text) || text.starts_with("service:") => {
            Knowledge::Complete
        }
        "user" if is_usual_user(text) => Knowledge::Complete,
        "deploy" if value.entries.keys().all(|key| has("labels resources restart_policy", key)) => {
            Knowledge::Complete
        }
        _ if has(READ_KEYS, key) || has(HARMLESS_KEYS, key) || key.starts_with("x-") => {
            Knowledge::Complete
        }
        _ if has(KEYS_WITHOUT_FILES, key) => Knowledge::Lacking(None),
        _ => UNKNOWN,
    }
}

/// What is not understood inside the `value` of a key that is read, each with its name.
pub(super) fn unknown_inside<'a>(key: &str, value: &'a YamlValue) -> Vec<(&'a str, &'a YamlValue)> {
    let Some((_, known)) = INNER_KEYS.iter().find(|(outer, _)| *outer == key) else {
        return Vec::new();
    };
    let maps: Vec<&YamlValue> = if key == "networks" {
        value.entries.values().map(AsRef::as_ref).collect()
    } else {
        value.items.iter().map(AsRef::as_ref).chain([value]).collect()
    };
    let entries = maps.into_iter().flat_map(|map| &map.entries);
    let unknown = entries.filter(|(name, inner)| match name.as_str() {
        "type" => !has("bind tmpfs volume", &inner.text),
        "protocol" => inner.text != "tcp",
        name => !has(known, name) && !name.starts_with("x-"),
    });
    unknown.map(|(name, inner)| (name.as_str(), inner.as_ref())).collect()
}

pub(super) fn copy_flags(flags: &[String]) -> Knowledge {
    let mut names = flags.iter().filter_map(|flag| flag.split('=').next());
    if names.all(|name| has(COPY_FLAGS, name)) { Knowledge::Complete } else { UNKNOWN }
}

pub(super) fn is_unknown_mosquitto_option(word: &str) -> bool {
    word.starts_with('-') && !has(MOSQUITTO_OPTIONS, word)
}

pub(super) fn dockerfile_step(step: &str, arguments: &str) -> Knowledge {
    match step {
        "USER" if is_usual_user(arguments.trim()) => Knowledge::Complete,
        "USER" | "STOPSIGNAL" => Knowledge::Lacking(None),
        _ if has(HARMLESS_STEPS, step) => Knowledge::Complete,
        _ => UNKNOWN,
    }
}

/// The official image passes its environment on to mosquitto, which takes from it at most the place of
/// its store. Another image may write a config file from any variable.
pub(super) fn variables<'a>(
    assignments: impl Iterator<Item = &'a str>,
    container: &Container,
) -> Knowledge {
    let mut names = assignments.filter_map(|assignment| assignment.split('=').next());
    if !container.is_official_image {
        if names.all(|name| has(HARMLESS_VARIABLES, name)) { Knowledge::Complete } else { UNKNOWN }
    } else if names.any(|name| name.starts_with("MOSQUITTO_")) {
        Knowledge::Lacking(Some(Effect::MovesStore))
    } else {
        Knowledge::Complete
    }
}

/// The version behind a tag of the official image; none if the tag is unknown. A digest pins the image
/// that the tag had at some time, so it needs a tag with the version.
pub(super) fn version(tag: &str, has_digest: bool) -> Option<Image> {
    let number = tag.strip_suffix("-openssl").or(tag.strip_suffix("-alpine")).unwrap_or(tag);
    let numbers: Option<Vec<_>> = number.split('.').map(|part| part.parse::<u8>().ok()).collect();
    match numbers.as_deref() {
        Some([1, ..]) => Some(Image::V1),
        Some([2, 0, patch]) => Some(Image::V2_0(*patch)),
        Some([2, 1, ..]) => Some(Image::V2_1),
        _ if has_digest => None,
        _ if number == "2.0" || has("openssl 2-openssl", tag) => Some(Image::V2_0(LAST_OF_2_0)),
        _ if has("latest alpine 2 2-alpine", tag) => Some(Image::V2_1),
        _ => None,
    }
}
