//! Clients that try copied conf files: a counter publishes, and a tally counts what arrives. There is a pair for each
//! rule of a bridge, and for each broker without one. Each client has a login of its own, with the rights of one of the
//! broker's users.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::conf_copy::ConfCopy;
use crate::broker::acl::{Acl, Action, Permission, Rule};
use crate::broker::password::PasswordHash;
use crate::conf::mosquitto::Config;
use crate::conf::mosquitto::access::files::acl_text;
use crate::conf::scenario::builder::NewProgram;
use crate::conf::scenario::{Condition, Counts, StepAction};
use crate::files::discover::names::plain_letters;
use crate::mqtt::{ClientId, Direction, Filter, QoS, Topic, TopicSet};
use crate::program::count::{COUNTER, TALLY};

/// The limit of pairs.
const MAX_PROBES: usize = 12;
/// So many rules of an access list are looked at for a topic.
const MAX_RULES: usize = 64;
/// How many numbers each counter publishes.
const NUMBERS: u64 = 5;
/// How long a tally may take until it has subscribed.
const SUBSCRIBE_TIME: Duration = Duration::from_secs(30);
/// It is no secret: only the copies accept it, and they listen only on this machine.
const PASSWORD: &str = "lab";

/// The hash of that password, which is always the same.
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
    /// Each topic is used once at a board.
    topics: BTreeSet<(usize, Topic)>,
    /// The clients that need a login.
    pub logins: Vec<Client>,
    count: usize,
}

pub(super) struct Client {
    pub board: usize,
    pub name: String,
    /// The user whose rules it has; none for those of clients without a name.
    pub like: Option<String>,
    rules: Vec<Rule>,
}

impl<'a> Probes<'a> {
    /// The first `own` of the boards are those of the user.
    pub(crate) fn new(confs: &'a [Config], own: usize) -> Self {
        let mut probes = Self {
            confs,
            programs: BTreeMap::new(),
            waits: Vec::new(),
            publishes: Vec::new(),
            topics: BTreeSet::new(),
            logins: Vec::new(),
            count: 0,
        };
        let by_port: BTreeMap<_, _> = confs
            .iter()
            .enumerate()
            .flat_map(|(at, conf)| conf.listeners.iter().map(move |own| (own.port, at)))
            .collect();
        for (local, bridge) in confs
            .iter()
            .enumerate()
            .flat_map(|(at, conf)| conf.settings.bridges.iter().map(move |bridge| (at, bridge)))
        {
            let Some(&remote) =
                bridge.addresses.iter().find_map(|address| by_port.get(&address.port))
            else {
                continue;
            };
            for (direction, ends) in
                [(Direction::Out, (local, remote)), (Direction::In, (remote, local))]
            {
                for (_, rule) in bridge.rules.subscribing(direction) {
                    probes.add(ends, rule.filter(direction), rule.qos(), |topic| {
                        bridge.rules.rename(direction, topic)
                    });
                }
            }
        }
        for board in 0..own {
            for filter in ["lab/count", "#"].map(|filter| Filter::parse(filter).expect("a filter"))
            {
                if !probes.programs.contains_key(&board) {
                    probes.add((board, board), &filter, QoS::AtLeastOnce, |topic| {
                        Some(topic.clone())
                    });
                }
            }
        }
        probes
    }

    pub(crate) fn steps(&self) -> Vec<StepAction> {
        [&self.waits[..], &self.publishes].concat()
    }

    /// Adds a pair with a topic of the filter, if the access lists let one be published.
    fn add(
        &mut self,
        (from, to): (usize, usize),
        filter: &Filter,
        qos: QoS,
        rename: impl Fn(&Topic) -> Option<Topic>,
    ) {
        if self.count == MAX_PROBES {
            return;
        }
        let names = [(from, "counter"), (to, "tally")].map(|(board, kind)| {
            format!(
                "{}{kind}{}",
                plain_letters(&self.confs[board].settings.limits.client_id_prefix),
                self.count + 1
            )
        });
        let wanted = TopicSet::of(filter);
        let (written, read) = (
            self.named_topics(from, &names[0], &wanted),
            self.named_topics(to, &names[1], &wanted),
        );
        let sets =
            written.iter().flat_map(|one| read.iter().filter_map(|other| one.intersection(other)));
        let pairs = sets.filter_map(|set| {
            let fill = if self.topics.iter().any(|(board, _)| *board == from) {
                format!("x{}", self.count + 1)
            } else {
                "x".to_owned()
            };
            let topic = set.example(&fill, set.depth() + 1).filter(|topic| !topic.is_dollar())?;
            let renamed = rename(&topic)?;
            let is_new = !self.topics.contains(&(from, topic.clone()))
                && !self.topics.contains(&(to, renamed.clone()));
            let counter = self.client(from, &names[0], Action::Write, &topic).filter(|_| is_new)?;
            Some((counter, self.client(to, &names[1], Action::Read, &renamed), topic, renamed))
        });
        // If no user may read what another one writes, the run shows that.
        let alone = pairs.clone().next();
        let Some((counter, tally, topic, renamed)) =
            pairs.clone().find(|(_, tally, ..)| tally.is_some()).or(alone)
        else {
            return;
        };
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

    /// The wanted topics, and those of them that each rule of a board's access list names for a client.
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
            let own = Acl {
                anonymous: Vec::new(),
                users: [(name.to_owned(), rules.to_vec())].into(),
                patterns: acl.patterns.clone(),
            };
            own.allows(action, topic, &ClientId::new(name), Some(name))
        });
        found.map(|(like, rules)| client(like, rules))
    }

    fn add_program(&mut self, client: Client, mut program: NewProgram, topic: Topic, qos: QoS) {
        let (board, settings) = (client.board, &self.confs[client.board].settings);
        let access = &settings.access.common;
        program.topic = Some(topic.to_string());
        program.qos = Some(qos.min(settings.limits.max_qos).level());
        if !access.allow_anonymous || access.acl.is_some() || settings.limits.username_as_client_id
        {
            (program.username, program.password) = (Some(client.name.clone()), Some(PASSWORD));
            self.logins.push(client);
        }
        self.programs.entry(board).or_default().push(program);
        self.topics.insert((board, topic));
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
