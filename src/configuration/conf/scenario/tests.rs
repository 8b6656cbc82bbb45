//! Tests of `scenario.toml`: each kind of step is read, described and written back unchanged, and
//! each mistake is reported with its line and a help. Most tests add steps to the two boards of
//! [`BOARDS`]. The name `b` stands for a bridge and its cable.

use bytes::Bytes;
use proptest::prelude::*;
use strum::IntoEnumIterator;
use twinboard_messaging::cable::fault::{Bandwidth, Delay, Fault};
use twinboard_messaging::cable::{CableCommand, fault};
use twinboard_messaging::mqtt::{Message, QoS, Topic};
use twinboard_messaging::random::Random;

use super::*;

/// `c1` has the sensors 1 to 3, `c2` has 4 to 6, and `all` displays them. `n` is a counter, and `t`
/// is its tally. The text has 11 lines, so an added `[[step]]` is line 12.
const BOARDS: &str = "title = 'T'
[[board]]
name = 'one'
title = 'Board 1'
conf = 'one.conf'
program = [{ name = 'c1', kind = 'card1' }]
[[board]]
name = 'two'
conf = 'two.conf'
program = [{ name = 'c2', kind = 'card2' }, { name = 'all', kind = 'display' },
    { name = 'n', kind = 'counter' }, { name = 't', kind = 'tally' }]
";

/// Steps with every action and condition, and their texts.
const STEPS: &[(&str, &str)] = &[
    ("toggle = { program = 'c1', sensor = 2 }", "toggle sensor 2 on c1"),
    ("set = { program = 'c2', sensor = 6, ok = false }", "set sensor 6 on c2 to KO"),
    ("stop = { program = 'all' }", "stop all"),
    ("start = { broker = 'two' }", "start the broker of two"),
    ("restart = { bridge = 'b' }", "restart the bridge b"),
    ("kill = { program = 'c1' }", "kill c1"),
    ("freeze = { program = 'all' }", "freeze all"),
    ("thaw = { broker = 'two' }", "thaw the broker of two"),
    ("power_off = 'one'", "power off one"),
    ("power_on = 'one'", "power on one"),
    ("disk_full = 'one'", "fill the disk of one"),
    (
        "disk_slow = { board = 'one', ms = 50 }",
        "let each commit to the disk of one take 50 ms more",
    ),
    ("disk_ok = 'one'", "mend the disk of one"),
    ("end_session = { board = 'one', client = 'x' }", "end the session of x at one"),
    ("erase_disk = 'one'", "erase the disk of one"),
    ("keep_counting = 'n'", "let n keep counting"),
    ("cut = 'b'", "cut the cable of b"),
    ("cut_silently = 'b'", "cut the cable of b silently"),
    ("hold = 'b'", "the cable of b: hold every packet"),
    ("fault = { cable = 'b', cut = {} }", "cut the cable of b"),
    (
        "fault = { cable = 'b', direction = 'in', drop = { packet = 'PUBREC' } }",
        "the cable of b: drop the next PUBREC (in)",
    ),
    (
        "fault = { cable = 'one', delay = { ms = 20, jitter_ms = 5 } }",
        "the cable of one: delay packets by 20 ms, give or take 5 ms",
    ),
    ("clear = { cable = 'b', fault = 'hold' }", "the cable of b: remove the fault `hold`"),
    ("release = { cable = 'b' }", "the cable of b: let 1 packet go"),
    (
        "release = { cable = 'b', packets = 2, direction = 'in' }",
        "the cable of b: let 2 packets go (in)",
    ),
    ("reset = 'c1'", "the cable of c1: reset all connections"),
    ("mend = 'b'", "mend the cable of b"),
    ("publish = { program = 'n', count = 100 }", "publish 100 more on n"),
    ("console = 'mosquitto_pub -t a -m b'", "run mosquitto_pub -t a -m b"),
    ("message = { program = 'c1', topic = 'a' }", "publish a = \"\" as c1 (QoS 2)"),
    (
        "message = { program = 'n', topic = 'a/b', payload = 'x', qos = 0, retain = true }",
        "publish a/b = \"x\" as n (QoS 0, retained)",
    ),
    (
        "message = { program = 't', topic = 'a', retain = true }",
        "delete what is retained for a, as t (QoS 2)",
    ),
    ("say = 'a \"word\" and a \\ and more'\nat = 3.25\nwait = 0.5", "wait 0.5 s"),
    ("wait = 2", "wait 2 s"),
    (
        "wait_until = { agree = true }\nwithin = 3",
        "wait until all programs agree on every sensor, at most 3 s",
    ),
    (
        "wait_until = { quiet = true }",
        "wait until nothing is queued and nothing waits to be sent, at most 10 s",
    ),
    (
        "wait_until = { published = { program = 'n', count = 7 } }",
        "wait until n has published 7, at most 10 s",
    ),
    (
        "wait_until = { counted = { program = 't', received = 0 } }",
        "wait until t has subscribed, at most 10 s",
    ),
    (
        "wait_until = { counted = { program = 't', missing = 0 } }",
        "wait until t has counted 0 missing, at most 10 s",
    ),
    (
        "wait_until = { counted = { program = 't', received = 9, missing = 1, doubled = 2, \
         out_of_order = 3 } }",
        "wait until t has counted 9 or more received, 1 missing, 2 doubled, 3 out of order, at \
         most 10 s",
    ),
    ("wait_until = { online = 'c1' }", "wait until c1 is connected, at most 10 s"),
    ("wait_until = { offline = 'c1' }", "wait until c1 is not connected, at most 10 s"),
    ("wait_until = { connected = 'b' }", "wait until b is connected, at most 10 s"),
    ("wait_until = { disconnected = 'b' }", "wait until b is not connected, at most 10 s"),
    (
        "wait_until = { shows = { program = 'all', sensor = 6, as = 'ok' } }",
        "wait until all shows sensor 6 as OK, at most 10 s",
    ),
    (
        "wait_until = { shows = { program = 'c2', sensor = 1, as = 'ko' } }",
        "wait until c2 shows sensor 1 as KO, at most 10 s",
    ),
    (
        "wait_until = { shows = { program = 'c1', sensor = 1, as = 'unknown' } }",
        "wait until c1 shows sensor 1 as unknown, at most 10 s",
    ),
];

/// Every fault.
const FAULTS: &[&str] = &[
    "direction = 'in', cut = {}",
    "direction = 'out', silent = {}",
    "direction = 'in', hold = {}",
    "drop = { packet = 'PUBREC', nth = 2, times = 0 }",
    "cut_before = { topic = 'a/#', client = 'c' }",
    "cut_after = { packet = 'PUBLISH' }",
    "repeat = { last = 4, after = { packet = 'PUBREL' } }",
    "lose = { chance = 0.01, seed = 4 }",
    "delay = { ms = 20, jitter_ms = 5, seed = 9 }",
    "bandwidth = { bytes_per_s = 100 }",
    "slice = { bytes = 1 }",
    "slow_close = { ms = 100 }",
];

/// The texts of a script's actions, or the error.
fn script(steps: &str) -> Result<Vec<String>, String> {
    match Scenario::parse("s.toml", &format!("{BOARDS}{steps}")) {
        Ok(scenario) => Ok(scenario.steps.iter().map(|step| step.action.to_string()).collect()),
        Err(error) => Err(error.to_string()),
    }
}

fn read_step(text: &str) -> Step {
    let scenario = Scenario::parse("s.toml", &format!("{BOARDS}[[step]]\n{text}"));
    let mut scenario = scenario.unwrap_or_else(|error| panic!("{text}: {error}"));
    scenario.steps.pop().expect("a step")
}

/// Writes the step, and reads the text.
fn write_and_read(step: &Step) -> Step {
    let text = step.to_toml().expect("a step that can be written");
    Step { line: step.line, ..read_step(&text) }
}

#[test]
fn boards_and_programs_are_read() {
    let scenario = Scenario::parse("s.toml", BOARDS).expect("a scenario");
    assert_eq!((scenario.title.as_str(), scenario.description.as_str()), ("T", ""));
    let titles: Vec<_> = scenario.boards.iter().map(|board| board.title.as_str()).collect();
    assert_eq!(titles, ["Board 1", "two"]);
    let (board, program) = scenario.program("all").expect("a known program");
    assert_eq!((board.name.as_str(), program.setup.kind.name, board.line), ("two", "display", 8));
    assert_eq!(scenario.program("x"), None);
}

#[test]
fn every_step_is_read_and_written() {
    for (toml, text) in STEPS {
        let step = read_step(toml);
        assert_eq!(step.action.to_string(), *text, "{toml}");
        assert_eq!(write_and_read(&step), step, "{toml}");
    }
    for action in STEP_ACTIONS {
        let key = format!("{action} =");
        assert!(STEPS.iter().any(|(toml, _)| toml.contains(&key)), "{action} is missing in STEPS");
    }
    let names = FAULTS.iter().map(|fault| {
        let step = read_step(&format!("fault = {{ cable = 'b', {fault} }}"));
        assert_eq!(write_and_read(&step), step, "{fault}");
        match &step.action {
            StepAction::Cable { command: CableCommand::Set(fault), .. } => fault.kind.name(),
            other => panic!("no fault: {other}"),
        }
    });
    assert_eq!(names.collect::<Vec<_>>(), fault::NAMES);
}

#[test]
fn references_to_bridges_and_cables_keep_their_lines() {
    let text = format!(
        "{BOARDS}[[step]]\nsay = 'cut'\ncut = 'b'\n\n[[step]]\nwait_until = {{ disconnected = 'b' }}\n\
         [[step]]\nkill = {{ bridge = 'c' }}\n[[expect]]\nconnected = 'd'\n[[expect]]\nagree = true\n"
    );
    let scenario = Scenario::parse("s.toml", &text).expect("a scenario");
    assert_eq!(scenario.steps[0].say.as_deref(), Some("cut"));
    let bridges: Vec<_> = scenario.referenced_bridges().collect();
    assert_eq!(bridges, [("b", 16), ("c", 18), ("d", 20)]);
    let cables: Vec<_> = scenario.referenced_cables().collect();
    assert_eq!(cables, [("b", 12)]);
}

#[test]
fn mistakes_in_steps_are_reported_with_line_and_help() {
    let check = |steps: &str, expected: &str| {
        let error = script(steps).expect_err(steps);
        assert!(error.contains(expected), "{steps}: {error}");
    };
    let step = |step: &str, expected: &str| check(&format!("[[step]]\n{step}"), expected);
    step(
        "toggle = { program = 'c', sensor = 2 }",
        "s.toml:13: there is no program `c`\n    toggle = { program = 'c', sensor = 2 }\n    \
         help: did you mean `c1`?",
    );
    step(
        "toggle = { program = 'monitor', sensor = 2 }",
        "help: the known names are `all`, `c1`, `c2`, `n`, `t`",
    );
    step("toggle = { program = 'c1', sensor = 4 }", "`c1` cannot change sensor 4");
    step("toggle = { program = 'all', sensor = 1 }", "`all` cannot change sensor 1");
    step("set = { program = 'c2', sensor = 0, ok = true }", "`c2` cannot change sensor 0");
    step("toggle = { program = 'c1' }", "s.toml:13: missing field `sensor`");
    step(
        "toggel = { program = 'c1', sensor = 1 }",
        "s.toml:13: unknown field `toggel`, expected one of",
    );
    step("kill = { prog = 'c1' }", "s.toml:13: unknown field `prog`");
    step("power_off = 'three'", "there is no board `three`");
    step("kill = { broker = 'twoo' }", "help: did you mean `two`?");
    step("kill = { program = 'one' }", "there is no program `one`");
    step(
        "fault = { cable = 'b', dorp = { packet = 'PUBREC' } }",
        "s.toml:13: there is no fault `dorp`\n    \
         fault = { cable = 'b', dorp = { packet = 'PUBREC' } }\n    help: did you mean `drop`?",
    );
    step("fault = { drop = {} }", "s.toml:13: this fault has no cable");
    step("fault = { cable = 'b' }", "no fault is named here: write one of cut, silent, hold");
    step("fault = { cable = 'b', drop = {}, hold = {} }", "this names two faults");
    step("fault = { cable = 'b', delay = {} }", "missing field `ms`");
    step("fault = { cable = 'b', drop = { packet = 'PUBRIC' } }", "no packet is called");
    step("fault = { cable = 'b', direction = 'up', cut = {} }", "unknown variant `up`");
    step("fault = { cable = 'b', lose = { chance = 2.0 } }", "`chance` must be 0 to 1");
    step("clear = { cable = 'b', fault = 'hodl' }", "there is no fault `hodl`");
    step("release = { cable = 'b', packets = 0 }", "`packets` must be 1 or more");
    step("freeze = { bridge = 'b' }", "s.toml:13: a bridge cannot be frozen without its broker");
    step("freeze = { program = 'c' }", "there is no program `c`");
    step("disk_full = 'three'", "there is no board `three`");
    step("disk_slow = { board = 'twoo', ms = 5 }", "help: did you mean `two`?");
    step("wait = -1", "`wait` must be 0 to 86400 seconds, not -1");
    step("cut = 'b'\nat = nan", "`at` must be 0 to 86400 seconds, not NaN");
    step("say = 'nothing'", "s.toml:12: this step has no action");
    step("cut = 'b'\nmend = 'b'", "s.toml:12: this step has several actions");
    step("cut = 'b'\nwithin = 3", "`within` belongs to a step with `wait_until`");
    step(
        "wait_until = { agree = true }\nwithin = 0",
        "`within` must be from 1 to 3600 seconds, not 0",
    );
    step("wait_until = { agree = true, quiet = true }", "this must have exactly one condition");
    step("wait_until = { }", "this must have exactly one condition");
    step("wait_until = { agree = false }", "can only be true");
    step("wait_until = { online = 'x' }", "there is no program `x`");
    step(
        "wait_until = { shows = { program = 'c1', sensor = 4, as = 'ok' } }",
        "`c1` does not show sensor 4",
    );
    step(
        "set = { program = 'c1', sensor = 1 }",
        "this step does not say what the sensor is set to",
    );
    check(
        "[[expect]]\nshows = { program = 'all', sensor = 7, as = 'ok' }",
        "`all` does not show sensor 7",
    );
    step("publish = { program = 'n', count = 0 }", "`count` must be from 1 to 10000, not 0");
    step("publish = { program = 't', count = 1 }", "`t` is not a counter\n    publish");
    step("publish = { program = 'all', count = 1 }", "help: the known names are `n`");
    step("message = { program = 'm', topic = 'a' }", "there is no program `m`");
    step("message = { program = 'n', topic = 'a/#' }", "must not contain + or #");
    step("message = { program = 'n', topic = 'a', qos = 3 }", "`qos` must be 0, 1 or 2, not 3");
    step("console = 'mosquitto_pub -t a --loud'", "Unknown flag --loud");
    step("message = { program = 'n' }", "missing field `topic`");
    step("message = { program = 'n', topic = 'a', retained = true }", "unknown field `retained`");
    step("publish = { program = 'm', count = 1 }", "there is no program `m`");
    step("wait_until = { published = { program = 't', count = 1 } }", "`t` is not a counter");
    step("wait_until = { counted = { program = 'n', missing = 0 } }", "`n` is not a tally");
    step("wait_until = { counted = { program = 't' } }", "`counted` has no count");
    step("wait_until = { counted = { program = 't', mising = 0 } }", "unknown field `mising`");
    check("[[expect]]\n", "s.toml:12: this must have exactly one condition");
    check("[[step]\n", "s.toml:12: ");
}

#[test]
fn expected_breaches_are_read() {
    let parse = |text: &str| Scenario::parse("s.toml", &format!("{BOARDS}{text}"));
    for kind in BreachKind::iter() {
        let name = kind.name();
        let scenario = parse(&format!("[[expect]]\nagree = true\n[[expect]]\nbreach = '{name}'"));
        let scenario = scenario.expect("a scenario");
        assert_eq!((scenario.breaches, scenario.expectations.len()), (vec![kind], 1), "{name}");
    }
    let wrong = |text: &str, expected: &str| {
        let error = parse(text).expect_err(text).to_string();
        assert!(error.contains(expected), "{text}: {error}");
    };
    let lots = "s.toml:13: there is no kind of violation `lots`\n    breach = 'lots'\n    help: did you mean `lost`?";
    wrong("[[expect]]\nbreach = 'lots'", lots);
    wrong("[[expect]]\nbreach = 'lost'\nquiet = true", "this has both `breach` and a condition");
    wrong("[[step]]\nwait_until = { breach = 'lost' }", "a step cannot wait for a violation");
}

#[test]
fn the_times_of_steps_are_read() {
    let text = format!("{BOARDS}[[step]]\nat = 1\ncut = 'b'\n[[step]]\nat = 2.5\nmend = 'b'\n");
    let scenario = Scenario::parse("s.toml", &text).expect("a scenario");
    let times: Vec<_> = scenario.steps.iter().map(|step| step.at).collect();
    assert_eq!(times, [1_000, 2_500].map(|ms| Some(Duration::from_millis(ms))));
}

#[test]
fn one_step_is_read_from_one_line() {
    let scenario = Scenario::parse("s.toml", BOARDS).expect("a scenario");
    let step = |text: &str| scenario.step(text).map_err(|error| error.to_string());
    let check = |text: &str, expected: &str| {
        assert_eq!(
            step(text).map(|step| step.action.to_string()),
            Ok(expected.to_owned()),
            "{text}"
        );
    };
    check("toggle = { program = 'c1', sensor = 2 }", "toggle sensor 2 on c1");
    check("cut = 'b' # at once", "cut the cable of b");
    check(
        "wait_until = { online = 'c1' }, within = 3, say = 'now'",
        "wait until c1 is connected, at most 3 s",
    );
    let wrong = |text: &str, expected: &str| {
        let error = step(text).expect_err(text);
        assert!(error.starts_with("this step: ") && error.contains(expected), "{text}: {error}");
    };
    wrong("toggel = { program = 'c1', sensor = 1 }", "unknown field `toggel`, expected one of");
    wrong("toggel = { program = 'c1', sensor = 1 }", "help: did you mean `toggle`?");
    wrong("toggle = { program = 'x', sensor = 1 }", "there is no program `x`");
    wrong("", "this step has no action\n    help: write one of toggle, set");
    wrong("cut = 'b', mend = 'b'", "this step has several actions");
    wrong("cut", "");
    wrong("[[step]]", "");
    wrong("}", "");
}

#[test]
fn mistakes_in_boards_are_reported() {
    let check = |from: &str, to: &str, expected: &str| {
        let text = BOARDS.replace(from, to);
        let error = Scenario::parse("s.toml", &text).expect_err(to).to_string();
        assert!(error.contains(expected), "{to}: {error}");
    };
    check("name = 'two'", "name = 'one'", "s.toml:8: there is already a board `one`");
    let many = format!("title = 'T'\n{}", "[[board]]\nname = 'n'\n".repeat(5_001));
    check(BOARDS, &many, "a scenario can have at most 5000 boards");
    check("name = 'two'", "name = '../x'", "s.toml:8: `../x` is not a valid name");
    check("name = 'two'", "name = ''", "s.toml:8: `` is not a valid name");
    check("name = 'c2'", "name = 'c1'", "s.toml:10: there is already a program `c1`");
    check("'display'", "'card2'", "this program would have the same client id as `c2`");
    check("'display'", "'dispaly'", "s.toml:10: there is no kind of program `dispaly`");
    check("conf = 'two.conf'\n", "", "s.toml:8: this board has no config file");
    check("'two.conf'", "'../two.conf'", "s.toml:9: `../two.conf` is not a file name");
    check("title = 'T'", "titel = 'T'", "s.toml:1: unknown field `titel`");
    let error = Scenario::parse("s.toml", "title = 'T'").expect_err("no board").to_string();
    assert!(error.contains("s.toml:1: a scenario needs a board"), "{error}");
}

#[test]
fn engines_and_addresses_are_read() {
    let engine = |lines: &str| {
        let text = BOARDS.replace("conf = 'two.conf'", lines);
        Scenario::parse("s.toml", &text).map(|scenario| scenario.boards[1].engine.to_string())
    };
    let check = |lines: &str, expected: &str| {
        let text = engine(lines).unwrap_or_else(|error| error.to_string());
        assert!(text.contains(expected), "{lines}: {text}");
    };
    check("conf = 'two.conf'", "native");
    check("conf = 'two.conf'\nengine = 'rumqttd'", "rumqttd");
    check("engine = 'mosquitto'\nconf = 'two.conf'", "mosquitto");
    check("engine = 'remote'\naddress = '10.0.0.7:1884'", "remote:10.0.0.7:1884");
    check("conf = 'two.conf'\nengine = 'remote'\naddress = 'far'", "remote:far:1883");
    check("conf = 'two.conf'\nengine = 'mosquito'", "s.toml:10: there is no engine `mosquito`");
    check("conf = 'two.conf'\nengine = 'mosquito'", "help: did you mean `mosquitto`?");
    check("engine = 'remote'", "s.toml:9: an external broker needs an address");
    check("conf = 'two.conf'\naddress = 'far'", "s.toml:10: `address` belongs to a board with");
    check("engine = 'remote'\naddress = 'far:0'", "s.toml:10: `port` must be from 1 to 65535");
    check("engine = 'mosquitto'", "s.toml:8: this board has no config file");
}

#[test]
fn all_mistakes_are_reported_together() {
    let steps =
        "[[step]]\ntoggle = { program = 'x', sensor = 1 }\n[[step]]\n[[step]]\npower_on = 'y'\n";
    let error = script(steps).expect_err("three mistakes");
    let lines: Vec<_> = error.lines().filter(|line| line.starts_with("s.toml")).collect();
    assert_eq!(
        lines,
        [
            "s.toml:13: there is no program `x`",
            "s.toml:14: this step has no action",
            "s.toml:16: there is no board `y`",
        ]
    );
}

#[test]
fn settings_of_counters_and_tallies_are_read() {
    let setup = |keys: &str| {
        let text = BOARDS.replace("name = 'n', kind = 'counter'", &format!("name = 'n', {keys}"));
        Scenario::parse("s.toml", &text)
            .map(|scenario| scenario.program("n").expect("n").1.setup.clone())
    };
    let check = |keys: &str, expected: &str| {
        let setup = setup(keys).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(setup.facts.session.client_id.as_str(), "n");
        assert_eq!(&*setup.start(1, None).state().shown.about, expected, "{keys}");
    };
    check("kind = 'counter'", "count · QoS 2 · 1 a second");
    let keys = "kind = 'counter', topic = 'a/b', rate = 0.4, qos = 1, retain = true, limit = 9, \
                clean_session = true";
    check(keys, "a/b · QoS 1 · retained · clean session · one in 2.5 s up to 9");
    check("kind = 'counter', rate = 0, qos = 0", "count · QoS 0 · by hand");
    check("kind = 'tally'", "count · QoS 2");
    check(
        "kind = 'tally', topic = 'a/#', qos = 0, clean_session = true",
        "a/# · QoS 0 · clean session",
    );
    check("kind = 'tally', topics = ['a', '+/b']", "a, +/b · QoS 2");

    let wrong = |keys: &str, expected: &str| {
        let error = setup(keys).expect_err(keys).to_string();
        assert!(error.contains("s.toml:11: ") && error.contains(expected), "{keys}: {error}");
    };
    wrong(
        "kind = 'tally', rate = 1",
        "a tally has no `rate`\n    { name = 'n', kind = 'tally', rate = 1 }, { name = 't', kind = \
         'tally' }]\n    help: it belongs to a counter; a tally has topic, topics, qos, clean_session",
    );
    wrong("kind = 'tally', limit = 1", "a tally has no `limit`");
    wrong(
        "kind = 'counter', topics = ['a']",
        "help: it belongs to card1, card2, the display, a board with sensors, a tally, a client and a command; a counter has",
    );
    wrong(
        "kind = 'card1', rate = 1",
        "help: it belongs to a counter; card1 has sensors, topics, qos, retain, clean_session, forgets, heartbeat, heartbeat_states, address",
    );
    wrong("kind = 'counter', qos = 3", "`qos` must be 0, 1 or 2, not 3");
    wrong("kind = 'counter', limit = 0", "`limit` must be at least 1");
    wrong("kind = 'counter', rate = -1", "`rate` must be from 0 to 10000 per second, not -1");
    wrong("kind = 'counter', rate = 20000", "`rate` must be from 0 to 10000 per second, not 20000");
    wrong("kind = 'counter', rate = nan", "not NaN");
    wrong("kind = 'counter', rate = 'fast'", "this must be a number, not the text \"fast\"");
    wrong("kind = 'counter', topic = 'a/#'", "must not contain + or #");
    wrong("kind = 'counter', colour = 'red'", "a counter has no `colour`");
    wrong("kind = 'tally', topic = 'a#'", "# must stand alone");
    wrong("kind = 'tally', topics = []", "a tally needs a topic");
    wrong(
        "kind = 'tally', topic = 'a', topics = ['b']",
        "this program has both `topic` and `topics`",
    );
}

#[test]
fn a_board_may_have_several_tallies_but_no_reserved_client_id() {
    let several = BOARDS.replace("'tally' }]", "'tally' }, { name = 'u', kind = 'tally' }]");
    assert_eq!(Scenario::parse("s.toml", &several).map(drop), Ok(()));
    let taken = BOARDS.replace("name = 't'", "name = 'card2_monitor'");
    let error = Scenario::parse("s.toml", &taken).expect_err("a card's client id").to_string();
    assert!(error.contains("this program would have the same client id as `c2`"), "{error}");
}

#[test]
fn an_expiry_needs_mqtt_5() {
    let scenario = |client: &str| {
        let board = BOARDS.replace("kind = 'display'", &format!("kind = 'client', {client}"));
        Scenario::parse("s.toml", &board).map_err(|error| error.to_string())
    };
    let step = "message = { program = 'all', topic = 'a', payload = 'x', expiry = 10 }";
    let read = scenario("mqtt = 5").expect("a client").step(step).expect("a step");
    assert_eq!(read.action.to_string(), "publish a = \"x\" as all (QoS 2, expires after 10 s)");
    let written = read.to_toml().expect("a text");
    assert!(written.contains("expiry = 10"), "{written}");
    let old = scenario("mqtt = '3.1.1'").expect("a client").step(step).expect_err("MQTT 3.1.1");
    let expected =
        "`all` uses MQTT 3.1.1, which has no `expiry`\n    help: give it the key `mqtt = 5`";
    assert!(old.to_string().contains(expected), "{old}");
    for wrong in [
        "mqtt = 4",
        "publish = [{ topic = 'a', expiry = 9 }]",
        "will = { topic = 'a', expiry = 9 }",
    ] {
        let error = scenario(wrong).expect_err(wrong);
        assert!(error.contains("mqtt"), "{wrong}: {error}");
    }
    scenario("mqtt = 5, publish = [{ topic = 'a', expiry = 9 }]").expect("a client");
}

#[test]
fn steps_are_written_with_one_key_per_line() {
    let check =
        |text: &str, expected: &str| assert_eq!(read_step(text).to_toml().as_deref(), Ok(expected));
    check(
        "at = 3.0\nsay = 'A sensor fails.'\ntoggle = { program = 'c1', sensor = 2 }",
        "say = \"A sensor fails.\"\nat = 3\ntoggle = { program = \"c1\", sensor = 2 }\n",
    );
    check("fault = { cable = 'b', cut = {} }", "cut = \"b\"\n");
    check(
        "fault = { cable = 'b', direction = 'in', drop = { packet = 'PUBREC' } }",
        "fault = { cable = \"b\", direction = \"in\", \
         drop = { nth = 1, packet = \"PUBREC\", times = 1 } }\n",
    );
}

#[test]
fn a_payload_that_is_not_utf_8_is_an_error() {
    let topic = Topic::parse("a").expect("a topic");
    let message = Message::new(topic, Bytes::from_static(&[0xff]), QoS::AtMostOnce, false);
    let action = StepAction::Message { program: "c1".to_owned(), message };
    let step = Step { say: None, at: None, engine: None, action, line: 0 };
    let error = step.to_toml().expect_err("a payload that TOML cannot contain");
    assert!(error.contains("the payload of a message to a is not UTF-8"), "{error}");
}

proptest! {
    #[test]
    fn random_times_seeds_and_texts_are_read_as_they_were_written(
        nanos in 0_u64..86_400_000_000_000,
        seed in any::<u64>(),
        chance in 0.0..=1.0,
        ms in any::<u32>(),
        payload in ".*",
    ) {
        let at = Some(Duration::from_nanos(nanos));
        let set = |kind: fault::FaultKind| StepAction::Cable {
            cable: "b".to_owned(),
            command: CableCommand::Set(Fault::both(kind)),
        };
        let topic = Topic::parse("a").expect("a topic");
        let message = Message::new(topic, payload.clone(), QoS::AtLeastOnce, true);
        let ms = u64::from(ms);
        let seed = Random(seed);
        for action in [
            set(Delay { ms, jitter_ms: ms, seed }.into()),
            set(fault::Lose { chance, seed }.into()),
            set(Bandwidth::new(ms).into()),
            StepAction::Message { program: "c1".to_owned(), message },
            StepAction::Wait(Duration::from_nanos(nanos)),
        ] {
            let step = Step { say: Some(payload.clone()), at, engine: None, action, line: 1 };
            prop_assert_eq!(write_and_read(&step), step);
        }
    }
}

#[test]
fn many_mistakes_all_have_their_lines_and_the_first_have_help() {
    let boards: String =
        (0..40).map(|at| format!("[[board]]\nname = 'b{at}'\nconf = 'c'\n")).collect();
    let text = format!("title = 't'\n{boards}{}", "[[step]]\npower_off = 'nowhere'\n".repeat(150));
    let mistakes = Scenario::parse("s", &text).expect_err("no such board").mistakes;
    // The title and the boards take 121 lines, and each step has its mistake in its second line.
    assert!(mistakes.iter().map(|mistake| mistake.line).eq((0..150).map(|at| Some(123 + 2 * at))));
    let helps: Vec<_> = mistakes.iter().filter_map(|mistake| mistake.help.as_ref()).collect();
    assert_eq!(helps.len(), 100);
    assert!(helps[0].ends_with("` and more"), "{}", helps[0]);
}
