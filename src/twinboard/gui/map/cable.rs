//! The card of a cable between two boards, on which the user cuts it, mends it, or lets it hold
//! packets. Two peers share one card for their two bridges.
//!
//! With up to two boards, the card is painted here in full, with the rules of its bridge. With more
//! boards, `wires.rs` and `label.rs` show the same data.

use std::collections::BTreeMap;
use std::time::Duration;

use egui::{Rect, Sense, Vec2, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{self, CableName, NodeName, Target};
use twinboard_execution::trace::{Endpoint, fault_text};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::pending::Pending;
use twinboard_execution::world::snapshot::{
    BridgeState, BridgeView, CableState, CableView, HostView,
};
use twinboard_messaging::mqtt::{BridgeRule, Direction};
use twinboard_messaging::text::counted;

use super::Request;
use super::Selection;
use super::board::Sources;
use super::canvas::{Canvas, take_top};
use super::grid::Link;
use super::label::Label;
use super::link::{self, Condition};
use super::look::{Detail, Look};
use super::rule::{self, RuleRow, ShownRule};
use crate::gui::boards::keys::cut_or_mend;
use crate::gui::parts;
use crate::gui::style::text;
use crate::gui::style::tokens::space;
use crate::gui::texts::event_text::{self, Level};
use crate::gui::texts::names;
use crate::gui::texts::part_text::pending_text;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::cable_buttons;
use crate::gui::widgets::controls::request_form;
use crate::gui::widgets::rule_switch;

/// A bridge with more rules than this shows how many more it has.
const MAX_RULES: usize = 4;
/// The room that the word "Bridge" needs, in font sizes.
const KIND_WIDTH: f32 = 4.0;
/// The room that the state needs in the head of the card, in font sizes.
const STATE_WIDTH: f32 = 12.0;

/// What the map shows of one cable in this frame.
#[derive(Debug)]
pub(super) struct CableCard {
    pub id: CableName,
    /// The cable of the bridge in the other direction, between two peers.
    pub opposite: Option<CableName>,
    pub name: String,
    /// The config file that defines its bridge.
    file: Option<String>,
    pub condition: Condition,
    pub label: Label,
    /// The index of the board that connects.
    pub from: usize,
    /// The index of the other board. `None` if the cable leads out of the system.
    pub to: Option<usize>,
    /// The titles of these two boards.
    ends: [String; 2],
    rules: Vec<BridgeRule>,
    /// Whether the user can change its rules.
    can_edit: bool,
    /// Whether it holds all packets.
    is_held: bool,
    /// Whether an external broker runs its bridge, so that it cannot be cut.
    is_remote: bool,
    /// The cable's state, from the longest wording to the shortest, and how serious it is.
    pub state: (Vec<String>, Level),
    /// How long its bridge still waits before it connects again.
    next_attempt: Option<Duration>,
    held_packets: usize,
    /// How many PUBLISH packets it has dropped. Their messages may have been sent again.
    dropped_packets: u64,
}

/// The cables that leave one of these boards for another one.
pub(super) fn cables(sources: &Sources<'_>, hosts: &[&HostView]) -> Vec<CableCard> {
    let snapshot = sources.cx;
    let nodes = hosts.iter().enumerate().flat_map(|(index, host)| {
        let nodes = host.nodes.iter().map(|node| node.name().as_str());
        nodes.chain([host.name.as_str()]).map(move |id| (id, index))
    });
    let nodes: BTreeMap<_, _> = nodes.collect();
    let host_of = |end: &Endpoint| match end {
        Endpoint::Client(_) | Endpoint::Outside(_) => None,
        _ => nodes.get(end.name()).copied(),
    };
    let mut all: Vec<CableCard> = Vec::new();
    for cable in &snapshot.cables {
        let Some(from) = cable.dialer.as_ref().and_then(host_of) else { continue };
        let to = host_of(&cable.target);
        let bridges = hosts[from].broker().map_or(&[][..], |broker| &broker.bridges);
        let bridge = bridges.iter().find(|bridge| bridge.name.as_str() == cable.name.as_str());
        let leads_to_spare = to.is_none() && cable.target.as_board().is_some();
        let shares_a_card = all.iter().any(|card| card.opposite.as_ref() == Some(&cable.name));
        let is_inside_board = bridge.is_none() && to == Some(from);
        // A spare board is not on the map until it has power.
        if !leads_to_spare && !shares_a_card && !is_inside_board {
            all.push(CableCard::new(sources, hosts, cable, bridge, from, to));
        }
    }
    all
}

fn is_peer(snapshot: &Snapshot, host: &HostView, cable: &CableView) -> bool {
    let mut bridges = parts::broker(&snapshot.system, &host.name)
        .into_iter()
        .flat_map(|broker| &broker.settings.bridges);
    bridges.any(|bridge| bridge.peer && bridge.name == cable.name.as_str())
}

/// The links by which the boards are arranged. A program has a link to each broker that it may
/// connect to, so that no board moves when the program changes its broker.
pub(super) fn possible_links(
    snapshot: &Snapshot,
    hosts: &[&HostView],
    cables: &[CableCard],
) -> Vec<Link> {
    let mut links = Vec::new();
    for cable in cables {
        let count = links.len();
        let node = snapshot.system.find(&NodeName::new(cable.id.as_str()));
        if let Some(system::Role::Program(program)) = node.map(|node| &node.role) {
            links.extend(program.targets().filter_map(|target| {
                let Target::Node(name) = target else { return None };
                let has_target =
                    |host: &&HostView| host.nodes.iter().any(|node| node.name() == name);
                let to = hosts.iter().position(has_target)?;
                Some((cable.from, Some(to)))
            }));
        }
        // Any cable without such targets links its two present ends.
        if links.len() == count {
            links.push((cable.from, cable.to));
        }
    }
    links
}

/// The bridge that leads the other way between two peers, and its cable.
fn opposite_of<'a>(
    snapshot: &'a Snapshot,
    bridge: &BridgeView,
) -> Option<(&'a CableView, &'a BridgeView)> {
    let (_, opposite) = snapshot.bridge(snapshot.system.opposite_bridge(&bridge.name)?)?;
    let cable =
        snapshot.cables.iter().find(|cable| cable.name.as_str() == opposite.name.as_str())?;
    Some((cable, opposite))
}

/// The state of a cable in a few words, and how serious it is.
fn state_words(
    snapshot: &Snapshot,
    cable: &CableView,
    bridge: Option<&BridgeView>,
    condition: Condition,
    is_remote: bool,
) -> (&'static str, Level) {
    match condition {
        _ if is_remote && let Some(bridge) = bridge => {
            parts::remote::bridge_state(snapshot, bridge)
        }
        Condition::Cut if cable.state == CableState::Silent => {
            (link::silent_cut(snapshot, cable, bridge), Level::Bad)
        }
        Condition::Cut => ("Cut", Level::Bad),
        Condition::Down if link::is_of_running_program(snapshot, cable) => {
            ("Has no broker", Level::Bad)
        }
        Condition::Down => ("Down", Level::Bad),
        Condition::Frozen => ("No answer", Level::Warn),
        Condition::NotConnected => ("Not connected", Level::Warn),
        _ if !cable.faults.is_empty() => ("Has a fault", Level::Warn),
        Condition::Idle | Condition::InUse => ("Connected", Level::Good),
    }
}

impl CableCard {
    /// Describes a cable, and the bridge that uses it, if any. `from` and `to` are indexes in
    /// `hosts`.
    fn new(
        sources: &Sources<'_>,
        hosts: &[&HostView],
        cable: &CableView,
        bridge: Option<&BridgeView>,
        from: usize,
        to: Option<usize>,
    ) -> Self {
        let Sources { cx, traffic, abilities, .. } = *sources;
        let opposite = match bridge {
            Some(bridge) if is_peer(cx, hosts[from], cable) => opposite_of(cx, bridge),
            _ => None,
        };
        let condition = Condition::of(sources, cable, bridge);
        let condition = opposite.map_or(condition, |(cable, bridge)| {
            condition.with(Condition::of(sources, cable, Some(bridge)))
        });
        let is_remote = cx.system.is_remote_bridge(cable.name.as_str());
        let (words, level) = state_words(cx, cable, bridge, condition, is_remote);
        let bridges: Vec<_> = bridge.into_iter().chain(opposite.map(|(_, other)| other)).collect();
        let queued =
            pending_text(bridges.iter().map(|bridge| Pending::at_bridge(cx, bridge)).sum());
        let words = text::capitalized(words);
        let mut texts = vec![format!("{words}{queued}"), words];
        if condition.works() && !cable.faults.is_empty() {
            let faults: Vec<_> = cable.faults.iter().map(fault_text::predicate).collect();
            texts.insert(0, text::capitalized(&faults.join("; ")));
        }
        let next_attempt = match bridge.map(|bridge| &bridge.state) {
            Some(BridgeState::Waiting { until, .. })
                if condition == Condition::NotConnected && !is_remote =>
            {
                Some(cx.clock.until(*until))
            }
            _ => None,
        };
        if let Some(left) = next_attempt {
            let time = format!("in {:.0} s", left.as_secs_f32().ceil());
            let long = format!("{}, tries again {time}", texts[0]);
            texts.splice(..1, [long, format!("Tries again {time}"), format!("Retry {time}")]);
        }
        let broker = match bridge {
            Some(_) => cx
                .system
                .find(&NodeName::new(hosts[from].name.as_str()))
                .and_then(system::Node::as_broker),
            None => None,
        };
        let file = broker.map(|broker| broker.conf.file_name());
        let settings = broker.and_then(|broker| {
            broker.settings.bridges.iter().find(|bridge| bridge.name == cable.name.as_str())
        });
        let is_clean = settings.is_some_and(|settings| settings.cleansession && !settings.peer);
        if is_clean && condition == Condition::Cut && queued.is_empty() {
            texts.insert(0, format!("{}, clean session", texts[0]));
        }
        let is_held = cable.is_holding();
        if is_held && condition.works() {
            texts = ["Holds packets", "Holds"].map(str::to_owned).to_vec();
        }
        let ends = [&*hosts[from].title, to.map_or("the remote broker", |to| &hosts[to].title)];
        let name = match &cable.dialer {
            // The ids of a balancer's cables are generated, so their ends name them.
            Some(balancer @ Endpoint::Balancer(_)) => {
                let ends = [balancer, &cable.target].map(|end| names::endpoint(&cx.system, end));
                ends.join(" to ")
            }
            _ if opposite.is_some() => ends.join(" and "),
            _ => cx.name_of(cable.name.as_str()).to_owned(),
        };
        // The rules between peers are generated, so the card does not show them.
        let settings = if opposite.is_some() { None } else { settings };
        let rules = settings.map_or_default(|settings| settings.rules.to_vec());
        let opposite_cable = opposite.map(|(cable, _)| cable);
        let cables = || [cable].into_iter().chain(opposite_cable);
        Self {
            id: cable.name.clone(),
            opposite: opposite_cable.map(|cable| cable.name.clone()),
            name,
            file: file.filter(|file| !file.is_empty() && settings.is_some()).map(str::to_owned),
            condition,
            label: link::label(sources, cable, condition, &bridges, &rules),
            from,
            to,
            ends: ends.map(str::to_owned),
            rules,
            can_edit: abilities.can_edit
                && !is_remote
                && settings.is_some_and(|settings| !settings.peer),
            is_held,
            is_remote,
            state: (texts, level),
            next_attempt,
            held_packets: cables().map(|cable| cable.held.len()).sum(),
            dropped_packets: cables().map(|cable| traffic.lost(&cable.name)).sum(),
        }
    }

    /// Whether its rules bring messages to the board that connects, and to the other one.
    pub(super) fn arrows(&self) -> [bool; 2] {
        [Direction::Out, Direction::In]
            .map(|away| self.rules.iter().any(|rule| rule.direction() != away))
    }

    pub(super) fn height(&self, look: Look, width: f32) -> f32 {
        let look = look.of_cable();
        if look.is_upright() {
            let rules = text::times(self.rules.len().min(MAX_RULES)) * rule::narrow_height(look);
            return Self::head_height(look) + look.sizes.line() + rules + space::XS;
        }
        if self.is_one_line(look) {
            return Self::head_height(look);
        }
        let rules =
            text::times(self.rules.len().min(MAX_RULES)) * self.rule_row(look, width).height();
        Self::head_height(look) + look.sizes.line() + rules + self.foot_height(look) + space::S
    }

    /// The width that its longest rule needs.
    pub(super) fn width(&self, look: Look) -> f32 {
        let letters =
            self.rules.iter().map(|rule| rule.to_string().chars().count()).max().unwrap_or(0);
        look.sizes.code_width(letters)
            + if self.can_edit { rule_switch::width(look.sizes) / 2.0 } else { 0.0 }
            + 2.0 * look.padding()
    }

    fn rule_row(&self, look: Look, width: f32) -> RuleRow {
        RuleRow::new(
            look,
            width - 2.0 * look.padding(),
            if self.can_edit { &self.rules } else { &[] },
        )
    }

    /// The height of the last line, which leads to the rules and settings that are not shown.
    fn foot_height(&self, look: Look) -> f32 {
        if self.can_edit
            && look.detail >= Detail::Brief
            && !look.is_upright()
            && !self.rules.is_empty()
        {
            look.sizes.target
        } else if self.rules.len() > MAX_RULES {
            look.sizes.line()
        } else {
            0.0
        }
    }

    /// On a crowded map, a cable without rules has its name in its head.
    fn is_one_line(&self, look: Look) -> bool {
        self.rules.is_empty() && look.detail <= Detail::Compact
    }

    fn head_height(look: Look) -> f32 {
        if look.is_upright() {
            // The title, the state and each button have a line of their own.
            return look.head() + look.sizes.line() + 2.0 * (look.sizes.control + 2.0);
        }
        if look.is_diagram() {
            // The buttons are below the title.
            return look.head() + look.sizes.control + 2.0;
        }
        look.sizes.control + if look.sizes.is_touch() { 0.0 } else { space::M }
    }

    /// Shows the card in `rect`. `direction` leads from the board that connects to the other one; without one, the card
    /// does not tell where messages go.
    pub(super) fn show(&self, canvas: &mut Canvas<'_>, rect: Rect, direction: Option<Vec2>) {
        let palette = canvas.palette;
        let look = canvas.look.of_cable();
        let part = Selection::Cable(self.id.clone());
        if !rect.is_positive() {
            return;
        }
        let response = canvas.select(&part, rect, Sense::click(), &self.name, &self.state.0[0]);
        if look.detail == Detail::Tile {
            let colour = event_text::state_colour(palette, self.state.1);
            canvas.card(&part, rect, palette.card, response.hovered());
            let icon = if self.condition == Condition::Cut { Icon::Unplug } else { Icon::Cable };
            text::icon(canvas.ui.painter(), rect.center(), icon, look.sizes.icon_font(), colour);
            response.on_hover_text(format!("{}: {}", self.name, self.state.0[0]));
            return;
        }
        canvas.card(&part, rect, palette.card, response.hovered());
        let mut room = rect.shrink2(vec2(look.padding(), 0.0));
        let mut head = take_top(&mut room, Self::head_height(look));
        let mut second_line = take_top(&mut room, look.sizes.line());
        if look.is_upright() {
            self.show_kind(canvas, take_top(&mut head, look.head()));
            self.show_state(canvas, take_top(&mut head, look.sizes.line()));
            if !self.is_remote {
                self.show_buttons(canvas, head);
            }
        } else if look.is_diagram() {
            let title = take_top(&mut head, look.head());
            self.show_state(canvas, self.show_kind(canvas, title));
            if !self.is_remote {
                self.show_buttons(canvas, head.with_max_y(head.top() + look.sizes.control));
            }
        } else {
            if !self.is_remote {
                head = self.show_buttons(canvas, head);
            }
            if self.is_one_line(look) {
                return self.show_kind_and_state(canvas, head);
            }
            if self.offers_slow_motion(canvas) && head.width() <= look.sizes.text * STATE_WIDTH {
                self.show_kind(canvas, head);
                second_line = self.show_state(canvas, second_line);
            } else {
                self.show_kind_and_state(canvas, head);
            }
        }
        self.show_name(canvas, second_line);
        let row = self.rule_row(look, rect.width());
        let ends = self.ends.each_ref().map(String::as_str);
        for (index, rule) in self.rules.iter().enumerate().take(MAX_RULES) {
            let id = canvas.id(&part).with(index);
            let shown = ShownRule { rule, ends, direction, works: self.condition.works() };
            if look.is_upright() {
                shown.show_narrow(canvas, id, take_top(&mut room, rule::narrow_height(look)));
            } else if let Some(switch) =
                row.show(canvas, id, &shown, take_top(&mut room, row.height()))
            {
                canvas.request = Some(Request::Switch(self.id.clone(), index, switch));
            }
        }
        self.show_foot(canvas, take_top(&mut room, self.foot_height(look)));
    }

    fn show_foot(&self, canvas: &mut Canvas<'_>, room: Rect) {
        let more = self.rules.len().saturating_sub(MAX_RULES);
        let more = (more > 0).then(|| counted(more, "more rule"));
        if room.height() < canvas.look.sizes.target {
            return canvas.remark(room, more.as_slice(), canvas.palette.weak);
        }
        let part = Selection::Cable(self.id.clone());
        let texts = match more {
            Some(more) => [more.clone(), more],
            None => ["Prefixes, session and rules…", "More…"].map(str::to_owned),
        };
        let buttons = texts.map(|text| {
            Button::quiet(text).icon(Icon::Settings2).sized(canvas.look.button_sizes())
        });
        let [long, short] =
            buttons.map(|button| button.named(format!("Settings of {}", self.name)));
        let button = if long.size(canvas.ui).x <= room.width() { long } else { short };
        let place = Rect::from_min_size(
            room.min - vec2(space::S, 0.0),
            vec2(button.size(canvas.ui).x, room.height()),
        );
        if button.show_at(canvas.ui, canvas.id(&part).with("settings"), place).clicked() {
            canvas.clicked = Some(part);
            request_form(canvas.ui);
        }
    }

    fn kind(&self) -> &'static str {
        if self.file.is_some() { "Bridge" } else { "Link" }
    }

    fn show_kind_and_state(&self, canvas: &Canvas<'_>, mut room: Rect) {
        let sizes = canvas.look.sizes;
        let is_good = self.state.1 == Level::Good;
        if self.is_one_line(canvas.look) && is_good {
            canvas.dot(room.left_center() + vec2(space::XS, 0.0), Level::Good);
            let room = room.with_min_x(room.left() + space::L);
            canvas.text(room, &[&self.name, self.kind()], sizes.font(), canvas.palette.text);
            return;
        }
        // The kind is shown only if it leaves room for the state, which is longer after a failure.
        let needed = if is_good { STATE_WIDTH } else { KIND_WIDTH + STATE_WIDTH };
        if room.width() > sizes.text * needed {
            room = self.show_kind(canvas, room);
        }
        self.show_state(canvas, room);
    }

    /// Returns the room that is left.
    fn show_kind(&self, canvas: &Canvas<'_>, room: Rect) -> Rect {
        canvas.text(room, &[self.kind()], canvas.look.sizes.bold_font(), canvas.palette.text)
    }

    /// Returns the room that is left.
    fn show_state(&self, canvas: &Canvas<'_>, room: Rect) -> Rect {
        let (texts, level) = &self.state;
        let slow = ["Slow motion", "Slow"].map(str::to_owned);
        let texts = if self.condition.works() && self.is_held && canvas.slow.contains(&self.id) {
            &slow[..]
        } else {
            texts
        };
        if let Some(left) = self.next_attempt {
            canvas.cx.clock.count_down(canvas.ui.ctx(), left);
        }
        canvas.dot(room.left_center() + vec2(space::XS, 0.0), *level);
        let colour = event_text::state_colour(canvas.palette, *level);
        let room = room.with_min_x(room.left() + space::M + 2.0);
        let sizes = canvas.look.sizes;
        let font = if canvas.look.is_upright() { sizes.small_font() } else { sizes.font() };
        canvas.text(room, texts, font, colour)
    }

    fn offers_slow_motion(&self, canvas: &Canvas<'_>) -> bool {
        canvas.has_buttons && !self.is_remote && !self.rules.is_empty()
    }

    /// Shows the buttons at the right edge of `room`, or in the diagram at its left edge, and in the upright one below each other.
    /// Returns the room at their left.
    fn show_buttons(&self, canvas: &mut Canvas<'_>, room: Rect) -> Rect {
        let Canvas { ui, look, .. } = *canvas;
        let cut = cable_buttons::cut(ui, &self.name, self.condition == Condition::Cut, look.sizes);
        let for_kind = if look.is_diagram() { 0.0 } else { look.sizes.text * KIND_WIDTH };
        let mut buttons = Vec::new();
        if self.offers_slow_motion(canvas) {
            let beside =
                if look.is_upright() { 0.0 } else { cut.size(ui).x + space::XS + for_kind };
            let width = room.width() - beside;
            buttons.push(cable_buttons::slow_motion(
                ui,
                &self.name,
                self.is_held,
                look.sizes,
                width,
            ));
        }
        buttons.push(cut);
        let width = button::row_width(ui, &buttons);
        let row = if look.is_diagram() { room.with_max_x(room.left() + width) } else { room };
        let id = canvas.id(&Selection::Cable(self.id.clone())).with("buttons");
        let mut responses = if look.is_upright() {
            let mut rest = room;
            let column = buttons.into_iter().enumerate().map(|(index, button)| {
                let line = take_top(&mut rest, look.sizes.control + 2.0);
                button.show_at(ui, id.with(index), line.shrink2(vec2(0.0, 1.0)))
            });
            column.collect()
        } else {
            button::row_at_right(ui, id, row, buttons)
        };
        if responses.pop().is_some_and(|cut| cable_buttons::is_single_click(&cut)) {
            cut_or_mend(canvas.cx, &self.id, canvas.outbox);
        }
        if responses.pop().is_some_and(|slow| slow.clicked()) {
            canvas.request = Some(Request::SlowMotion(self.id.clone(), !self.is_held));
        }
        room.with_max_x(row.right() - width - space::XS)
    }

    /// Its name, and beside it the packets that it holds or has dropped, or else the file of its bridge.
    fn show_name(&self, canvas: &Canvas<'_>, room: Rect) {
        let palette = canvas.palette;
        let held = if canvas.slow.contains(&self.id) { 0 } else { self.held_packets };
        let counts =
            [(u64::try_from(held).unwrap_or(u64::MAX), "held"), (self.dropped_packets, "dropped")];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let counts: Vec<_> =
            counts.map(|(count, what)| format!("{} {what}", counted(count, "packet"))).collect();
        if counts.is_empty() {
            let long = self.file.iter().flat_map(|file| {
                [
                    format!("{}, defined in {}'s {file}", self.name, self.ends[0]),
                    format!("Defined in {}'s {file}", self.ends[0]),
                    format!("In {file}"),
                ]
            });
            let texts: Vec<_> = long.chain([self.name.clone()]).collect();
            canvas.remark(room, &texts, palette.weak);
        } else {
            let counts = counts.join(", ");
            let texts = [format!("{}: {counts}", self.name), counts];
            canvas.remark(room, &texts, palette.warn);
        }
    }
}
