//! The same random commands on our server and on a real Valkey, in step: every reply, every effect, every event and
//! the data at the end are the same.
//!
//! The laws say that we agree with ourselves; this says that we agree with those whom our users know.

use conformance::observer::Observer;
use e2e::workload::{Comparison, Workload, foundation};
use e2e::{Connection, Program, Reply, Server, dataset, words};

/// One of the two servers, and what looks at it.
struct Side {
    server: Server,
    client: Connection,
    control: Connection,
    observer: Observer,
}

impl Side {
    fn start(program: &Program, protocol: u8) -> Side {
        let server = Server::start_program(program, &["--repl-timeout", "86400"]);
        let mut control = server.connect();
        let observer = Observer::attach(server.port(), &mut control).unwrap();
        let mut client = server.connect();
        client.run(&format!("HELLO {protocol}"));
        client.pipeline(&foundation()).unwrap();
        let mut side = Side { server, client, control, observer };
        side.side_effects();
        side
    }

    /// Effects and events since the last look, moments left out.
    fn side_effects(&mut self) -> (Vec<String>, Vec<String>) {
        let seen = self.observer.look(&mut self.control).unwrap();
        let lines = |lines: &[String]| lines.iter().map(|line| without_moments(line)).collect();
        (lines(&seen.effects), lines(&seen.events))
    }
}

/// Commands that we tell our replicas in other words: those that older servers know too, or only what has changed.
const TOLD_OTHERWISE: &[&str] = &["MSETEX", "HGETDEL", "HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT"];

/// A relative expiry becomes a moment, which the two servers reach a little apart.
fn without_moments(line: &str) -> String {
    let words = line.split(' ').map(|word| {
        let moment = word.len() == 13 && word.starts_with('1') && word.bytes().all(|b| b.is_ascii_digit());
        if moment { "<moment>" } else { word }
    });
    words.collect::<Vec<_>>().join(" ")
}

fn in_step(seed: u64, protocol: u8, commands: usize) {
    let valkey = Program::valkey();
    let (mut ours, mut theirs) = (Side::start(&Program::ours(), protocol), Side::start(&valkey, protocol));
    let ports = [ours.server.port(), theirs.server.port()];
    let both_know = |name: &str| ports.iter().all(|&port| dataset::knows(&mut Connection::open(port).unwrap(), name));
    let mut workload =
        Workload::new(seed, both_know).only(|form| form.comparison != Comparison::Chance && !form.blocks());
    for number in 0..commands {
        let instance = workload.any();
        let line = words::join(&instance.words);
        let (one, other) = (ours.client.call(&instance.words).unwrap(), theirs.client.call(&instance.words).unwrap());
        let same = match instance.form.comparison {
            Comparison::Unordered => sorted(&one) == sorted(&other),
            _ if line.contains(" ALPHA") && matches!((&one, &other), (Reply::Array(_), Reply::Array(_))) => {
                collated(&one) == collated(&other)
            }
            _ if line.starts_with("XINFO GROUPS") => without_lag(&one) == without_lag(&other),
            _ => one == other,
        };
        assert!(same, "command {number}: {line}\nours:\n{one}\ntheirs:\n{other}");
        let (mut one, other) = (ours.side_effects(), theirs.side_effects());
        // Valkey does not propagate a new consumer that claims nothing.
        if matches!(instance.form.name(), "XCLAIM" | "XAUTOCLAIM") {
            one.0.retain(|effect| !effect.starts_with("XGROUP CREATECONSUMER "));
        }
        if !TOLD_OTHERWISE.contains(&instance.form.name()) {
            assert_eq!(one.0, other.0, "command {number}: {line}: effects, ours and theirs");
        }
        assert_eq!(one.1, other.1, "command {number}: {line}: events, ours and theirs");
        let last = number + 1 == commands;
        if last || number % 500 == 0 {
            let equal = dataset::digest(&ours.server) == dataset::digest(&theirs.server);
            assert!(equal, "after {line}:\n{}", dataset::differences(&ours.server, &theirs.server));
        }
    }
}

/// Valkey 9.1 counts trimmed entries as lag, which 9.2 and Redis do not. The specs check that field.
fn without_lag(reply: &Reply) -> String {
    let text = reply.to_string();
    let lines = text.lines().zip([""].into_iter().chain(text.lines()));
    lines
        .filter(|(line, before)| !line.contains("\"lag\"") && !before.ends_with("\"lag\""))
        .map(|(line, _)| line)
        .collect()
}

/// What Valkey's `SORT ... ALPHA` compares of each element: the bytes before the first zero. It orders equal ones arbitrarily, so
/// with `LIMIT` it may return another of them.
fn collated(reply: &Reply) -> Vec<Option<&[u8]>> {
    reply.items().iter().map(|item| item.bytes()?.split(|byte| *byte == 0).next()).collect()
}

fn sorted(reply: &Reply) -> Vec<String> {
    match reply {
        Reply::Map(pairs) => {
            let mut lines: Vec<String> = pairs.iter().map(|(key, value)| format!("{key} => {value}")).collect();
            lines.sort();
            lines
        }
        Reply::Array(items) | Reply::Set(items) => {
            let mut lines: Vec<String> = items.iter().map(Reply::to_string).collect();
            lines.sort();
            lines
        }
        other => vec![other.to_string()],
    }
}

#[test]
#[ignore = "slow tier: needs Valkey"]
fn in_step_with_valkey_in_resp2() {
    in_step(21, 2, 8000);
}

#[test]
#[ignore = "slow tier: needs Valkey"]
fn in_step_with_valkey_in_resp3() {
    in_step(22, 3, 8000);
}

/// How often each key was used, for every key that commands may name.
fn uses(client: &mut Connection) -> Vec<Option<i64>> {
    let keys = "snlhtz".chars().flat_map(|kind| (0..6).map(move |number| format!("{kind}:{number}")));
    let ask: Vec<Vec<String>> = keys.map(|key| vec!["OBJECT".to_owned(), "FREQ".to_owned(), key]).collect();
    let answers = client.pipeline(&ask).unwrap();
    answers.iter().map(|reply| if let Reply::Integer(count) = reply { Some(*count) } else { None }).collect()
}

/// What counts as a use of a key is what eviction goes by: also a write that does not come about, but no look from outside.
#[test]
#[ignore = "slow tier: needs Valkey"]
fn the_same_commands_use_the_same_keys() {
    let valkey = Program::valkey();
    let every_use_counts = ["--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", "0", "--lfu-decay-time", "0"];
    let servers = [Program::ours(), valkey].map(|program| Server::start_program(&program, &every_use_counts));
    let mut clients = [servers[0].connect(), servers[1].connect()];
    let both_know =
        |name: &str| servers.iter().all(|server| dataset::knows(&mut Connection::open(server.port()).unwrap(), name));
    // What chance or a timer decides touches other keys on each of them.
    let mut workload =
        Workload::new(23, both_know).only(|form| form.comparison != Comparison::Chance && !form.blocks());
    let mut before = [Vec::new(), Vec::new()];
    let mut apart = Vec::new();
    for number in 0..4000 {
        if number % 100 == 0 {
            // Counters end at 255.
            for (client, before) in clients.iter_mut().zip(&mut before) {
                client.run("FLUSHALL");
                client.pipeline(&foundation()).unwrap();
                *before = uses(client);
            }
        }
        let words = workload.any().words;
        let mut changed = [Vec::new(), Vec::new()];
        let mut failed = false;
        for (at, client) in clients.iter_mut().enumerate() {
            failed |= client.call(&words).unwrap().is_error();
            let after = uses(client);
            changed[at] = after.iter().zip(&before[at]).map(|(after, before)| after != before).collect();
            before[at] = after;
        }
        // Whether a key of the wrong type was used is nobody's concern.
        if !failed && changed[0] != changed[1] {
            apart.push(words::join(&words));
        }
    }
    assert!(apart.is_empty(), "they use other keys than the peer: {apart:#?}");
}
