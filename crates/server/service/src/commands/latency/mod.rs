//! LATENCY: how long commands take, and what has held them up.
//!
//! | subcommand | tells of | from |
//! |---|---|---|
//! | HISTOGRAM | every call of a command | `stats::times` |
//! | LATEST, HISTORY, GRAPH, DOCTOR, RESET | what took longer than `latency-monitor-threshold` | `stats::spikes` |

use command::registry::{Lookup, RowId};
use node::server::Server;
use resp::args::{Args, OwnedArgs};
use resp::error;
use stats::times::Distribution;

use super::{Call, ControlBinding, Done, free};

mod doctor;
mod graph;

pub(super) const TABLE: &[ControlBinding] = &[
    free("latency|doctor", doctor),
    free("latency|graph", graph),
    free("latency|help", super::help::help),
    free("latency|histogram", histogram),
    free("latency|history", history),
    free("latency|latest", latest),
    free("latency|reset", reset),
];

fn latest(call: &mut Call<'_, '_>) -> Done {
    let events = call.executor.server.stats.latency.all();
    let out = &mut call.client.out;
    out.array(events.len());
    for (name, spikes) in events {
        let last = spikes.samples.back();
        out.array(6);
        out.bulk(name.as_bytes());
        out.integer(last.map_or(0, |sample| sample.second));
        out.integer(last.map_or(0, |sample| sample.millis as i64));
        out.integer(spikes.worst as i64);
        out.integer(spikes.sum as i64);
        out.integer(spikes.count as i64);
    }
    Ok(())
}

fn history(call: &mut Call<'_, '_>) -> Done {
    let samples = call.executor.server.stats.latency.of(call.args.at(2)).map_or_default(|(_, spikes)| spikes.samples);
    let out = &mut call.client.out;
    out.array(samples.len());
    for sample in samples {
        out.array(2);
        out.integer(sample.second);
        out.integer(sample.millis as i64);
    }
    Ok(())
}

fn graph(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let (name, spikes) =
        server.stats.latency.of(call.args.at(2)).ok_or_else(|| error::server::no_latency_samples(call.args.at(2)))?;
    let text = graph::draw(name, &spikes, server.engine.now().0 / 1000);
    call.client.out.verbatim(b"txt", text.as_bytes());
    Ok(())
}

fn doctor(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let text = doctor::report(&server.stats.latency, &call.executor.control().config, server.engine.now().0 / 1000);
    call.client.out.verbatim(b"txt", text.as_bytes());
    Ok(())
}

fn reset(call: &mut Call<'_, '_>) -> Done {
    let names: Vec<&[u8]> = call.args.from(2).iter().collect();
    let forgotten = call.executor.server.stats.latency.forget(&names);
    call.client.out.integer(forgotten as i64);
    Ok(())
}

fn histogram(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let asked = if call.args.len() == 2 {
        server.registry.iter().map(|(id, _)| id).collect()
    } else {
        named(server, call.args.from(2))
    };
    let known = asked.into_iter().map(|id| (server.registry.row(id).fullname, server.stats.command_times(id)));
    let known: Vec<(&str, Distribution)> = known.filter(|(_, times)| times.calls() > 0).collect();
    let out = &mut call.client.out;
    out.map(known.len());
    for (name, times) in known {
        let cumulative = times.cumulative();
        out.bulk(name.as_bytes());
        out.map(2);
        out.bulk(b"calls");
        out.integer(times.calls() as i64);
        out.bulk(b"histogram_usec");
        out.map(cumulative.len());
        for (micros, calls) in cumulative {
            out.integer(micros as i64);
            out.integer(calls as i64);
        }
    }
    Ok(())
}

/// The commands of these names, with the subcommands of containers. Names that are none are passed over.
fn named(server: &Server, names: Args<'_>) -> Vec<RowId> {
    let mut asked = Vec::new();
    for name in names.iter() {
        let words: Vec<&[u8]> = name.splitn(2, |byte| *byte == b'|').collect();
        let request = OwnedArgs::from_slices(&words);
        let found = match server.registry.lookup(&request.as_args()) {
            Lookup::Found(id) => Some(id),
            _ if words.len() == 1 => server.registry.by_fullname(&name.to_ascii_lowercase()),
            _ => None,
        };
        if let Some(id) = found {
            asked.push(id);
            asked.extend(server.registry.subcommands(id).map(|(id, _)| id));
        }
    }
    asked
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn every_call_is_in_the_histogram_of_its_command() {
        let mut node = Node::with_threads("", 2, 2);
        let (a, b) = (node.connect(), node.connect_to(1, "127.0.0.1:1"));
        for who in [a, b] {
            node.say(who, "SET k v");
            node.say(who, "CLIENT ID");
        }
        let of =
            |calls: u32| format!("*4\r\n$5\r\ncalls\r\n:{calls}\r\n$14\r\nhistogram_usec\r\n*2\r\n:1\r\n:{calls}\r\n");
        assert_eq!(node.say(a, "LATENCY HISTOGRAM nope set"), format!("*2\r\n$3\r\nset\r\n{}", of(2)));
        assert_eq!(node.say(a, "LATENCY HISTOGRAM client"), format!("*2\r\n$9\r\nclient|id\r\n{}", of(2)));
        assert_eq!(node.say(a, "LATENCY HISTOGRAM client|id"), format!("*2\r\n$9\r\nclient|id\r\n{}", of(2)));
        assert!(
            node.say(a, "INFO latencystats").contains("latency_percentiles_usec_set:p50=0.001,p99=0.001,p99.9=0.001")
        );
        node.say(a, "CONFIG RESETSTAT");
        assert_eq!(node.say(a, "LATENCY HISTOGRAM set client"), "*0\r\n");
        node.say(a, "CONFIG SET latency-tracking no");
        node.say(b, "SET k v");
        assert_eq!(node.say(a, "LATENCY HISTOGRAM set"), "*0\r\n");
    }

    #[test]
    fn slow_commands_are_events() {
        let mut node = Node::start("latency-monitor-threshold 100");
        let client = node.connect();
        assert_eq!(node.say(client, "LATENCY LATEST"), "*0\r\n");
        assert!(node.say(client, "LATENCY GRAPH command").starts_with("-ERR No samples available for event 'command'"));
        node.looks_take(150);
        node.say(client, "SET k v");
        node.looks_take(0);
        let latest = node.say(client, "LATENCY LATEST");
        assert!(latest.starts_with("*1\r\n*6\r\n$7\r\ncommand\r\n:") && latest.ends_with(":1\r\n"), "{latest}");
        assert!(node.say(client, "LATENCY HISTORY command").starts_with("*1\r\n*2\r\n:"));
        assert!(node.say(client, "LATENCY GRAPH command").contains("command - high "));
        assert!(node.say(client, "LATENCY DOCTOR").contains("1. command: 1 "));
        assert_eq!(node.say(client, "LATENCY RESET nope COMMAND"), ":1\r\n");
        assert_eq!(node.say(client, "LATENCY HISTORY command"), "*0\r\n");
    }
}
