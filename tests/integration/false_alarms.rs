//! Runs in which nothing is wrong must pass, and what is wrong must have its right name.

use crate::common::answer::{BOTH_WORLDS, answer, answer_in, assert_says, folder, with_script};
use crate::common::process::free_port;

const LOCAL: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";

#[test]
fn messages_on_dollar_topics_are_judged_like_others() {
    for topic in ["$aws/things/a", "$iothub/twin", "$dps/x"] {
        let scenario = format!(
            "title = 'T'\nstep = [{{ wait = 1 }}, {{ publish = {{ program = 'c', count = 3 }} }}, {{ wait = 1 }}]\n\
             [[board]]\nname = 'b'\nconf = 'b.conf'\nprogram = [{{ name = 't', kind = 'tally', topic = '{topic}' }}, \
             {{ name = 'c', kind = 'counter', topic = '{topic}', rate = 0 }}]\n"
        );
        let said = answer(&[("scenario.toml", &scenario), ("b.conf", LOCAL)], &["sim"]);
        assert_says(&said, &["3 published, 0 bridged, 3 delivered", "PASSED"], &[]);
    }
}

#[test]
fn the_path_of_a_lost_message_does_not_say_that_it_waits() {
    let like = "allow_anonymous true\nlike_mosquitto true\n";
    let near = format!(
        "max_inflight_messages 100\nlistener 1884\n{like}connection up\naddress localhost:1883\ntopic a out 2\n"
    );
    let scenario = "title = 'T'\nstep = [{ wait = 1 }, { cut = 'up' }, { publish = { program = 'c', count = 30 } }, { wait = 1 }, \
                    { mend = 'up' }, { wait = 40 }]\nboard = [\
                    { name = 'far', conf = 'far.conf', program = [{ name = 't', kind = 'tally', topic = 'a' }] }, \
                    { name = 'near', conf = 'near.conf', program = [{ name = 'c', kind = 'counter', topic = 'a', rate = 0 }] }]\n";
    let files = [
        ("scenario.toml", scenario),
        ("near.conf", &near),
        ("far.conf", &format!("listener 1883\n{like}")),
    ];
    let said = answer(&files, &["sim", "--paths"]);
    assert_eq!(said.matches("to t (QoS 2): lost").count(), 10, "{said}");
    assert_says(&said, &["a broker lost", "`t` missed 10 of 30"], &["waits"]);
}

#[test]
fn looking_at_the_retained_messages_leaves_no_entry_in_the_trace() {
    let port = free_port();
    let conf = format!("listener {port} 127.0.0.1\nallow_anonymous true\npersistence true\n");
    let scenario = "title = 'T'\n[[board]]\nname = 'b'\nconf = 'b.conf'\n";
    let folder = folder(&[("scenario.toml", scenario), ("b.conf", &conf)]);
    let (said, status) =
        answer_in(folder.path(), &["run", "--data", "data", "--trace", "trace.jsonl"]);
    let trace = std::fs::read_to_string(folder.path().join("trace.jsonl")).expect("a trace");
    assert!(status == Some(0) && !trace.contains("twinboard-"), "{said}\n{trace}");
}

#[test]
fn what_a_mended_fault_still_delays_is_not_lost() {
    let delay = |cable| format!("fault = {{ cable = '{cable}', delay = {{ ms = 8000 }} }}");
    let narrow = "fault = { cable = 'tally2', bandwidth = { bytes_per_s = 5 } }";
    let simulated = &BOTH_WORLDS[..1];
    for (fault, repair, worlds) in [
        (&*delay("bridge_to_broker2"), "mend = 'bridge_to_broker2'", &BOTH_WORLDS[..]),
        (&*delay("tally2"), "mend = 'tally2'", simulated),
        (narrow, "mend = 'tally2'", simulated),
        ("disk_slow = { board = 'board2', ms = 8000 }", "disk_ok = 'board2'", simulated),
    ] {
        let connected = "wait_until = { connected = 'bridge_to_broker2' }";
        let publish = "publish = { program = 'counter', count = 1 }";
        let steps = [connected, "wait = 0.5", fault, publish, "wait = 0.5", repair];
        for world in worlds {
            let (said, _) = answer_in(with_script("counting", &steps).path(), world);
            assert_says(&said, &["PASSED"], &["lost"]);
        }
    }
}

#[test]
fn what_a_full_disk_makes_a_peer_repeat_is_not_reordered() {
    let steps = [
        "wait = 2",
        "disk_full = 'child1'",
        "publish = { program = 'shop', count = 40 }",
        "wait = 1",
        "disk_ok = 'child1'",
        "wait_until = { counted = { program = 'at_child1', received = 40, out_of_order = 0 } }\nwithin = 30",
    ];
    let folder = with_script("redundant-tree", &steps);
    let (said, status) = answer_in(folder.path(), &["sim", "--seeds", "0..40"]);
    assert_eq!(status, Some(0), "{said}");
}
