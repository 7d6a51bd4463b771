//! Tests of `node::import`.

use std::assert_matches;
use std::sync::Arc;

use engine::lease::Taken;
use journal::ReplId;
use node::import::*;
use node::run::Executor;
use node::run::execution::busy::NoOtherClients;
pub use persistence::load::Refused;
use resp::args::OwnedArgs;
use session::{Client, ClientInfo};

use crate::testing::Node;

/// Imports the commands as one operation. Returns the refusals and what was journaled.
fn import(node: &Node, source: Source, lines: &[&str]) -> (Vec<Refused>, String) {
    let (server, mut refusals) = (node.server, Vec::new());
    server.journal.wake(ReplId::NONE);
    let start = server.journal.end();
    let mut executor = Executor::new(server, crate::commands::table(), 1);
    let mut client = Client::new(Arc::new(ClientInfo::new(99, 0, -1, 0)), true);
    let words = |line: &&str| OwnedArgs::from_slices(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    let commands: Vec<_> = lines.iter().map(words).collect();
    let commands = commands.iter().map(OwnedArgs::as_args);
    let resolved = Resolved::resolve(server, source, &mut Renamed::default(), commands);
    assert_eq!(resolved.lock(&mut executor, &mut client), Taken::Yes);
    resolved.run(&mut executor, &mut client, &mut NoOtherClients, |_, event| {
        if let Event::Refused(_, refusal) = event {
            refusals.push(refusal);
        }
    });
    resolved.commit(&mut executor, &mut client);
    executor.lease.release();
    assert!(client.out.is_empty());
    let journaled = server.journal.read(start, usize::MAX).expect("it is awake").pieces.concat();
    (refusals, String::from_utf8_lossy_owned(journaled))
}

#[test]
fn only_a_migration_is_journaled() {
    for (source, is_journaled) in [(Source::Primary, false), (Source::Migration, true)] {
        let mut node = Node::with_threads("", 1, 8);
        let (refusals, journaled) = import(&node, source, &["MULTI", "SELECT 1", "SET a 1", "SET b 2", "EXEC"]);
        assert_eq!(refusals, []);
        assert_eq!(journaled.matches("SET").count(), if is_journaled { 2 } else { 0 }, "{journaled}");
        let client = node.connect();
        node.say(client, "SELECT 1");
        assert_eq!(node.say(client, "GET b"), "$1\r\n2\r\n");
    }
}

#[test]
fn a_migration_runs_no_script_and_reports_what_fails() {
    let node = Node::start("");
    let (refusals, journaled) = import(&node, Source::Migration, &["EVAL return 0", "SELECT 99", "NONE"]);
    assert_matches!(refusals[..], [Refused::Unknown(_), Refused::Failed(_), Refused::Unknown(_)], "{refusals:?}");
    assert_eq!(journaled, "");
}
