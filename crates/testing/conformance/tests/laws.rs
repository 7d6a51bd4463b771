//! Laws that every data command obeys, tried with random arguments. A new command faces them as soon as it has a
//! row in the workload's table; the last test sees to it that it has one.

use conformance::observer::Observer;
use e2e::workload::{Comparison, Form, Workload, foundation};
use e2e::{Connection, Program, Reply, Server, dataset, wait, words};
use std::collections::{BTreeMap, BTreeSet};

/// How the server holds its strings.
#[derive(Clone, Copy, PartialEq)]
enum Values {
    Plain,
    Compressed,
}

impl Values {
    /// Called between commands.
    fn prepare(self, client: &mut Connection) {
        if self == Values::Compressed {
            dataset::compress(client);
        }
    }

    /// The plain run has already tried the arguments, and the digests take most of the time.
    fn rounds(self, plain: usize) -> usize {
        if self == Values::Plain { plain } else { plain / 3 }
    }

    /// Scales a count that a run must reach. With fewer rounds and forms it has about a tenth of the commands.
    fn least(self, plain: usize) -> usize {
        if self == Values::Plain { plain } else { plain / 10 }
    }

    /// With compressed values, only the forms that mostly meet strings are worth their time.
    fn concern(self, form: &Form) -> bool {
        self == Values::Plain
            || ["<string>", "<number>", "<hll>", "<pattern>", "<key>"].iter().any(|kind| form.text.contains(kind))
    }
}

/// Tests each law with plain and with compressed values.
macro_rules! laws {
    ($($law:ident,)*) => {$(
        mod $law {
            #[test]
            #[cfg_attr(not(long_tests), ignore = "long")]
            fn plain() {
                super::$law(super::Values::Plain);
            }

            #[test]
            #[cfg_attr(not(long_tests), ignore = "long")]
            fn compressed() {
                e2e::rubellite_only!("value-compression");
                super::$law(super::Values::Compressed);
            }
        }
    )*};
}

laws! {
    commands_that_say_they_read_only_read,
    on_a_node_of_a_cluster_what_says_that_it_only_reads_does_and_what_fails_changes_nothing,
    a_command_that_fails_changes_nothing,
    what_changes_the_data_is_propagated,
    a_command_touches_only_the_keys_that_it_names,
    a_script_that_was_killed_has_never_run,
    encodings_cannot_be_told_from_replies,
    a_replica_with_other_encodings_has_the_same_data,
    both_protocols_say_the_same,
    histories_of_several_connections_replay_to_the_same_data,
    transactions_on_several_threads_answer_as_if_one_after_another,
}

/// A server, the workload of the commands that it knows, and what it says about them.
struct Court {
    server: Server,
    client: Connection,
    workload: Workload,
    flags: BTreeMap<String, BTreeSet<String>>,
    values: Values,
}

impl Drop for Court {
    fn drop(&mut self) {
        if self.values == Values::Compressed && !std::thread::panicking() {
            dataset::assert_compressed(&self.server, 30);
        }
    }
}

impl Court {
    fn convene(values: Values, seed: u64, settings: &[&str]) -> Court {
        let settings = [&["--repl-timeout", "86400"], settings].concat();
        Self::before(values, Server::start_program(&Program::ours(), &settings), seed)
    }

    /// The same on a node that has all slots of a cluster of its own.
    fn convene_node(values: Values, seed: u64) -> Court {
        let settings = ["--cluster-enabled", "yes", "--cluster-databases", "16"];
        let server = Server::start_program(&Program::ours(), &settings);
        let mut client = server.connect();
        client.run("CLUSTER ADDSLOTSRANGE 0 16383");
        wait::until("the node serves", || client.run("CLUSTER INFO").text().contains("cluster_state:ok"));
        Self::before(values, server, seed)
    }

    fn before(values: Values, server: Server, seed: u64) -> Court {
        let mut client = server.connect();
        let flags = flags(&mut client);
        let workload = workload(seed, &flags).only(|form| !form.blocks() && values.concern(form));
        if values == Values::Compressed {
            client.expect("CONFIG SET value-compression yes", "OK");
        }
        client.pipeline(&foundation()).unwrap();
        Court { server, client, workload, flags, values }
    }

    fn has_flag(&self, form: &Form, flag: &str) -> bool {
        self.flags[form.name()].contains(flag)
    }

    fn digest(&mut self) -> String {
        self.client.run("DEBUG DIGEST").text()
    }

    /// Runs an instance of every form that many times.
    fn run_all(&mut self, times: usize, mut verdict: impl FnMut(&mut Court, &Trial)) {
        for _ in 0..self.values.rounds(times) {
            for form in 0..self.workload.forms().len() {
                let words = self.workload.of(form).words;
                self.values.prepare(&mut self.client);
                let reply = self.client.call(&words).unwrap();
                verdict(self, &Trial { form, words, reply });
            }
        }
    }

    /// The same, and the verdict is told whether the instance has changed the data. It changes nothing itself.
    fn try_all(&mut self, times: usize, mut verdict: impl FnMut(&Court, &Trial, bool)) {
        if self.values == Values::Compressed {
            // The large collections would only slow the digests down.
            for number in [1, 3, 5] {
                self.client.run(&"DEL l:# h:# t:# z:# e:#".replace('#', &number.to_string()));
            }
        }
        let mut before = self.digest();
        self.run_all(times, |court, trial| {
            let after = court.digest();
            verdict(court, trial, after != before);
            before = after;
        });
    }
}

fn workload(seed: u64, flags: &BTreeMap<String, BTreeSet<String>>) -> Workload {
    let forms = if Program::ours().is_rubellite() { Workload::strict } else { Workload::new };
    forms(seed, &|name: &str| flags.contains_key(name))
}

struct Trial {
    form: usize,
    words: Vec<Vec<u8>>,
    reply: Reply,
}

impl Trial {
    fn line(&self) -> String {
        words::join(&self.words)
    }
}

/// Every command's flags, by upper-case name, with those of its keys (`RW`) and of its subcommands.
fn flags(client: &mut Connection) -> BTreeMap<String, BTreeSet<String>> {
    let reply = client.run("COMMAND");
    reply.items().iter().map(|row| (row.items()[0].text().to_uppercase(), flags_of(row))).collect()
}

fn flags_of(row: &Reply) -> BTreeSet<String> {
    let row = row.items();
    let mut flags: BTreeSet<String> = row[2].items().iter().map(Reply::text).collect();
    for key in row[8].items() {
        let at = key.items().iter().position(|name| name.text() == "flags").expect("keys have flags");
        flags.extend(key.items()[at + 1].items().iter().map(Reply::text));
    }
    flags.extend(row[9].items().iter().flat_map(flags_of));
    flags
}

fn commands_that_say_they_read_only_read(values: Values) {
    let mut court = Court::convene(values, 11, &[]);
    court.try_all(30, |court, trial, changed| {
        let form = &court.workload.forms()[trial.form];
        // What is not a write is held to the same: the containers (OBJECT) and what looks at no key.
        // PFCOUNT keeps the count in the value, and says so.
        if !court.has_flag(form, "write") && !court.has_flag(form, "RW") {
            assert!(!changed, "{} changed the data", trial.line());
        }
    });
}

fn on_a_node_of_a_cluster_what_says_that_it_only_reads_does_and_what_fails_changes_nothing(values: Values) {
    let mut court = Court::convene_node(values, 15);
    let (mut failed, mut crossed) = (0, 0);
    court.try_all(20, |court, trial, changed| {
        let form = &court.workload.forms()[trial.form];
        if trial.reply.is_error() {
            failed += 1;
            crossed += usize::from(trial.reply.to_string().contains("CROSSSLOT"));
        }
        let reads = !court.has_flag(form, "write") && !court.has_flag(form, "RW");
        if trial.reply.is_error() || reads {
            assert!(!changed, "{} changed the data", trial.line());
        }
    });
    assert!(
        failed > crossed && crossed > values.least(50),
        "{failed} commands failed, {crossed} of them for their keys' slots"
    );
}

fn a_command_that_fails_changes_nothing(values: Values) {
    let mut court = Court::convene(values, 12, &[]);
    let mut failed = 0;
    court.try_all(30, |_, trial, changed| {
        if trial.reply.is_error() {
            failed += 1;
            assert!(!changed, "{} failed with {} and changed the data", trial.line(), trial.reply);
        }
    });
    assert!(failed > values.least(100), "only {failed} commands failed: the law was hardly tried");
}

/// What changes the data is told to replicas; what does not is not, unless it is a change that the digest cannot
/// see (an expiry time that moves).
fn what_changes_the_data_is_propagated(values: Values) {
    let mut court = Court::convene(values, 13, &[]);
    let mut control = court.server.connect();
    let mut observer = Observer::attach(court.server.port(), &mut control).unwrap();
    court.try_all(30, |court, trial, changed| {
        let seen = observer.look(&mut control).unwrap();
        let form = &court.workload.forms()[trial.form];
        if changed {
            assert!(!seen.effects.is_empty(), "{} changed the data and told no one", trial.line());
        }
        if trial.reply.is_error() || !court.has_flag(form, "write") && !court.has_flag(form, "RW") {
            assert!(seen.effects.is_empty(), "{} answered {} and sent {:?}", trial.line(), trial.reply, seen.effects);
        }
    });
}

/// Only keys that COMMAND GETKEYS names change.
fn a_command_touches_only_the_keys_that_it_names(values: Values) {
    let mut court = Court::convene(values, 14, &[]);
    let universe: Vec<Vec<u8>> =
        "snlhtz".chars().flat_map(|kind| (0..6).map(move |number| format!("{kind}:{number}").into_bytes())).collect();
    let look: Vec<Vec<u8>> = [vec![b"DEBUG".to_vec(), b"DIGEST-VALUE".to_vec()], universe.clone()].concat();
    let mut before = court.client.call(&look).unwrap();
    for round in 0..values.rounds(20) * court.workload.forms().len() {
        let words = court.workload.of(round % court.workload.forms().len()).words;
        values.prepare(&mut court.client);
        court.client.call(&words).unwrap();
        let after = court.client.call(&look).unwrap();
        let changed: Vec<&Vec<u8>> = universe
            .iter()
            .zip(before.items().iter().zip(after.items()))
            .filter(|(_, (before, after))| before != after)
            .map(|(key, _)| key)
            .collect();
        if !changed.is_empty() {
            let ask: Vec<Vec<u8>> = [vec![b"COMMAND".to_vec(), b"GETKEYS".to_vec()], words.clone()].concat();
            let named = court.client.call(&ask).unwrap();
            for key in changed {
                let known = named.items().iter().any(|name| name.bytes() == Some(key));
                assert!(known, "{} changed {} and names {named}", words::join(&words), words::quote(key));
            }
        }
        before = after;
    }
}

/// Whatever a script has done when it is killed: nobody can find a trace of it.
fn a_script_that_was_killed_has_never_run(values: Values) {
    if !Program::ours().is_rubellite() {
        return;
    }
    const SCRIPT: &str = "local at = 1
        while ARGV[at] do
            local n = tonumber(ARGV[at])
            redis.pcall(unpack(ARGV, at + 1, at + n))
            at = at + n + 1
        end
        while true do end";
    let mut court = Court::convene(values, 19, &["--busy-reply-threshold", "1", "--threads", "2"]);
    court.workload = workload(19, &court.flags).only(|form| {
        !form.blocks() && values.concern(form) && !["FLUSHALL", "FLUSHDB", "SWAPDB"].contains(&form.name())
    });
    let mut control = court.server.connect();
    let mut observer = Observer::attach(court.server.port(), &mut control).unwrap();
    let mut script = court.server.connect();
    for round in 0..60 {
        let commands = Vec::from_fn(1 + round % 40, |_| court.workload.any().words);
        let counted = |words: &Vec<Vec<u8>>| [vec![words.len().to_string().into_bytes()], words.clone()].concat();
        let eval = [&b"EVAL"[..], SCRIPT.as_bytes(), b"0"].map(<[u8]>::to_vec);
        let shown: Vec<String> = commands.iter().map(|words| words::join(words)).collect();
        observer.look(&mut control).unwrap();
        let before = court.digest();
        values.prepare(&mut court.client);
        script.send(&[eval.to_vec(), commands.iter().flat_map(counted).collect()].concat()).unwrap();
        wait::until("the script can be killed", || court.client.run("SCRIPT KILL").to_string() == "OK");
        let reply = script.receive().unwrap().to_string();
        assert!(reply.contains("killed by user"), "{reply}");
        assert_eq!(before, court.digest(), "{}", shown.join("\n"));
        let seen = observer.look(&mut control).unwrap();
        assert!(seen.effects.is_empty(), "{}\nsent {:?}", shown.join("\n"), seen.effects);
        // The next one finds other data.
        court.client.pipeline(&commands).unwrap();
    }
}

/// The settings with which no value has a small encoding.
const LARGE_ENCODINGS: &[&str] = &[
    "--hash-max-listpack-entries",
    "0",
    "--set-max-intset-entries",
    "0",
    "--set-max-listpack-entries",
    "0",
    "--zset-max-listpack-entries",
    "0",
    "--list-max-listpack-size",
    "1",
];

/// Limits of the small encodings change how values are stored, not what they are: two servers with different limits
/// answer alike and end alike.
fn encodings_cannot_be_told_from_replies(values: Values) {
    let mut small = Court::convene(Values::Plain, 15, &[]);
    let mut large = Court::convene(values, 15, LARGE_ENCODINGS);
    let exact = |form: &Form| form.comparison != Comparison::Chance && !form.blocks();
    let mut workload = workload(15, &small.flags).only(exact);
    for _ in 0..6000 {
        let instance = workload.any();
        let comparison = instance.form.comparison;
        let line = words::join(&instance.words);
        values.prepare(&mut large.client);
        let one = small.client.call(&instance.words).unwrap();
        let other = large.client.call(&instance.words).unwrap();
        match comparison {
            Comparison::Unordered => assert_eq!(sorted(&one), sorted(&other), "{line}"),
            _ => assert_eq!(one, other, "{line}"),
        }
    }
    assert_eq!(small.digest(), large.digest());
}

/// A load can give a value another encoding. So a write whose result depends on that, or on chance, journals the result.
fn a_replica_with_other_encodings_has_the_same_data(values: Values) {
    e2e::rubellite_only!("effects that are independent of encodings");
    for (ours, theirs) in [(&[][..], LARGE_ENCODINGS), (LARGE_ENCODINGS, &[][..])] {
        let mut court = Court::convene(values, 20, &[ours, &["--repl-diskless-sync-delay", "0"]].concat());
        let writes = |form: &Form| court.has_flag(form, "write") || court.has_flag(form, "RW");
        let mut workload = workload(20, &court.flags).only(|it| !it.blocks() && values.concern(it) && writes(it));
        let replica = Server::start_program(&Program::ours(), theirs);
        replica.follow(court.server.port());
        replica.wait_for_sync();
        let mut reader = replica.connect();
        // Fewer rounds compress too few values for the check at the end.
        for round in 0..values.rounds(12).max(6) {
            for form in 0..workload.forms().len() {
                // Ranges by member also meet sets with different scores, where few bounds show a difference.
                let is_lexical = workload.forms()[form].text.contains("<lexbound>");
                for attempt in 0..if is_lexical { 10 } else { 1 } {
                    let mut words = workload.of(form).words;
                    if attempt > 0 {
                        let pairs = (0..40).map(|n| format!(" {} member:{n}", (n * 7 + round) % 5));
                        court.client.run(&format!("ZADD scored{}", String::from_iter(pairs)));
                        words.iter_mut().filter(|it| it.starts_with(b"x:")).for_each(|it| *it = b"scored".to_vec());
                    }
                    values.prepare(&mut court.client);
                    court.client.call(&words).unwrap();
                    court.client.expect("WAIT 1 0", "(integer) 1");
                    assert_eq!(court.digest(), reader.run("DEBUG DIGEST").text(), "{}", words::join(&words));
                }
            }
        }
    }
}

fn sorted(reply: &Reply) -> Vec<String> {
    if reply.is_error() {
        return vec![reply.to_string()];
    }
    let mut lines: Vec<String> = reply.items().iter().map(Reply::to_string).collect();
    lines.sort();
    lines
}

/// RESP3 says the same as RESP2 in richer types. Where scores come in pairs in one and flat in the other, the pairs
/// are made flat first.
fn both_protocols_say_the_same(values: Values) {
    let mut court = Court::convene(values, 16, &[]);
    let mut three = court.server.connect();
    three.run("HELLO 3");
    let readonly: BTreeSet<String> =
        court.flags.iter().filter(|(_, flags)| flags.contains("readonly")).map(|(name, _)| name.clone()).collect();
    court.run_all(30, |court, trial| {
        let form = &court.workload.forms()[trial.form];
        if !readonly.contains(form.name()) || form.comparison == Comparison::Chance {
            return;
        }
        let rich = three.call(&trial.words).unwrap();
        assert_eq!(
            flat(&trial.reply.clone().in_resp2()),
            flat(&rich.in_resp2()),
            "{} in RESP2 and in RESP3",
            trial.line()
        );
    });
}

/// The leaves of a reply, nesting forgotten.
fn flat(reply: &Reply) -> Vec<String> {
    match reply {
        Reply::Array(items) => items.iter().flat_map(flat).collect(),
        Reply::Nil | Reply::NilArray => vec!["(nil)".to_string()],
        other => vec![other.to_string()],
    }
}

/// The stream that replicas get, run command by command on an empty server, gives the same data; and so do the
/// snapshot and every single key's DUMP.
fn histories_of_several_connections_replay_to_the_same_data(values: Values) {
    let settings: &[&str] = if Program::ours().is_rubellite() { &["--threads", "3"] } else { &[] };
    let mut court = Court::convene(values, 17, settings);
    let mut control = court.server.connect();
    let mut observer = Observer::attach(court.server.port(), &mut control).unwrap();
    let replay = Server::start_program(&Program::ours(), &[]);
    let mut replayer = replay.connect();
    replayer.pipeline(&foundation()).unwrap();
    let flags = &court.flags;
    for round in 0..5 {
        std::thread::scope(|scope| {
            for seed in 0..4 {
                let server = &court.server;
                scope.spawn(move || {
                    let mut workload = workload(round * 100 + seed, flags).only(|form| values.concern(form));
                    let mut client = server.connect();
                    for batch in 0..20 {
                        let mut commands = Vec::from_fn(100, |_| workload.any().words);
                        if batch % 2 == 0 {
                            commands.insert(0, vec![b"MULTI".to_vec()]);
                            commands.push(vec![b"EXEC".to_vec()]);
                        }
                        client.pipeline(&commands).unwrap();
                        values.prepare(&mut client);
                    }
                });
            }
        });
        let seen = observer.look(&mut control).unwrap();
        let mut commands: Vec<Vec<Vec<u8>>> = seen.stream.iter().map(|line| words::split(line).unwrap()).collect();
        // Replicas and files are obeyed, and pass LIMIT over; the client that replays here is not.
        for command in commands
            .iter_mut()
            .filter(|command| command[0].eq_ignore_ascii_case(b"XADD") || command[0].eq_ignore_ascii_case(b"XTRIM"))
        {
            if let Some(at) = command.iter().take(7).position(|word| word == b"LIMIT") {
                command.drain(at..at + 2);
            }
        }
        for (command, reply) in commands.iter().zip(replayer.pipeline(&commands).unwrap()) {
            assert!(!reply.is_error(), "{} was propagated and answers {reply}", words::join(command));
        }
        let equal = dataset::digest(&court.server) == dataset::digest(&replay);
        assert!(equal, "round {round}:\n{}", dataset::differences(&court.server, &replay));
    }
    let memory = court.digest();
    dataset::reload(&mut court.client, "RELOAD");
    assert_eq!(court.digest(), memory, "a snapshot keeps everything");
    values.prepare(&mut court.client);
    let keys = court.client.run("KEYS *");
    for key in keys.items() {
        let key = words::quote(key.bytes().unwrap());
        // DUMP leaves the expiry time to RESTORE's caller.
        court.client.run(&format!("PERSIST {key}"));
        let payload = words::quote(court.client.run(&format!("DUMP {key}")).bytes().unwrap());
        court.client.expect(&format!("RESTORE copy 0 {payload} REPLACE"), "OK");
        let original = court.client.run(&format!("DEBUG DIGEST-VALUE {key}"));
        assert_eq!(court.client.run("DEBUG DIGEST-VALUE copy"), original, "{key}");
    }
}

/// How much more than in a daily run random histories are to do: `RUBELLITE_SCALE`.
fn scale() -> usize {
    std::env::var("RUBELLITE_SCALE").ok().and_then(|text| text.parse().ok()).unwrap_or(1)
}

/// A transaction as its client saw it.
struct Transaction {
    commands: Vec<Vec<Vec<u8>>>,
    comparisons: Vec<Comparison>,
    replies: Vec<Reply>,
}

impl Transaction {
    /// Asserts that the replies were the same another time; says how many.
    fn compare(&self, again: &[Reply]) -> usize {
        assert_eq!(self.replies.len(), again.len());
        let each = self.commands.iter().zip(&self.comparisons);
        for ((command, comparison), (first, again)) in each.zip(self.replies.iter().zip(again)) {
            let line = words::join(command);
            match comparison {
                Comparison::Unordered => assert_eq!(sorted(first), sorted(again), "{line}"),
                _ => assert_eq!(first, again, "{line}"),
            }
        }
        again.len()
    }
}

fn transactions_on_several_threads_answer_as_if_one_after_another(values: Values) {
    assert_serializable(values, &Program::ours());
}

/// Valkey as the model cannot share our bugs.
#[test]
#[ignore = "slow tier: needs Valkey"]
fn transactions_on_several_threads_answer_as_valkey_does_one_after_another() {
    assert_serializable(Values::Plain, &Program::valkey());
}

/// Strict serializability. Each transaction ends with a mark, so the stream tells in which order they took effect.
/// One client that runs the same transactions in that order, on a server of its own, gets the very same replies.
fn assert_serializable(values: Values, model: &Program) {
    const CLIENTS: usize = 4;
    const TRANSACTIONS: usize = 1500;
    let settings: &[&str] = if Program::ours().is_rubellite() { &["--threads", "3"] } else { &[] };
    let mut court = Court::convene(values, 18, settings);
    let mut control = court.server.connect();
    let mut observer = Observer::attach(court.server.port(), &mut control).unwrap();
    let model = Server::start_program(model, &[]);
    let mut one_client = model.connect();
    one_client.pipeline(&foundation()).unwrap();
    court.flags.retain(|name, _| dataset::knows(&mut one_client, name));
    let flags = &court.flags;
    let mut compared = 0;
    for round in 0..scale() {
        let clients: Vec<Vec<Transaction>> = std::thread::scope(|scope| {
            let workers = Vec::from_fn(CLIENTS, |client| {
                let server = &court.server;
                scope.spawn(move || {
                    let workload = Workload::new((round * CLIENTS + client) as u64, |name| flags.contains_key(name));
                    // To a peer's SORT a word ends at a zero byte, and so its order is a matter of chance.
                    let exact = |form: &Form| form.comparison != Comparison::Chance && !form.name().starts_with("SORT");
                    let workload = workload.only(|form| exact(form) && values.concern(form));
                    transactions(values, &mut server.connect(), workload, client, TRANSACTIONS)
                })
            });
            workers.into_iter().map(|worker| worker.join().unwrap()).collect()
        });
        let seen = observer.look(&mut control).unwrap();
        let order: Vec<(usize, usize)> = seen.stream.iter().filter_map(|line| mark(line)).collect();
        assert_eq!(order.len(), CLIENTS * TRANSACTIONS, "every transaction leaves its mark");
        let ordered: Vec<&Transaction> = order.iter().map(|&(client, number)| &clients[client][number]).collect();
        for batch in ordered.chunks(100) {
            let commands: Vec<&[Vec<Vec<u8>>]> = batch.iter().map(|transaction| &transaction.commands[..]).collect();
            for (transaction, again) in batch.iter().zip(run_transactions(&mut one_client, &commands)) {
                compared += transaction.compare(&again);
            }
        }
        let equal = dataset::digest(&court.server) == dataset::digest(&model);
        assert!(equal, "round {round}:\n{}", dataset::differences(&court.server, &model));
    }
    assert!(compared > CLIENTS * TRANSACTIONS, "only {compared} replies were compared");
    println!("{compared} replies in {} transactions were the same", scale() * CLIENTS * TRANSACTIONS);
}

/// Runs random transactions, each ended by the client's mark, a few at a time so that the clients' overlap.
fn transactions(
    values: Values,
    connection: &mut Connection,
    mut workload: Workload,
    client: usize,
    count: usize,
) -> Vec<Transaction> {
    let mut done: Vec<Transaction> = Vec::new();
    for number in 0..count {
        let (mut commands, mut comparisons) = (Vec::new(), Vec::new());
        for _ in 0..1 + number % 4 {
            let instance = workload.any();
            comparisons.push(instance.form.comparison);
            commands.push(instance.words);
        }
        commands.push(vec![b"SET".to_vec(), b"mark".to_vec(), format!("{client}:{number}").into_bytes()]);
        comparisons.push(Comparison::Exact);
        done.push(Transaction { commands, comparisons, replies: Vec::new() });
    }
    for batch in done.chunks_mut(16) {
        let commands: Vec<&[Vec<Vec<u8>>]> = batch.iter().map(|transaction| &transaction.commands[..]).collect();
        values.prepare(connection);
        let replies = run_transactions(connection, &commands);
        for (transaction, replies) in batch.iter_mut().zip(replies) {
            transaction.replies = replies;
        }
    }
    done
}

/// Runs transactions in one pipeline; returns what each one's EXEC answered.
fn run_transactions(connection: &mut Connection, transactions: &[&[Vec<Vec<u8>>]]) -> Vec<Vec<Reply>> {
    let mut framed = Vec::new();
    for commands in transactions {
        framed.push(vec![b"MULTI".to_vec()]);
        framed.extend_from_slice(commands);
        framed.push(vec![b"EXEC".to_vec()]);
    }
    let replies = connection.pipeline(&framed).unwrap();
    let mut answered = replies.into_iter();
    let each = transactions.iter().map(|commands| {
        let exec = answered.nth(commands.len() + 1).expect("EXEC is answered");
        exec.items().to_vec()
    });
    each.collect()
}

/// The client and the number in a mark of the stream.
fn mark(line: &str) -> Option<(usize, usize)> {
    let (client, number) = line.strip_prefix("SET mark ")?.split_once(':')?;
    Some((client.parse().ok()?, number.parse().ok()?))
}

/// Too few and too many words are refused before anything else is looked at.
#[test]
fn arity_is_checked_first() {
    let tried = try_arities(&Server::start(&[]));
    assert!(tried > 200, "only {tried} calls were tried");
}

/// The same for the table of a Sentinel, containers' subcommands among it.
#[test]
fn arity_is_checked_first_by_a_sentinel() {
    let tried = try_arities(&Server::sentinel(&Program::ours(), "bind 127.0.0.1\nport PORT\n"));
    assert!(tried > 50, "only {tried} calls were tried");
}

fn try_arities(server: &Server) -> usize {
    let mut client = server.connect();
    let table = client.run("COMMAND");
    let mut rows: Vec<(String, i64)> = Vec::new();
    for row in table.items() {
        let row = row.items();
        rows.push((row[0].text(), row[1].integer()));
        rows.extend(row[9].items().iter().map(|row| (row.items()[0].text(), row.items()[1].integer())));
    }
    let mut tried = 0;
    for (name, arity) in rows {
        if name == "exec" {
            // Its own error wraps this one.
            continue;
        }
        let parts: Vec<&str> = name.split('|').collect();
        let fewest = arity.unsigned_abs() as usize;
        let wrong: Vec<usize> = match arity {
            0.. => vec![fewest + 1, fewest.saturating_sub(1)],
            _ => vec![fewest.saturating_sub(1)],
        };
        for count in wrong.into_iter().filter(|&count| count >= parts.len()) {
            let given = parts.iter().map(|part| part.to_string());
            let words: Vec<String> = given.chain((parts.len()..count).map(|n| n.to_string())).collect();
            let reply = client.call(&words).unwrap().to_string();
            let expected = format!("(error) ERR wrong number of arguments for '{name}' command");
            assert_eq!(reply, expected, "{words:?}");
            tried += 1;
        }
    }
    tried
}

/// Data commands that the workload leaves out, and why.
const NOT_IN_THE_WORKLOAD: &[(&str, &str)] = &[
    ("FLUSHALL", "leaves nothing to compare"),
    ("FLUSHDB", "leaves nothing to compare"),
    ("SWAPDB", "moves the data from under the other connections"),
    ("MIGRATE", "needs a second server"),
    ("PFSELFTEST", "touches no key, and takes seconds"),
    ("RESTORE", "needs a payload; tried with every key's DUMP"),
    ("RESTORE-ASKING", "needs a payload"),
];

#[test]
fn every_data_command_stands_before_the_court() {
    let server = Server::start(&[]);
    let known = flags(&mut server.connect());
    let groups = server.connect().run("COMMAND DOCS");
    let tried: BTreeSet<&str> = Workload::strict(0, |_| true).forms().iter().map(Form::name).collect();
    // The commands of the built-in modules have their own crates' tests, and `testing/e2e/tests/quick/types.rs`.
    let modules = server.run("MODULE LIST");
    let commands_of =
        |module: &Reply| server.run(&format!("COMMAND LIST FILTERBY MODULE {}", module.items()[1].text()));
    let lists: Vec<Reply> = modules.items().iter().map(commands_of).collect();
    let of_modules: BTreeSet<String> = lists.iter().flat_map(Reply::items).map(|it| it.text().to_uppercase()).collect();
    let not_of_keys = ["server", "scripting", "cluster"];
    for entry in groups.items().as_chunks::<2>().0 {
        let name = entry[0].text().to_uppercase();
        let docs: Vec<String> = entry[1].items().iter().map(Reply::to_string).collect();
        let group =
            docs.iter().position(|word| word == "\"group\"").map(|at| docs[at + 1].trim_matches('"').to_string());
        let is_data = group.is_some_and(|group| !not_of_keys.contains(&group.as_str()));
        let touches_data = known.get(&name).is_some_and(|f| f.contains("write") || f.contains("readonly"));
        let excused = of_modules.contains(&name) || NOT_IN_THE_WORKLOAD.iter().any(|(other, _)| *other == name);
        assert!(
            !(is_data && touches_data) || excused || tried.contains(name.as_str()),
            "{name} has no row in the workload"
        );
    }
}
