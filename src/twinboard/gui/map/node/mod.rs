//! Reads from a snapshot what the card of a node says. `paint.rs` decides how much of that has
//! room, and `in_diagram.rs` does so for the diagram.

mod in_diagram;
mod paint;
mod retained;
mod settings;
mod switches;
mod tiles;
mod upright;

use std::time::Duration;

use lucide_icons::Icon;
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::{Action, CableName, NodeName};
use twinboard_execution::verdict::account::{Account, Outcome};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::pending::Pending;
use twinboard_execution::world::request::LiveRequest;
use twinboard_execution::world::snapshot::{
    BrokerCounts, BrokerView, HostView, NodeView, ProgramView, RunState,
};
use twinboard_messaging::mqtt::Filter;
use twinboard_messaging::program::fence::{is_fence, is_internal};
use twinboard_messaging::program::state::{DOUBLED, MISSING, RECEIVED, Shown};
use twinboard_messaging::program::{self, SensorState};
use twinboard_messaging::text::{capitalized, counted, joined, shortened, visible};

#[cfg(test)]
pub(crate) use self::retained::RetainedStates;
pub(crate) use self::retained::RetainedTopic;
use super::Selection;
use super::board::Sources;
use super::diagram::Wire;
use super::line::{self, Line};
use super::traffic::Received;
use crate::gui::boards::sensor::has_newer_event;
use crate::gui::context::truth::Accuracy;
use crate::gui::parts::queue::Queue;
use crate::gui::parts::{self, balancer, cluster, http, remote, standby};
use crate::gui::style::tokens::Sizes;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::{clients, names};
use crate::gui::widgets::controls;

/// A broker with more retained messages than this shows only their number.
const MAX_RETAINED: usize = 4;

/// What the map shows of one node in this frame.
#[derive(Debug)]
pub(super) struct NodeCard {
    pub id: NodeName,
    pub part: Selection,
    pub icon: Icon,
    /// Its title on the card, and its name everywhere else. They differ for a broker, whose board is around it.
    title: String,
    pub name: String,
    /// Beside the title, while all is well: the longest of these that fits.
    pub remarks: Vec<String>,
    /// What a subscriber is there for, in ever fewer words. It is shown if its session is not.
    purpose: Vec<String>,
    /// What a tally has last got, if it has got no numbers. A crowded map shows it in place of its counts.
    last_text: Vec<String>,
    pub state: (String, Level),
    /// Whether the node works. Otherwise its card is grey.
    pub runs: bool,
    /// What the card's button does. `None` if it has no button.
    pub action: Option<CardAction>,
    /// Whether it has a second button, *Stop*, while it runs.
    pub(super) can_stop: bool,
    /// Whether it has switches that the user may change.
    pub(super) has_switches: bool,
    /// How many messages are queued for a program that is not running.
    pub queued: usize,
    /// How many messages a subscriber has not got exactly once, and how: `(2, "missed")`.
    pub exceptions: Vec<(u64, &'static str)>,
    /// What a broker retains and has queued.
    pub holdings: Option<Holdings>,
    /// For the diagram: what a broker retains on each topic with states.
    pub retained: Vec<RetainedTopic>,
    /// For the upright diagram, which has no switches: those that are off, if any are.
    off_switches: Option<Line>,
    /// For the diagram: a program's connection.
    pub wire: Wire,
    /// Whether a broker cannot save. Its state then takes the place of the remarks.
    has_disk_trouble: bool,
    /// What a program shows of sensors, its own first.
    pub sensors: Vec<ShownSensor>,
    /// Whether a crowded map may reduce them to a remark.
    folds_sensors: bool,
    /// The lines below them.
    pub lines: Vec<Line>,
}

/// The state of a sensor as one program has it, and how far that can be trusted.
#[derive(Debug)]
pub(super) struct ShownSensor {
    pub state: SensorState,
    /// Since when it may be out of date.
    old_since: Option<Duration>,
    pub accuracy: Accuracy,
    /// See [`SensorFace::has_newer_event`](crate::gui::boards::sensor::SensorFace::has_newer_event).
    has_newer_event: bool,
}

/// What the button of a card does.
#[derive(Debug)]
pub(super) enum CardAction {
    Node(Action),
    /// Lets a counter go on that has finished.
    KeepCounting,
    /// Cuts or mends the cable of a client from outside.
    Client(LiveRequest),
}

/// The retained and the queued messages of a broker.
#[derive(Debug)]
pub(super) struct Holdings {
    /// The first topics with a retained message, and the number of all.
    topics: Vec<String>,
    pub retained: usize,
    pub pending: Pending,
    /// What the card says in place of these if the broker has ended, in ever fewer words. Its disk is not read.
    pub after_end: Option<Vec<String>>,
}

impl NodeCard {
    pub(super) fn new(sources: &Sources<'_>, host: &HostView, node: &NodeView) -> Self {
        let id = node.name().clone();
        let mut card = Self::plain(Selection::Node(id.clone()), &id, names::in_words(id.as_str()));
        match node {
            NodeView::Broker(broker) => card.describe_broker(sources, host, broker),
            NodeView::Program(program) => card.describe_program(sources, host, program),
            NodeView::Balancer(balancer) => {
                let clients = balancer.targets.iter().map(|target| target.clients).sum::<usize>();
                let port = format!("port {}", balancer.port);
                card.icon = Icon::Split;
                card.state.0 = format!("{} forwarded", counted(clients, "connection"));
                card.remarks = vec![port];
                let places = balancer::summary(&balancer::brokers(sources.cx, balancer));
                card.lines.push(Line::State(places, Level::Normal));
            }
        }
        if let Some((words, level)) = controls::run_state(host.power, node.run()) {
            card.state = (words.to_owned(), level);
            card.runs = false;
        }
        card.has_switches = sources.abilities.can_edit
            && !sources.are_tiles
            && sources.cx.system.find(&id).is_some_and(|node| !NodeSwitch::all_of(node).is_empty());
        if sources.abilities.sees_settings {
            card.add_settings(&sources.cx.system);
        } else if sources.is_dual_board {
            card.off_switches = sources.cx.system.find(&id).and_then(settings::off_switches);
        }
        let is_remote =
            matches!(node, NodeView::Broker(broker) if remote::is_remote(sources.cx, broker));
        if host.power && !is_remote {
            card.action = Some(CardAction::Node(match sources.cx.own_run(node) {
                RunState::Running => Action::Restart,
                RunState::Frozen => Action::Thaw,
                _ => Action::Start,
            }));
        }
        if let Some(successor) = sources.cx.successor(&id) {
            card.describe_successor(sources.cx, host, &successor.client);
        } else if host.power && sources.cx.is_successor_offline(&id) {
            card.state = ("Client offline".to_owned(), Level::Warn);
        }
        if card.state.1 == Level::Good
            && matches!(node, NodeView::Program(program) if program.state.is_at_limit())
        {
            card.state = ("Finished".to_owned(), Level::Normal);
            card.action = Some(CardAction::KeepCounting);
        }
        card
    }

    /// The card of a board's HTTP listener, if it has one.
    pub(super) fn of_http(snapshot: &Snapshot, host: &HostView) -> Option<Self> {
        let listener = http::Listener::of(snapshot, &host.name)?;
        let broker = host.broker()?;
        let id = NodeName::new(&format!("{}/http", host.name));
        let mut card = Self::plain(
            Selection::Http(host.name.clone()),
            &id,
            format!("{}'s HTTP port", host.title),
        );
        card.icon = Icon::Globe;
        card.title = String::from("HTTP");
        let port = format!("port {}", listener.port);
        if listener.needs_login {
            card.remarks.push(format!("{port}, with login"));
        }
        card.remarks.push(port);
        card.lines.push(match http::requests(snapshot, &host.name).next() {
            Some(last) => {
                let (words, level) = http::status(last.status);
                let code = last.status.map(|code| code.to_string());
                let line = shortened(&http::line(last), 20);
                Line::Badges(line, vec![([words.clone(), code.unwrap_or(words)], level)])
            }
            None => Line::Badges("No request yet".to_owned(), Vec::new()),
        });
        if !broker.run.is_alive() {
            card.state = ("Closed".to_owned(), Level::Normal);
            card.runs = false;
        } else if broker.run == RunState::Frozen {
            card.state = ("Frozen".to_owned(), Level::Warn);
        }
        Some(card)
    }

    /// A card with only a name and the state "Running", for the caller to fill in.
    pub(super) fn plain(part: Selection, id: &NodeName, name: String) -> Self {
        Self {
            id: id.clone(),
            part,
            icon: Icon::Cpu,
            title: name.clone(),
            name,
            remarks: Vec::new(),
            purpose: Vec::new(),
            last_text: Vec::new(),
            state: ("Running".to_owned(), Level::Good),
            runs: true,
            action: None,
            can_stop: false,
            has_switches: false,
            queued: 0,
            exceptions: Vec::new(),
            holdings: None,
            retained: Vec::new(),
            off_switches: None,
            wire: Wire::default(),
            has_disk_trouble: false,
            sensors: Vec::new(),
            folds_sensors: false,
            lines: Vec::new(),
        }
    }

    fn describe_broker(&mut self, sources: &Sources<'_>, host: &HostView, broker: &BrokerView) {
        self.icon = Icon::Database;
        self.title = String::from("Broker");
        self.name = format!("{}'s broker", host.title);
        self.remarks = vec![format!("port {}", broker.port)];
        if !broker.is_native() {
            let name = broker.engine.split(' ').next().unwrap_or_default();
            self.remarks.insert(0, format!("{name}, port {}", broker.port));
        }
        let snapshot = sources.cx;
        let configured = parts::broker(&snapshot.system, &host.name);
        let text_listener = configured.and_then(|it| it.text_listeners.first());
        if let Some(port) = text_listener.and_then(|at| http::port(snapshot, &host.name, *at))
            && port != broker.port
        {
            self.remarks.insert(0, format!("{}, text {port}", self.remarks[0]));
        }
        // In simulated time, no port is open.
        if snapshot.run_status.is_some() {
            self.remarks = vec![format!("simulated, {}", self.remarks[0]), "simulated".to_owned()];
        }
        if let Some(address) = snapshot.system.remote_address(host.name.as_str()) {
            self.remarks = vec![visible(address), "external".to_owned()];
        }
        if let Some((words, level)) = remote::unreached(snapshot, broker) {
            self.state = (words.to_owned(), level);
        }
        if let Some((texts, level)) = standby::role(snapshot, host) {
            self.state = (texts[0].clone(), level);
            self.lines.push(Line::State(texts, level));
        }
        if let Some(work) = configured.and_then(|it| it.settings.work) {
            self.lines.push(Line::State(standby::backlog(snapshot, host, work), Level::Normal));
        }
        if let Some(trouble) = host.disk_trouble() {
            self.state = (capitalized(trouble), Level::Bad);
            self.has_disk_trouble = true;
        }
        if !sources.are_tiles
            && broker.reports_status
            && cluster::is_node(&snapshot.system, &host.name)
        {
            self.lines.push(members_line(snapshot, host));
        }
        if broker.reports_status {
            self.holdings = Some(Holdings::of(broker));
        }
        if sources.is_dual_board {
            self.retained = RetainedTopic::all_of(sources, host, broker);
        }
    }

    fn describe_program(&mut self, sources: &Sources<'_>, host: &HostView, program: &ProgramView) {
        let state = &program.state;
        let facts = &program.setup.facts;
        self.name = names::fill_in(&facts.window.heading, &host.title, program.name.as_str());
        self.title.clone_from(&self.name);
        let sensors = state.own_sensors.iter().chain(&state.remote_sensors).map(|sensor| {
            let shown =
                sources.traffic.earlier_state(&program.name, &sensor.name).unwrap_or(sensor);
            let old_since =
                if sources.are_tiles { None } else { sources.cx.old_since(program, sensor) };
            let accuracy =
                sources.accuracies.map_or_default(|all| all.get(&program.name, &sensor.name));
            ShownSensor {
                state: shown.clone(),
                old_since,
                accuracy,
                has_newer_event: has_newer_event(state, shown),
            }
        });
        self.sensors = sensors.collect();
        self.folds_sensors = sources.folds_sensors;
        self.can_stop = true;
        if !program.run.is_alive()
            && let Some(Queue::Messages(count)) = Queue::of(sources.cx, program)
        {
            self.queued = count;
        }
        if state.own_sensors.is_empty() && facts.publishes.is_empty() {
            self.icon = Icon::Monitor;
        }
        // The cable of a program has its id.
        self.state = if sources.cut.contains(program.name.as_str()) {
            ("Cable cut".to_owned(), Level::Bad)
        } else {
            let (words, level) = parts::connection(&sources.cx.system, program);
            (words.to_owned(), level)
        };
        if sources.is_dual_board {
            self.wire = Wire::of(program, sources.cut.contains(program.name.as_str()));
        }
        let own = |account: &Account| account.of(|subscriber| subscriber.is_program(&program.name));
        self.exceptions = own(sources.account).warnings().each_count(&Outcome::WARNINGS);
        if let count @ 1.. = sources.cx.unprocessed(&program.name) {
            self.exceptions.push((count, "never processed"));
        }
        if let Some((texts, level)) =
            numbers_texts(sources.cx, program, &own(&sources.cx.lab.account))
        {
            if sources.abilities.can_publish && program.setup.can("publish") {
                self.lines.push(Line::Publisher(texts, level));
            } else {
                self.lines.push(Line::Numbers(texts, level));
            }
        }
        let system = &sources.cx.system;
        let received = sources.traffic.received(&CableName::new(program.name.as_str()));
        if !sources.are_tiles && parts::can_move(system, &program.name) {
            let place = parts::place_of(sources.cx, program);
            self.remarks = match place {
                Some(board) => vec![format!("at {}", names::board(system, board.as_str()))],
                None => Vec::new(),
            };
            // The strip would say nothing of a last message that has no number.
            if state.is_tally() && received.is_none_or(Received::has_number) {
                self.lines.push(Line::Strip(line::strip(sources.cx, &program.name)));
            }
        }
        if self
            .sensors
            .iter()
            .all(|sensor| sensor.state.origin.is_none() && sensor.state.of.is_some())
            && let Some(topic) = self.sensors.first().and_then(|sensor| sensor.state.topic.as_ref())
        {
            let topic = visible(topic);
            self.remarks.splice(
                ..0,
                [format!("waits for states on {topic}"), format!("waits for {topic}")],
            );
        }
        let is_own_topic = |filter: &Filter| {
            facts.publishes.iter().any(|(topic, _)| Filter::from(topic) == *filter)
        };
        // A subscriber shows its last message, unless sensors or a strip of numbers show what has
        // arrived. The last number could be ahead of a count that follows the work on it.
        let has_strip = self.lines.iter().any(|line| matches!(line, Line::Strip(_)));
        if self.sensors.is_empty()
            && !has_strip
            && facts.subscribes.iter().any(|(filter, _)| !is_own_topic(filter))
        {
            if let Some(received) = received.filter(|_| state.shown.number(RECEIVED) == Some(0))
                && state.ignored_count > 0
                && self.exceptions.is_empty()
            {
                let text = received.payload_text();
                self.last_text = vec![format!("{} received: {text}", state.ignored_count), text];
            }
            self.lines.push(Line::Received(received.cloned()));
            self.purpose = purpose_texts(program);
        }
        self.lines.push(Line::Session(session_texts(sources.cx, program)));
        if !program.setup.is_built_in() {
            self.describe_own(sources.cx, program);
        }
    }
}

/// Whether the card of a program has *Stop*. On a touch screen, it has only *Restart*.
pub(super) fn has_stop_button(sizes: Sizes) -> bool {
    !sizes.is_touch()
}

/// The line with a badge for each other node that a node of a cluster knows.
fn members_line(snapshot: &Snapshot, host: &HostView) -> Line {
    let badges = cluster::members(snapshot, host).into_iter().map(|member| {
        let (state, level) = member.state();
        let short = member.title.rsplit(' ').next().unwrap_or_default();
        let text = |name: &str| {
            if member.is_up { name.to_owned() } else { format!("{name} {state}") }
        };
        ([text(&member.title), text(short)], level)
    });
    let badges: Vec<_> = badges.collect();
    let lead = if badges.is_empty() { "Knows no other node" } else { "Knows" };
    Line::Badges(lead.to_owned(), badges)
}

/// "subscribes to a, b", in ever fewer words.
fn purpose_texts(program: &ProgramView) -> Vec<String> {
    let filters = program.setup.facts.subscribes.iter().map(|(filter, _)| filter.as_str());
    let filters: Vec<_> = filters.filter(|filter| !is_fence(filter)).map(visible).collect();
    let Some((first, others)) = filters.split_first() else { return Vec::new() };
    let mut texts = vec![format!("subscribes to {}", filters.join(", "))];
    if !others.is_empty() {
        texts.push(format!("subscribes to {first}, …"));
    }
    texts.push("subscriber".to_owned());
    texts
}

/// What a program has counted, in ever fewer words, if it counts anything.
fn numbers_texts(
    snapshot: &Snapshot,
    program: &ProgramView,
    account: &Account,
) -> Option<(Vec<String>, Level)> {
    let state = &program.state;
    // A tally knows only of gaps between the numbers since its start. The account knows more.
    let is_in_account = |key: &str| match key {
        MISSING => account.count(Outcome::Missed) > 0,
        DOUBLED => account.count(Outcome::Duplicated) > 0,
        _ => false,
    };
    let mut counts = Vec::new();
    for (count, captioned) in state.shown.counts.iter().zip(state.captioned_counts()) {
        if !is_in_account(count.name) {
            counts.push(captioned);
        }
    }
    let (mut parts, level) = Shown { counts, ..Shown::default() }.summary_parts()?;
    let level = if level == program::Level::Bad { Level::Bad } else { Level::Normal };
    // A tally counts only numbers, and only since its start.
    match (state.ignored_count, state.shown.number(RECEIVED)) {
        (0, _) => {}
        (others, Some(received)) if state.is_tally() => {
            parts[0] = format!("{} received, {}", received + others, parts[0]);
        }
        (others, _) => parts.push(format!("{others} ignored")),
    }
    let numbers = parts.join(" · ");
    let mut texts = Vec::new();
    let was_restarted = line::last_start(snapshot, &program.name).is_some();
    if was_restarted && state.shown.number(RECEIVED).is_some() {
        texts.push(format!("{numbers} since its restart"));
        texts.push(format!("{numbers}, restarted"));
    }
    // What is wrong comes last, and is the last to be left out.
    texts.extend((0..parts.len()).map(|first| parts[first..].join(" · ")));
    Some((texts, level))
}

/// The session and the subscriptions of a program, in ever fewer words.
fn session_texts(snapshot: &Snapshot, program: &ProgramView) -> Vec<String> {
    if parts::is_http_client(&snapshot.system, &program.name) {
        return [http::CLIENT, "HTTP client"].map(str::to_owned).to_vec();
    }
    let facts = &program.setup.facts;
    let filters = facts.subscribes.iter().map(|(filter, _)| filter);
    let mut session = clients::session_texts(!facts.session.clean_session, filters.clone());
    // The subscriptions of a clean session end with its connection.
    if facts.session.clean_session && !program.is_online() && !facts.subscribes.is_empty() {
        session[0] =
            format!("Clean session, will subscribe to {}", joined(filters.map(visible), "and"));
    }
    if !shares_client_id(snapshot, program) {
        return session;
    }
    let id = format!("Client id \"{}\"", visible(&facts.session.client_id));
    session.iter().map(|text| format!("{id}. {text}")).chain([id.clone()]).collect()
}

/// Whether another program uses the same client id at the same broker.
fn shares_client_id(snapshot: &Snapshot, program: &ProgramView) -> bool {
    let id = &program.setup.facts.session.client_id;
    let has_same_id = |other: &ProgramView| {
        other.setup.facts.session.client_id == *id
            && other.name != program.name
            && snapshot.broker_of(other) == snapshot.broker_of(program)
    };
    !id.as_str().is_empty() && snapshot.programs().any(|(_, other)| has_same_id(other))
}

/// What the card of a broker that has ended says about its messages, in ever fewer words.
fn texts_after_end(broker: &BrokerView) -> Vec<String> {
    let BrokerCounts { retained, queued, .. } = broker.counts;
    if !broker.persistent {
        vec!["No persistence, so nothing is stored".to_owned(), "Nothing stored".to_owned()]
    } else if retained + queued > 0 {
        vec![format!("Last seen: {retained} retained, {queued} queued")]
    } else {
        Vec::new()
    }
}

impl Holdings {
    fn of(broker: &BrokerView) -> Self {
        let topics = broker.retained.iter().map(|message| &message.topic);
        let topics = topics.filter(|topic| !is_internal(topic));
        Self {
            topics: topics.take(MAX_RETAINED).map(ToString::to_string).collect(),
            retained: broker.counts.retained,
            pending: Pending::of_broker(broker),
            after_end: if broker.run.is_alive() { None } else { Some(texts_after_end(broker)) },
        }
    }
}
