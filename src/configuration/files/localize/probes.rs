//! Adds test clients to a system that was made from the user's config files, which have no clients.
//!
//! A *probe* is a counter with its tally. Each rule of a bridge gets a probe, and so does each
//! broker that has no client after that. For `topic sensors/+ out`, the counter publishes
//! `sensors/x` at the local broker, and the tally subscribes at the remote one. Where a broker
//! needs a login, the client gets its own, with the rights of one of the broker's users.
//!
//! A bridge with the two topics of the dual board gets that system's three programs for them instead.
//!
//! Boards are identified by the indexes of their config files.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use twinboard_messaging::broker::acl::{Acl, Action, Permission, Rule};
use twinboard_messaging::broker::password::PasswordHash;
use twinboard_messaging::mqtt::{BridgeRule, ClientId, Direction, Filter, QoS, Topic, TopicSet};
use twinboard_messaging::program::count::{COUNTER, TALLY};
use twinboard_messaging::program::sensors::{CARD1, CARD2, DISPLAY};

use super::conf_copy::ConfCopy;
use crate::conf::mosquitto::Config;
use crate::conf::mosquitto::access::files::acl_text;
use crate::conf::scenario::builder::NewProgram;
use crate::conf::scenario::{Condition, Counts, StepAction};
use crate::files::discover::names::plain_letters;

const MAX_PROBES: usize = 12;
/// The topics of the dual board: first that of card 1, and then that of card 2.
const CARD_TOPICS: [&str; 2] = ["sensors/card1", "sensors/all"];
/// This many rules of an access list are looked at for a topic.
const MAX_RULES: usize = 64;
/// How many numbers each counter publishes.
const NUMBERS: u64 = 5;
/// How long a tally may take until it has subscribed.
const SUBSCRIBE_TIME: Duration = Duration::from_secs(30);
/// The password of all test clients. It is not a secret: only the copies of the config files accept
/// it, and they listen only on this machine.
const PASSWORD: &str = "lab";

/// The hash of [`PASSWORD`], which is always the same.
pub(crate) fn hash() -> String {
    PasswordHash::salted(PASSWORD.as_bytes(), &[0; 12])
}

/// The programs of each board, and the steps for them.
pub(super) struct Probes<'a> {
    confs: &'a [Config],
    /// The programs, by the index of their board.
    pub programs: BTreeMap<usize, Vec<NewProgram>>,
    waits: Vec<StepAction>,
    publishes: Vec<StepAction>,
    /// The topics in use, each with its board. No two probes may share one.
    topics: BTreeSet<(usize, Topic)>,
    /// The clients that need a login.
    pub logins: Vec<Client>,
    /// Whether the programs of the dual board are among them.
    pub has_cards: bool,
    count: usize,
}

pub(super) struct Client {
    pub board: usize,
    pub name: String,
    /// The user whose ACL rules it has; none for the rules of anonymous clients.
    pub like: Option<String>,
    rules: Vec<Rule>,
}

struct Probe {
    counter: Client,
    /// The subscriber; none if no user may read the topic.
    tally: Option<Client>,
    topic: Topic,
    /// The topic at the subscriber's broker, after the bridge has changed its prefix.
    renamed: Topic,
}

impl<'a> Probes<'a> {
    /// Plans the probes. The first `user_boards` of `confs` are the user's brokers, and the rest
    /// simulate the brokers elsewhere to which bridges lead.
    pub(crate) fn new(confs: &'a [Config], user_boards: usize) -> Self {
        let mut probes = Self {
            confs,
            programs: BTreeMap::new(),
            waits: Vec::new(),
            publishes: Vec::new(),
            topics: BTreeSet::new(),
            logins: Vec::new(),
            has_cards: false,
            count: 0,
        };
        probes.add_for_bridges();
        for board in 0..user_boards {
            for filter in ["lab/count", "#"].map(|filter| Filter::parse(filter).expect("a filter"))
            {
                if !probes.programs.contains_key(&board) {
                    probes
                        .add(board, board, &filter, QoS::AtLeastOnce, |topic| Some(topic.clone()));
                }
            }
        }
        probes
    }

    /// Adds a probe for each direction of each rule of each bridge.
    fn add_for_bridges(&mut self) {
        let confs = self.confs;
        let mut by_port = BTreeMap::new();
        for (board, conf) in confs.iter().enumerate() {
            by_port.extend(conf.listeners.iter().map(|listener| (listener.port, board)));
        }
        for (local, conf) in confs.iter().enumerate() {
            for bridge in &conf.settings.bridges {
                let remote = bridge.addresses.iter().find_map(|address| by_port.get(&address.port));
                let Some(&remote) = remote else { continue };
                let has_cards = self.add_cards(local, remote, &bridge.rules);
                for (direction, from, to) in
                    [(Direction::Out, local, remote), (Direction::In, remote, local)]
                {
                    let rename = |topic: &Topic| bridge.rules.rename(direction, topic);
                    for (_, rule) in bridge.rules.subscribing(direction) {
                        if !(has_cards && CARD_TOPICS.contains(&rule.pattern())) {
                            self.add(from, to, rule.filter(direction), rule.qos(), rename);
                        }
                    }
                }
            }
        }
    }

    /// Adds the programs of the dual board if these are its rules, and returns whether it has.
    fn add_cards(&mut self, local: usize, remote: usize, rules: &[BridgeRule]) -> bool {
        let find = |topic| rules.iter().find(|rule| rule.pattern() == topic && !rule.has_prefix());
        let [Some(of_card1), Some(_)] = CARD_TOPICS.map(find) else { return false };
        // Their client ids and their further topics are fixed, so a restricted broker might refuse them.
        let is_restricted = |board: usize| {
            let settings = &self.confs[board].settings;
            settings.access.common.acl.is_some() || !settings.limits.client_id_prefix.is_empty()
        };
        if self.has_cards || local == remote || is_restricted(local) || is_restricted(remote) {
            return false;
        }
        let (first, second) =
            if of_card1.direction() == Direction::Out { (local, remote) } else { (remote, local) };
        let [card1, card2, display] = ["card1_monitor", "card2_monitor", "global_display"];
        for (board, name, kind) in
            [(first, card1, &CARD1), (second, card2, &CARD2), (second, display, &DISPLAY)]
        {
            let client = Client { board, name: name.to_owned(), like: None, rules: Vec::new() };
            self.add_client(client, NewProgram::new(name, kind));
            let condition = Condition::Online(name.to_owned());
            self.waits.push(StepAction::WaitUntil { condition, within: SUBSCRIBE_TIME });
        }
        for (program, sensor) in [(card1, 2), (card2, 4)] {
            self.publishes
                .push(StepAction::Toggle { program: program.to_owned(), sensor: sensor.into() });
        }
        self.has_cards = true;
        true
    }

    /// The script: it waits until all tallies have subscribed, and then lets the counters publish.
    pub(crate) fn steps(&self) -> Vec<StepAction> {
        [&self.waits[..], &self.publishes].concat()
    }

    /// Adds a probe from one board to another with a topic that matches the filter, if the ACL lets
    /// somebody publish one. `rename` gives the topic that a message has at the board `to`.
    fn add(
        &mut self,
        from: usize,
        to: usize,
        filter: &Filter,
        qos: QoS,
        rename: impl Fn(&Topic) -> Option<Topic>,
    ) {
        if self.count == MAX_PROBES {
            return;
        }
        let Some(probe) = self.find_probe(from, to, filter, rename) else { return };
        let Probe { counter, tally, topic, renamed } = probe;
        self.count += 1;
        self.publishes.push(StepAction::Publish { program: counter.name.clone(), count: NUMBERS });
        let program = NewProgram { rate: Some(0), ..NewProgram::new(&counter.name, &COUNTER) };
        self.add_program(counter, program, topic, qos);
        if let Some(tally) = tally {
            let condition = Condition::Counted { program: tally.name.clone(), counts: Counts::ANY };
            self.waits.push(StepAction::WaitUntil { condition, within: SUBSCRIBE_TIME });
            let program = NewProgram::new(&tally.name, &TALLY);
            self.add_program(tally, program, renamed, qos);
        }
    }

    /// Looks for an unused topic that one user may publish and another may read. If there is none,
    /// the probe has only a publisher, and the run shows that nobody gets the messages.
    fn find_probe(
        &self,
        from: usize,
        to: usize,
        filter: &Filter,
        rename: impl Fn(&Topic) -> Option<Topic>,
    ) -> Option<Probe> {
        let counter_name = self.next_name(from, "counter");
        let tally_name = self.next_name(to, "tally");
        let wanted = TopicSet::of(filter);
        let at_sender = self.named_topics(from, &counter_name, &wanted);
        let at_receiver = self.named_topics(to, &tally_name, &wanted);
        let sets = at_sender
            .iter()
            .flat_map(|sent| at_receiver.iter().filter_map(|received| sent.intersection(received)));
        // This text takes the place of wildcards.
        let has_probe = self.topics.iter().any(|(board, _)| *board == from);
        let fill = if has_probe { format!("x{}", self.count + 1) } else { "x".to_owned() };
        let mut candidates = sets.filter_map(|set| {
            let topic = set.example(&fill, set.depth() + 1).filter(|topic| !topic.is_dollar())?;
            let renamed = rename(&topic)?;
            if self.topics.contains(&(from, topic.clone()))
                || self.topics.contains(&(to, renamed.clone()))
            {
                return None;
            }
            let counter = self.client(from, &counter_name, Action::Write, &topic)?;
            let tally = self.client(to, &tally_name, Action::Read, &renamed);
            Some(Probe { counter, tally, topic, renamed })
        });
        let with_subscriber = candidates.clone().find(|probe| probe.tally.is_some());
        with_subscriber.or_else(|| candidates.next())
    }

    /// The name for a client of the next probe, with the prefix that its broker requires of ids.
    fn next_name(&self, board: usize, kind: &str) -> String {
        let prefix = plain_letters(&self.confs[board].settings.limits.client_id_prefix);
        format!("{prefix}{kind}{}", self.count + 1)
    }

    /// The sets in which a permitted topic is likely: for each rule of a board's ACL, the part of
    /// `wanted` that it grants, and last all of `wanted`.
    fn named_topics(&self, board: usize, client: &str, wanted: &TopicSet) -> Vec<TopicSet> {
        let acl = self.confs[board].settings.access.common.acl.iter();
        let rules = acl.flat_map(|acl| {
            acl.patterns.iter().chain(&acl.anonymous).chain(acl.users.values().flatten())
        });
        let filters = rules
            .filter(|rule| rule.permission != Permission::Deny)
            .map(|rule| rule.filter.as_str().replace("%c", client).replace("%u", client));
        let sets = filters
            .filter_map(|filter| TopicSet::of(&Filter::parse(&filter).ok()?).intersection(wanted));
        sets.take(MAX_RULES).chain([wanted.clone()]).collect()
    }

    /// A client with the rules of the first user who may do this.
    fn client(&self, board: usize, name: &str, action: Action, topic: &Topic) -> Option<Client> {
        let access = &self.confs[board].settings.access.common;
        let client = |like: Option<&String>, rules: &[Rule]| Client {
            board,
            name: name.to_owned(),
            like: like.cloned(),
            rules: rules.to_vec(),
        };
        let Some(acl) = &access.acl else { return Some(client(None, &[])) };
        let anonymous = (None, if access.allow_anonymous { &acl.anonymous[..] } else { &[] });
        let mut users = [anonymous]
            .into_iter()
            .chain(acl.users.iter().take(MAX_RULES).map(|(user, rules)| (Some(user), &rules[..])));
        let found = users.find(|(_, rules)| {
            let client_acl = Acl {
                anonymous: Vec::new(),
                users: [(name.to_owned(), rules.to_vec())].into(),
                patterns: acl.patterns.clone(),
            };
            client_acl.allows(action, topic, &ClientId::new(name), Some(name))
        });
        found.map(|(like, rules)| client(like, rules))
    }

    fn add_program(&mut self, client: Client, mut program: NewProgram, topic: Topic, qos: QoS) {
        program.topic = Some(topic.to_string());
        program.qos = Some(qos.min(self.confs[client.board].settings.limits.max_qos).level());
        self.topics.insert((client.board, topic));
        self.add_client(client, program);
    }

    /// Adds a program to its board, with a login if that needs one.
    fn add_client(&mut self, client: Client, mut program: NewProgram) {
        let board = client.board;
        let settings = &self.confs[board].settings;
        let access = &settings.access.common;
        if !access.allow_anonymous || access.acl.is_some() || settings.limits.username_as_client_id
        {
            program.username = Some(client.name.clone());
            program.password = Some(PASSWORD);
            self.logins.push(client);
        }
        self.programs.entry(board).or_default().push(program);
    }
}

impl Client {
    /// Adds its password and its rules to the files of its board.
    pub(crate) fn add_login(&self, copy: &mut ConfCopy) {
        for (file, text) in &mut copy.files {
            *text += &if file.ends_with("passwords") {
                format!("{}:{}\n", self.name, hash())
            } else {
                acl_text(&Acl {
                    users: [(self.name.clone(), self.rules.clone())].into(),
                    ..Acl::default()
                })
            };
        }
    }
}
