//! A whole server with three clients that say anything: the control commands, what they do to each other, the debugger of scripts.
//!
//! Whatever was said, the workers come to rest, and what a client hears is whole replies.

use resp::Decoder;
use resp::value::Limits;
use service::testing::{Node, Peer};

use crate::{first_line, lines_of_words};

/// What a command may be asked to allocate, and how long a script may run.
const BOUNDS: &str =
    "proto-max-bulk-len 1mb\nclient-output-buffer-limit normal 1mb 0 0\nlua-memory-limit 2mb\nlua-kill-after 5\n";
const SITE: &str = "site-name eu\nsite-peers us=127.0.0.1:1\nsite-serve-stale-data yes\n";
/// Lines of one input.
const MOST_LINES: usize = 48;

/// Commands, one a line as in `redis-cli`. An empty line is a pause, `@` with a digit chooses who speaks, and `!` hangs up. The first
/// byte chooses the number of threads, and whether the server is a node of a cluster.
pub fn clients(bytes: &[u8]) {
    let Some((&choice, text)) = bytes.split_first() else { return };
    converse(choice, "", lines_of_words(text));
}

/// A script whose lines are parted by semicolons, and behind it what is said to its debugger.
pub fn debugger(bytes: &[u8]) {
    let Some((&choice, text)) = bytes.split_first() else { return };
    let (script, typed) = first_line(text);
    let script: Vec<u8> = script.iter().map(|byte| if *byte == b';' { b'\n' } else { *byte }).collect();
    let mode: &[u8] = if choice & 4 == 0 { b"yes" } else { b"sync" };
    let start: [&[&[u8]]; 2] = [&[b"script", b"debug", mode], &[b"eval", &script, b"1", b"k", b"text"]];
    let start = start.iter().map(|words| words.iter().map(|word| word.to_vec()).collect());
    converse(choice & 1, "", start.chain(lines_of_words(typed)));
}

/// Commands for an active-active site, as for [`clients`]. Among them are the messages of its peer `us`.
pub fn site_merge(bytes: &[u8]) {
    let Some((&choice, text)) = bytes.split_first() else { return };
    converse(choice & 1, SITE, lines_of_words(text));
}

/// The bodies of rounds from site `us`, each a word of a line. They are compressed here, so that mutations reach their items.
pub fn site_round(bytes: &[u8]) {
    let hello = ["SITE", "HELLO", "us", "eu", "5"].map(|word| word.as_bytes().to_vec()).to_vec();
    let rounds = lines_of_words(bytes).flatten().flat_map(|body| {
        let words = ["SITE", "ROUND", "0", "0"].map(|word| word.as_bytes().to_vec());
        [hello.clone(), words.into_iter().chain([lz4_flex::block::compress_prepend_size(&body)]).collect()]
    });
    converse(1, SITE, rounds);
}

fn converse(choice: u8, directives: &str, lines: impl Iterator<Item = Vec<Vec<u8>>>) {
    let (threads, shards) = if choice & 1 == 0 { (1, 1) } else { (2, 4) };
    let config = format!("{BOUNDS}{directives}cluster-enabled {}", if choice & 2 == 0 { "no" } else { "yes" });
    Node::lend(&config, threads, shards, |mut node| {
        node.looks_take(1);
        let connect = |node: &mut Node<'_>, at: usize| node.connect_to(at % threads, "127.0.0.1:5000");
        let mut peers = [0, 1, 2].map(|at| connect(&mut node, at));
        let mut speaker = 0;
        for words in lines.take(MOST_LINES) {
            match words.first().map(Vec::as_slice) {
                None => node.pass(10_000),
                Some([b'@', digit]) => speaker = usize::from(*digit) % peers.len(),
                Some(b"!") => node.close(peers[speaker]),
                // It reads nothing, and takes seconds.
                Some(name) if name.eq_ignore_ascii_case(b"pfselftest") => {}
                Some(_) => {
                    let mut request = Vec::new();
                    resp::encode::command(&mut request, &words);
                    node.send(peers[speaker], &request);
                }
            }
            for (at, peer) in peers.iter_mut().enumerate() {
                if !listen(&mut node, *peer) {
                    *peer = connect(&mut node, at);
                }
            }
        }
        peers.into_iter().for_each(|peer| node.close(peer));
    });
}

/// Takes what there is for a client, and tells whether its connection goes on.
fn listen(node: &mut Node<'_>, peer: Peer) -> bool {
    let Some(bytes) = node.heard_bytes(peer) else { return false };
    if node.is_closing(peer) {
        node.close(peer);
        return false;
    }
    // A replica hears empty lines and files.
    if node.client(peer).is_some_and(|client| client.info.is(session::Flag::Replica)) {
        return true;
    }
    let (mut decoder, mut rest) = (Decoder::new(Limits { depth: 2000, ..Limits::default() }), &bytes[..]);
    while !rest.is_empty() {
        match decoder.decode(rest) {
            Ok((used, Some(_))) => rest = &rest[used..],
            other => panic!("{other:?} of {}", rest.escape_ascii()),
        }
    }
    true
}
