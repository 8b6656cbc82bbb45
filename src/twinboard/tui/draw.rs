//! Draws the terminal interface of a simulated run: the boards on the left, the ladder on the
//! right, and the time and the verdict at the bottom.

use std::fmt::Display;
use std::time::Duration;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span, Text};
use ratatui::widgets::{Block, Clear, Gauge, Paragraph, Wrap};
use twinboard_execution::report::ladder::text_evenly;
use twinboard_execution::run::timeline::TimelineEntry;
use twinboard_execution::trace::{Endpoint, Event};
use twinboard_execution::verdict::Verdict;
use twinboard_execution::verdict::ladder::{Ladder, Row, RowContent};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::pending::Pending;
use twinboard_execution::world::snapshot::{
    BalancerView, BridgeState, BrokerView, CableState, CableView, HostView, ProgramView, RunState,
};
use twinboard_messaging::program::{ConnectionState, Level};
use twinboard_messaging::text::is_control;

use super::app::{App, Mode, SPEEDS};
use super::menu::Menu;

/// The width of the boards, in columns of the terminal.
const BOARDS_WIDTH: u16 = 38;

const OK: Style = Style::new().fg(Color::Green);
const KO: Style = Style::new().fg(Color::Red);
const WARN: Style = Style::new().fg(Color::Yellow);
const DIMMED: Style = Style::new().fg(Color::DarkGray);
const BOLD: Style = Style::new().add_modifier(Modifier::BOLD);

const KEYS: &str = "space play  ←→ step  n p packet  g time  1-6 click  c cable  k node  v verdict  \
                    b branch  s save  ? help  q quit";

const HELP: &str = "\
space          play or pause
→ ←            one step forward or back
shift + → ←    50 steps
PgDn PgUp      1000 steps
Home End       the beginning, or the end of the known part
n p            the next or previous packet or command
+ -            faster or slower
g              go to a time
1 to 6         click a sensor
c              set or clear a cable's faults
k              kill, start or freeze a broker or program; power; disk
b              copy the run, to compare two versions
Tab            switch between the two runs, and show where they differ
v              the verdict if all faults were repaired now
s              save the run, and show its link
q              quit

A command takes effect at the current position; the run after it
is simulated again. Dimmed rows of the diagram are in the future.";

impl App {
    pub(crate) fn draw(&mut self, frame: &mut Frame<'_>) {
        let snapshot = self.timeline.snapshot();
        let [main, footer] =
            Layout::vertical([Constraint::Min(8), Constraint::Length(5)]).areas(frame.area());
        let [left, ladder] =
            Layout::horizontal([Constraint::Length(BOARDS_WIDTH), Constraint::Min(40)]).areas(main);
        let block = Block::bordered().title(format!(" {} ", snapshot.system.title));
        frame.render_widget(Paragraph::new(Text::from(boards(&snapshot))).block(block), left);
        self.draw_ladder(frame, ladder);
        self.draw_footer(frame, footer, &snapshot);
        match &self.mode {
            Mode::Browse | Mode::EnterTime(_) => {}
            Mode::Help => popup(frame, "Keys", Text::from(HELP)),
            Mode::Text(title, text) => popup(frame, title, Text::from(text.as_str())),
            Mode::Menu(menu) => draw_menu(frame, menu),
        }
        // ratatui leaves out C0 and C1 controls, but not those that reorder a line.
        for cell in
            frame.buffer_mut().content.iter_mut().filter(|cell| cell.symbol().contains(is_control))
        {
            cell.set_symbol(&cell.symbol().replace(is_control, ""));
        }
    }

    /// Draws the entries around the current position: past ones, and known later ones dimmed.
    fn draw_ladder(&mut self, frame: &mut Frame<'_>, area: Rect) {
        let columns = self.columns();
        // The border takes two rows, and the names of the columns take one.
        let rows = usize::from(area.height.saturating_sub(3));
        let (shown, past) = self.visible_rows(&columns, rows);
        let ladder = Ladder { columns, rows: shown };
        let width = usize::from(area.width.saturating_sub(2));
        let text = text_evenly(&ladder, width);
        let mut lines = text.lines();
        let head = lines.next().unwrap_or("no packets yet");
        let mut drawn = vec![Line::styled(head.to_owned(), BOLD)];
        for (index, (line, row)) in lines.zip(&ladder.rows).enumerate() {
            drawn.push(Line::styled(
                line.to_owned(),
                row_style(row, index + 1 == past, index >= past),
            ));
        }
        let block = Block::bordered().title(" Packets, times in ms ");
        frame.render_widget(Paragraph::new(Text::from(drawn)).block(block), area);
    }

    /// The rows around the current position, and how many of them are past.
    fn visible_rows(&self, columns: &[Endpoint], rows: usize) -> (Vec<Row>, usize) {
        let all = self.timeline.known_entries();
        let (past, later) = all.split_at(self.timeline.entries().len());
        // A broker's detailed events about single messages have no row.
        let row = |TimelineEntry { entry, .. }: &TimelineEntry| {
            let has_row = !entry.event.is_detail() || matches!(entry.event, Event::Packet(_));
            if has_row { Row::of(columns, entry, Duration::ZERO) } else { None }
        };
        // The future gets at most a quarter of the rows.
        let later: Vec<_> = later.iter().filter_map(row).take(rows / 4).collect();
        let room = rows - later.len();
        let mut shown: Vec<_> = past.iter().rev().filter_map(row).take(room).collect();
        shown.reverse();
        let past = shown.len();
        shown.extend(later);
        (shown, past)
    }

    fn draw_footer(&self, frame: &mut Frame<'_>, area: Rect, snapshot: &Snapshot) {
        let rows = [Constraint::Length(1); 5];
        let [bar, position, verdict, status, keys] = Layout::vertical(rows).areas(area);
        let now = self.timeline.moment();
        let known = self.timeline.known();
        let ratio = if known.at.is_zero() { 1.0 } else { now.at.div_duration_f64(known.at) };
        let time = format!("{:.6} s of {:.6} s", now.at.as_secs_f64(), known.at.as_secs_f64());
        let style = Style::new().fg(Color::Blue).bg(Color::Black);
        let gauge = Gauge::default().ratio(ratio.clamp(0.0, 1.0)).label(time).gauge_style(style);
        frame.render_widget(gauge, bar);
        let state = if self.playing { "playing" } else { "paused" };
        let script = self
            .timeline
            .script()
            .map_or(String::new(), |(done, all)| format!(", script step {done} of {all}"));
        let runs = if self.other.is_some() { ", one of two runs" } else { "" };
        let text = format!(
            "{state}, speed {} ×, step {} of {} known{script}{runs}",
            SPEEDS[self.speed], now.position, known.position
        );
        frame.render_widget(Line::raw(text), position);
        frame.render_widget(verdict_line(&snapshot.verdict), verdict);
        let prompt = match &self.mode {
            Mode::EnterTime(text) => format!("time in seconds: {text}_"),
            _ => self.status.clone(),
        };
        frame.render_widget(Line::styled(prompt, WARN), status);
        frame.render_widget(Line::styled(KEYS, DIMMED), keys);
    }
}

fn row_style(row: &Row, is_current: bool, is_later: bool) -> Style {
    let style = match &row.what {
        RowContent::Arrow { passage, .. } if !passage.arrived() => Style::new().fg(Color::Red),
        RowContent::Line { is_fault: true, .. } => Style::new().fg(Color::Yellow),
        RowContent::Line { .. } => Style::new().fg(Color::Cyan),
        RowContent::Arrow { .. } => Style::new(),
    };
    match (is_current, is_later) {
        (true, _) => style.add_modifier(Modifier::REVERSED),
        (_, true) => Style::new().fg(Color::DarkGray),
        _ => style,
    }
}

fn verdict_line(verdict: &Verdict) -> Line<'static> {
    let counts = verdict.counts;
    let under_way = counts.under_way + counts.waiting + counts.stalled;
    match verdict.breaches.first() {
        None => Line::styled(
            format!(
                "no promise broken so far: {} published, {} delivered, {under_way} in flight",
                counts.published, counts.delivered
            ),
            OK,
        ),
        Some(first) => {
            let more = match verdict.breaches.len() {
                1 => String::new(),
                all => format!(" (and {} more)", all - 1),
            };
            Line::styled(
                format!("BROKEN: {}{more}", first.description),
                KO.add_modifier(Modifier::BOLD),
            )
        }
    }
}

fn boards(snapshot: &Snapshot) -> Vec<Line<'static>> {
    let mut lines: Vec<_> = snapshot.hosts.iter().flat_map(|host| board(snapshot, host)).collect();
    lines.extend(snapshot.cables.iter().flat_map(cable));
    lines
}

fn board(snapshot: &Snapshot, board: &HostView) -> Vec<Line<'static>> {
    let power = if board.power { Span::raw("") } else { Span::styled("  no power", KO) };
    let mut lines = vec![Line::from(vec![Span::styled(board.title.clone(), BOLD), power])];
    let is_remote = snapshot.system.remote_address(board.name.as_str()).is_some();
    if let Some(view) = board.broker() {
        lines.push(broker(view, is_remote, board.disk_trouble()));
    }
    if let Some(fault) = board.disk {
        lines.push(Line::styled(format!("   disk: {fault}"), KO));
    }
    for bridge in board.broker().iter().flat_map(|broker| &broker.bridges) {
        let state = match &bridge.state {
            BridgeState::Connected { .. } => ("connected", OK),
            BridgeState::Connecting if is_remote => ("not known", WARN),
            BridgeState::Connecting => ("connecting", WARN),
            BridgeState::Waiting { .. } => ("reconnecting", WARN),
            BridgeState::Stopped => ("stopped", KO),
        };
        lines.push(part(&bridge.name, state, String::new()));
    }
    lines.extend(board.programs().flat_map(program));
    lines.extend(board.balancers().map(balancer));
    lines.push(Line::raw(""));
    lines
}

/// The state of a part in a word or two, and the style of these words.
type StateText = (&'static str, Style);

/// The name and the state of a part of a board, and more about it.
fn part(name: &dyn Display, (state, style): StateText, more: String) -> Line<'static> {
    let name = Span::raw(format!(" {name} "));
    Line::from(vec![name, Span::styled(state, style), Span::styled(more, DIMMED)])
}

fn broker(broker: &BrokerView, is_remote: bool, disk_trouble: Option<&str>) -> Line<'static> {
    let counts =
        format!(" {} retained, {}", broker.counts.retained, Pending::of_broker(broker).short());
    let state = match (&broker.run, disk_trouble) {
        (RunState::Running, Some(_)) => ("cannot save", KO),
        (RunState::Running, None) if is_remote && broker.sessions.is_empty() => ("not known", WARN),
        (run, _) => part_state(run),
    };
    part(&"broker", state, counts)
}

fn balancer(balancer: &BalancerView) -> Line<'static> {
    let targets = balancer.targets.iter();
    let targets = targets.map(|target| format!(" {}: {}", target.host, target.clients));
    part(&balancer.name, part_state(&balancer.run), targets.collect())
}

fn part_state(run: &RunState) -> StateText {
    match run {
        RunState::Running => ("runs", OK),
        RunState::Frozen => ("frozen", WARN),
        RunState::Stopped => ("stopped", KO),
        RunState::Killed => ("killed", KO),
        RunState::Failed(_) => ("failed", KO),
    }
}

fn program(program: &ProgramView) -> Vec<Line<'static>> {
    let state = match (&program.run, &program.state.connection) {
        (RunState::Running, ConnectionState::Online { .. }) => ("online", OK),
        (RunState::Running, ConnectionState::Offline { .. }) => ("offline", WARN),
        (other, _) => part_state(other),
    };
    let mut lines = vec![part(&program.name, state, String::new())];
    let mut sensors = vec![Span::raw("  ")];
    for sensor in program.state.sensors() {
        let (word, style) = match sensor.state {
            Some(true) => ("OK", OK),
            Some(false) => ("KO", KO),
            None => ("??", DIMMED),
        };
        let name = &sensor.name;
        let unsent = if sensor.unsent { "*" } else { " " };
        let text = match &sensor.text {
            Some(value) => format!(" {name} {value}{unsent}"),
            None if name.number().is_some() => format!(" {name}{word}{unsent}"),
            None => format!(" {name} {word}{unsent}"),
        };
        sensors.push(Span::styled(text, style));
    }
    if sensors.len() > 1 {
        lines.push(Line::from(sensors));
    }
    let shown = &program.state.shown;
    if let Some((text, level)) = shown.summary() {
        let style = if level == Level::Bad { KO } else { OK };
        lines.push(Line::styled(format!("   {text}"), style));
    }
    if let Some(message) = shown.messages.front() {
        lines.push(Line::styled(format!("   {} = {}", message.topic, message.payload), DIMMED));
    }
    lines
}

/// The lines of a cable; none when it has no faults.
fn cable(cable: &CableView) -> Vec<Line<'static>> {
    if cable.state == CableState::Whole && cable.faults.is_empty() {
        return Vec::new();
    }
    let mut lines = vec![Line::styled(format!("cable {}", cable.name), KO)];
    lines.extend(cable.faults.iter().map(|fault| Line::styled(format!("   {fault}"), KO)));
    lines.extend(
        cable.held.iter().map(|held| Line::styled(format!("   holds {}", held.description), WARN)),
    );
    lines
}

fn draw_menu(frame: &mut Frame<'_>, menu: &Menu) {
    // The part of the list around the selected item that fits on the screen.
    let visible = usize::from(frame.area().height.saturating_sub(6)).max(1);
    let first =
        menu.selected.saturating_sub(visible / 2).min(menu.items.len().saturating_sub(visible));
    let items = menu.items.iter().enumerate().skip(first).take(visible);
    let lines = items.map(|(index, (text, _))| {
        let style = if index == menu.selected {
            BOLD.add_modifier(Modifier::REVERSED)
        } else {
            Style::new()
        };
        Line::styled(format!(" {text} "), style)
    });
    let hint = Line::styled("↑↓ Enter, Esc", DIMMED);
    popup(frame, &menu.title, Text::from(lines.chain([hint]).collect::<Vec<_>>()));
}

/// Draws a text in a box in the middle of the screen.
fn popup(frame: &mut Frame<'_>, title: &str, text: Text<'_>) {
    let all = frame.area();
    let text_width = u16::try_from(text.width()).unwrap_or(u16::MAX);
    // Border and padding take four columns, and four more stay free around the box.
    let width = text_width.saturating_add(4).clamp(1, all.width.saturating_sub(4).max(1));
    let inner = width.saturating_sub(4).max(1);
    let wrapped = |line: &Line<'_>| {
        let line_width = u16::try_from(line.width()).unwrap_or(u16::MAX);
        // A long word may start a new row, which needs one row more.
        let extra_row = usize::from(line_width > inner);
        usize::from(line_width.div_ceil(inner).max(1)) + extra_row
    };
    let lines: usize = text.lines.iter().map(wrapped).sum();
    let height = u16::try_from(lines + 2).unwrap_or(u16::MAX).min(all.height);
    let area = all.centered(Constraint::Length(width), Constraint::Length(height));
    frame.render_widget(Clear, area);
    let block = Block::bordered().title(format!(" {title} ")).title_style(BOLD);
    let padded = block.padding(ratatui::widgets::Padding::horizontal(1));
    frame.render_widget(Paragraph::new(text).wrap(Wrap { trim: false }).block(padded), area);
}
