//! Where a message goes, as text.

use crate::lint::Route;

/// One paragraph for each broker where the message may be published.
pub fn text(routes: &[Route]) -> String {
    let mut text = String::new();
    for Route { broker, topic, qos, arrivals, clients, ends, loops } in routes {
        text += &format!("`{topic}`, published at {broker} with {qos}:\n");
        for one in arrivals {
            text += &format!(
                "  {} gets `{}` with {} by {}:{} (`{}`)\n",
                one.broker, one.topic, one.qos, one.file, one.line, one.rule
            );
        }
        for one in clients {
            let (broker, client) = (&one.broker, &one.client);
            text +=
                &format!("  client {client} at {broker} gets `{}` with {}\n", one.topic, one.qos);
        }
        if arrivals.is_empty() && clients.is_empty() {
            text += "  it goes nowhere else\n";
        }
        for end in ends {
            let (broker, bridge) = (&end.broker, &end.bridge);
            let place = if bridge.is_empty() {
                format!("at {broker}")
            } else {
                format!("not over bridge {bridge} from {broker}")
            };
            text += &format!("  {place}: {}\n", end.why);
        }
        if *loops {
            text += "  It comes back to a broker again and again: this is a loop.\n";
        }
    }
    let lines: Vec<_> = text.lines().map(|line| crate::mqtt::visible(line.to_owned())).collect();
    let counted = lines.chunk_by(|one, other| one == other).map(|equal| match equal.len() {
        1 => format!("{}\n", equal[0]),
        count => format!("{}, {count} times\n", equal[0]),
    });
    counted.collect()
}
