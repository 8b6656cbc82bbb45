//! The Lab's body while *A+* and slow motion are both on. The diagram gets nearly all of it, and the
//! map shrinks to a strip with what a teacher clicks: the sensors, and the switches of the bridge.
//!
//! ```text
//! | Board 1: 1 2 3 |---| Slow motion, QoS |---| Board 2: 1 2 3 4 5 6 |
//! |                          the diagram                             |
//! ```

use egui::{Align2, Context, Rect, ScrollArea, Ui, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{CableName, Command, HostName};
use twinboard_execution::trace::Endpoint;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableState, CableView, HostView, ProgramView};
use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS};
use twinboard_messaging::program::SensorState;

use crate::gui::boards::keys::cut_or_mend;
use crate::gui::boards::sensor::SensorFace;
use crate::gui::lab::{FrameContext, Lab};
use crate::gui::map::Request;
use crate::gui::style::tokens::{Sizes, radius, space};
use crate::gui::style::{text, theme};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;
use crate::gui::widgets::rule_switch::Switch;

/// The width of the bridge's box, and the greatest width of a sensor; in points.
const BRIDGE_WIDTH: f32 = 172.0;
const MAX_TILE_WIDTH: f32 = 120.0;

/// What the user can click or watch on a board.
#[derive(Clone, Copy)]
enum Tile<'a> {
    Sensor(&'a ProgramView, &'a SensorState),
    Publisher(&'a ProgramView),
}

impl Tile<'_> {
    fn least_width(self, sizes: Sizes) -> f32 {
        match self {
            Self::Sensor(_, sensor) => SensorFace::width(sensor, sizes, 2),
            Self::Publisher(_) => sizes.text * 6.0,
        }
    }
}

/// The sensors and the publishers of a board. Of a sensor that several programs show, it has one tile.
fn tiles<'a>(snapshot: &'a Snapshot, board: &HostName) -> Vec<Tile<'a>> {
    let programs = || snapshot.programs().filter(|(host, _)| host.name == *board).map(|(_, it)| it);
    let own = programs().flat_map(|it| it.state.own_sensors.iter().map(move |state| (it, state)));
    let mut sensors: Vec<_> = own.collect();
    let mut received = Vec::new();
    for program in programs() {
        for state in &program.state.remote_sensors {
            let is_other = |(_, known): &(_, &SensorState)| known.name != state.name;
            if sensors.iter().chain(&received).all(is_other) {
                received.push((program, state));
            }
        }
    }
    received.append(&mut sensors);
    let publishers = programs().filter(|program| program.setup.can("publish"));
    let sensors = received.into_iter().map(|(program, state)| Tile::Sensor(program, state));
    sensors.chain(publishers.map(Tile::Publisher)).collect()
}

impl Lab {
    /// Whether the diagram of slow motion is to be the largest thing on the screen.
    pub(crate) fn wants_screen(&self, ctx: &Context, snapshot: &Snapshot) -> bool {
        theme::is_enlarged(ctx)
            && !self.is_teaching()
            && snapshot.cables.iter().any(CableView::is_in_slow_motion)
    }

    pub(in crate::gui::lab) fn show_projected(
        &mut self,
        ui: &mut Ui,
        body: Rect,
        frame: FrameContext<'_>,
    ) {
        self.map.callouts.unplaced = None;
        let sizes = theme::sizes(ui);
        let tile_height = SensorFace::height(sizes, 2).max(sizes.target);
        let height = (sizes.line() + tile_height).max(2.0 * sizes.target + space::XS) + space::S;
        let (strip, rest) = body.split_top_bottom_at_y(body.top() + height + space::S);
        controls::show_in(ui, "strip", strip.shrink2(vec2(space::S, space::XS)), |ui| {
            let width = ui.available_width();
            ScrollArea::horizontal().show(ui, |ui| self.show_strip(ui, vec2(width, height), frame));
        });
        let palette = theme::palette(ui);
        ui.painter().rect_filled(rest, 0.0, palette.card);
        ui.painter().hline(rest.x_range(), rest.top(), (1.0, palette.edge));
        let room = rest.shrink2(vec2(space::S, 0.0)).with_min_y(rest.top() + space::XS);
        controls::show_in(ui, "projected", room, |ui| self.show_handshake(ui, frame, true));
    }

    /// Shows the two ends of the cable, and each other board on which something can be clicked.
    fn show_strip(&mut self, ui: &mut Ui, room: egui::Vec2, frame: FrameContext<'_>) {
        let cx = frame.cx;
        let of_diagram = self.slow_motion.drawn().map(|it| &it.first.connection.cable);
        let slow = cx.cables.iter().filter(|cable| cable.is_in_slow_motion());
        let Some(cable) = slow.min_by_key(|cable| Some(&cable.name) != of_diagram) else { return };
        let is_end = |board: &HostView| {
            let mut ends = cable.dialer.iter().chain([&cable.target]);
            ends.any(|end| Endpoint::as_board(end) == Some(&board.name))
        };
        let mut boards: Vec<_> = cx.hosts.iter().map(|it| (it, tiles(cx, &it.name))).collect();
        boards.retain(|(board, tiles)| {
            let is_shown_only =
                |tile: &Tile<'_>| matches!(tile, Tile::Sensor(_, it) if it.of.is_some());
            is_end(board) || !tiles.iter().all(is_shown_only)
        });
        let from_left = &self.map.boards_from_left;
        boards.sort_by_key(|(board, _)| from_left.iter().position(|name| *name == board.name));

        // A board without tiles needs the room of one for its title.
        let sizes = theme::sizes(ui);
        let count: usize = boards.iter().map(|(_, tiles)| tiles.len().max(1)).sum();
        let gaps =
            text::times(boards.len()) * (space::L + space::S) + text::times(count) * space::XS;
        let even =
            ((room.x - BRIDGE_WIDTH - gaps) / text::times(count)).floor().min(MAX_TILE_WIDTH);
        let tile_width = |tile: &Tile<'_>| even.max(tile.least_width(sizes));
        let board_width = |tiles: &[Tile<'_>]| {
            let all: f32 = tiles.iter().map(|tile| tile_width(tile) + space::XS).sum();
            all.max(even + space::XS) + space::S
        };
        let width = boards.iter().map(|(_, tiles)| board_width(tiles) + space::L).sum::<f32>();
        let (_, all) = ui.allocate_space(vec2(room.x.max(width + BRIDGE_WIDTH), room.y));
        let mut left = all.center().x - f32::midpoint(width, BRIDGE_WIDTH);
        let mut take = |width: f32| {
            left += width + space::L;
            Rect::from_x_y_ranges(left - space::L - width..=left - space::L, all.y_range())
        };
        let before_bridge = boards.iter().position(|(board, _)| is_end(board));
        for (index, (board, tiles)) in boards.iter().enumerate() {
            let rect = take(board_width(tiles));
            show_board(ui, rect, board, tiles, tile_width, frame);
            if index == before_bridge.unwrap_or_default() {
                self.show_bridge(ui, take(BRIDGE_WIDTH), cable, frame);
            }
        }
    }

    fn show_bridge(&mut self, ui: &mut Ui, rect: Rect, cable: &CableView, frame: FrameContext<'_>) {
        let palette = theme::palette(ui);
        let is_whole = cable.state == CableState::Whole;
        let stroke = (2.0, if is_whole { palette.accent } else { palette.bad });
        ui.painter().hline(rect.expand(space::L).x_range(), rect.center().y, stroke);
        ui.painter().rect_filled(rect, radius::M, palette.card);
        let sizes = Sizes { control: theme::sizes(ui).target, ..theme::sizes(ui) };
        let rule = self.rule_of_diagram(frame.cx, &cable.name);
        let mut request = None;
        controls::show_in(ui, "bridge", rect.shrink(space::XS), |ui| {
            ui.spacing_mut().item_spacing = vec2(space::XS, space::XS);
            ui.spacing_mut().interact_size.y = sizes.control;
            ui.horizontal(|ui| {
                let slow = Button::choice("Slow motion", true).icon(Icon::Snail).sized(sizes);
                if slow.of(&format!("on {}", cable.name)).clicked(ui) {
                    request = Some(Request::SlowMotion(cable.name.clone(), false));
                }
                let cut = if is_whole { Button::new("Cut") } else { Button::primary("Mend") };
                if cut.sized(sizes).of(&format!("cable {}", cable.name)).clicked(ui) {
                    cut_or_mend(frame.cx, &cable.name, frame.outbox);
                }
            });
            let Some((index, rule)) = rule else { return };
            ui.horizontal(|ui| {
                for qos in [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce] {
                    let button = Button::choice(qos.to_string(), qos == rule.qos())
                        .sized(sizes)
                        .of(&format!("for {}", rule.pattern()))
                        .hint(rule.to_string());
                    if button.clicked(ui) && qos != rule.qos() {
                        request =
                            Some(Request::Switch(cable.name.clone(), index, Switch::Qos(qos)));
                    }
                }
            });
        });
        if let Some(request) = request {
            self.handle_map_request(ui, request, frame);
        }
    }

    /// The rule of a bridge that forwards the message of the diagram, or else its first one, with
    /// its index. `None` if the user cannot change it.
    fn rule_of_diagram(
        &self,
        snapshot: &Snapshot,
        cable: &CableName,
    ) -> Option<(usize, BridgeRule)> {
        let edited = self.editor.files().and_then(|files| files.running_system.as_ref());
        let brokers = edited.unwrap_or(&snapshot.system).brokers();
        let mut bridges = brokers.flat_map(|(.., broker)| &broker.settings.bridges);
        let bridge = bridges.find(|bridge| bridge.name == cable.as_str())?;
        // A packet on a bridge has the topic of the remote broker.
        let topic = self.slow_motion.drawn().and_then(|handshake| handshake.first.topic());
        let matches =
            |rule: &BridgeRule| topic.is_some_and(|it| rule.filter(Direction::In).matches(it));
        let index = bridge.rules.iter().position(matches).unwrap_or_default();
        let rule = bridge.rules.get(index).filter(|_| self.editor.can_build() && !bridge.peer)?;
        Some((index, rule.clone()))
    }
}

fn show_board(
    ui: &Ui,
    rect: Rect,
    board: &HostView,
    tiles: &[Tile<'_>],
    tile_width: impl Fn(&Tile<'_>) -> f32,
    FrameContext { cx, outbox, .. }: FrameContext<'_>,
) {
    let sizes = theme::sizes(ui);
    let palette = theme::palette(ui);
    ui.painter().rect_filled(rect, radius::M, palette.card);
    let inner = rect.shrink2(vec2(space::XS + 2.0, space::XS));
    let (head, row) = inner.split_top_bottom_at_y(inner.top() + sizes.line());
    let title = text::line(ui.painter(), &board.title, sizes.bold_font(), head.width());
    text::put(ui.painter(), head.left_center(), Align2::LEFT_CENTER, title, palette.text);
    let mut left = row.left();
    for (index, tile) in tiles.iter().enumerate() {
        let place = Rect::from_x_y_ranges(left..=left + tile_width(tile), row.y_range());
        left = place.right() + space::XS;
        let id = ui.scope_id().with((&board.name, index));
        let (Tile::Sensor(program, _) | Tile::Publisher(program)) = *tile;
        let runs = board.power && program.run.is_alive();
        let name = cx.name_of(program.name.as_str());
        match *tile {
            Tile::Sensor(_, sensor) => {
                let accuracy = &cx.accuracies().get(&program.name, &sensor.name);
                let old_since = cx.old_since(program, sensor);
                let face = SensorFace {
                    sensor,
                    clock: &cx.clock,
                    old_since,
                    accuracy,
                    runs,
                    sizes,
                    has_newer_event: false,
                    text_sizes: None,
                };
                if face.show(ui, id, place, &face.label_in(name)).clicked() && runs {
                    let program = program.name.clone();
                    outbox.send(Command::Toggle { program, sensor: sensor.name.clone() });
                }
            }
            Tile::Publisher(_) => {
                let button = Button::new("Publish").of(&format!("a message of {name}"));
                if button.hint(name).enabled(runs).show_at(ui, id, place).clicked() {
                    outbox.send(Command::Publish { program: program.name.clone(), count: 1 });
                }
            }
        }
    }
}
