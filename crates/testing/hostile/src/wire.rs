//! What comes from a socket: requests of clients, replies of servers that our tools ask, packets on a node's bus, what a
//! primary sends, the first words of TLS.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::OnceLock;

use cluster::{Cluster, Config, Event, LinkId, Now, Outbox, Saved};
use discovery::sentinel::{SwitchMaster, hello_sender, instances};
use discovery::{Fields, Refusal, Role, SlotMap};
use journal::{ReplId, ReplOffset};
use replication::compression::StreamDecompressor;
use replication::link::{Action, Link, Settings};
use replication::stream::Cutter;
use resp::{Parsed, Parser, RequestLimits};
use tls::{Credentials, Proof, Session};

/// Requests. Whether they come whole or in pieces of a size that the first byte chooses, they say the same.
pub fn request(bytes: &[u8]) {
    let Some((&choice, stream)) = bytes.split_first() else { return };
    let limits = RequestLimits { unauthenticated: choice & 1 != 0, ..RequestLimits::default() };
    let whole = requests(stream, stream.len().max(1), &limits);
    assert_eq!(requests(stream, 1 + usize::from(choice >> 1), &limits), whole);
}

/// The requests of a stream that comes in such pieces, and the error behind the last one.
fn requests(stream: &[u8], piece: usize, limits: &RequestLimits) -> (Vec<Vec<Vec<u8>>>, Option<String>) {
    let (mut found, mut parser, mut ranges, mut buffer) = (Vec::new(), Parser::new(), Vec::new(), Vec::new());
    for piece in stream.chunks(piece) {
        buffer.extend_from_slice(piece);
        loop {
            match parser.next(&mut buffer, limits, &mut ranges) {
                Parsed::Incomplete { .. } => break,
                Parsed::Error(error) => return (found, Some(error.to_string())),
                Parsed::Complete { consumed, argc, .. } => {
                    assert_eq!(ranges.len(), argc);
                    let args = ranges.drain(..).map(|range| {
                        let (start, len) = (range.start as usize, range.len as usize);
                        assert!(start + len <= consumed);
                        buffer[start..start + len].to_vec()
                    });
                    found.push(args.collect());
                    buffer.drain(..consumed);
                    if buffer.is_empty() {
                        break;
                    }
                }
            }
        }
    }
    (found, None)
}

/// Replies to our own tools. Whole or in pieces, they say the same.
pub fn reply(bytes: &[u8]) {
    let Some((&choice, stream)) = bytes.split_first() else { return };
    assert_eq!(replies(stream, 1 + usize::from(choice)), replies(stream, stream.len().max(1)));
    if let Ok((_, Some(reply))) = resp::Decoder::new(Default::default()).decode(stream) {
        let _ = (Role::parse(&reply), reply.as_error().map(Refusal::parse), Fields::of_info(&reply).keys());
        let _ = (instances(&reply).count(), hello_sender(&reply), SwitchMaster::parse(&reply));
        if let Ok(map) = SlotMap::from_slots(&reply, "host") {
            assert!(map.shards().iter().flat_map(|shard| shard.slots.iter()).all(|slot| map.owner(slot).is_some()));
        }
    }
}

/// A script that the proxy reads. No part of the text is visited twice.
pub fn script_text(bytes: &[u8]) {
    for function in [None, Some(&b"f"[..])] {
        let calls = proxy::script_text::calls(bytes, function);
        assert!(calls.commands.iter().map(|name| name.len()).sum::<usize>() <= bytes.len());
    }
}

/// Replies on their way through the proxy. Whole or in pieces they end at the same bytes, where the decoder ends them too.
pub fn reply_frames(bytes: &[u8]) {
    let Some((&choice, stream)) = bytes.split_first() else { return };
    let (ends, is_malformed) = frames(stream, stream.len().max(1));
    assert_eq!(frames(stream, 1 + usize::from(choice)), (ends.clone(), is_malformed));
    for (start, end) in std::iter::once(0).chain(ends.iter().copied()).zip(ends.iter().copied()) {
        if let Ok((used, Some(_))) = resp::Decoder::default().decode(&stream[start..]) {
            assert_eq!(start + used, end);
        }
    }
}

/// Where the frames of a stream end when it arrives in such pieces, and whether the rest is malformed.
fn frames(stream: &[u8], piece: usize) -> (Vec<usize>, bool) {
    let (mut ends, mut framer, mut start, mut received) = (Vec::new(), proxy::frame::Framer::default(), 0, 0);
    loop {
        match framer.next(&stream[start..received]) {
            Ok(Some(len)) => {
                start += len;
                ends.push(start);
            }
            Ok(None) if received < stream.len() => received = stream.len().min(received + piece),
            rest => return (ends, rest.is_err()),
        }
    }
}

fn replies(stream: &[u8], piece: usize) -> String {
    let limits = resp::value::Limits { text: 1 << 16, elements: 1 << 16, ..Default::default() };
    let (mut found, mut decoder, mut buffer) = (Vec::new(), resp::Decoder::new(limits), Vec::new());
    for piece in stream.chunks(piece) {
        buffer.extend_from_slice(piece);
        loop {
            match decoder.decode(&buffer) {
                Ok((used, value)) => {
                    buffer.drain(..used);
                    match value {
                        Some(value) => found.push(value),
                        None => break,
                    }
                }
                Err(error) => return format!("{found:?} {error}"),
            }
        }
    }
    format!("{found:?}")
}

/// A node that is sent anything on its bus. It stays a node, and what it saves it can read.
pub fn bus(bytes: &[u8]) {
    let (mut out, now, link) = (Outbox::new(), Now::at(1_700_000_000_000), LinkId::inbound(1));
    let Ok(mut node) = Cluster::new(Config::default(), Saved::default(), 1, now, &mut out) else { return };
    let ip = IpAddr::V4(Ipv4Addr::LOCALHOST);
    node.handle(now, Event::Accepted { link, peer: ip, local: ip }, &mut out);
    for (piece, bytes) in (1..).zip(bytes.chunks(2500)) {
        node.handle(now, Event::Received { link, bytes }, &mut out);
        node.handle(Now::at(now.monotonic + piece * 100), Event::Timer, &mut out);
    }
    let saved = Saved { newest: Some(&node.saved_config()), previous: None };
    let again = Cluster::new(Config::default(), saved, 2, now, &mut out).expect("what was written can be read");
    assert_eq!(again.my_id(), node.my_id());
}

/// What a primary sends to its replica. Whole or in pieces it says the same; the first byte chooses them, and what the replica asks.
pub fn primary(bytes: &[u8]) {
    let Some((&choice, stream)) = bytes.split_first() else { return };
    let settings = Settings {
        logins: Vec::from_iter((choice & 1 != 0).then(|| vec![b"secret".to_vec()])),
        resume: ReplId::parse(&[b'a'; 40]).filter(|_| choice & 2 != 0).map(|id| (id, ReplOffset(41))),
        take_over: choice & 4 != 0,
        ..Settings::default()
    };
    assert_eq!(heard(&settings, stream, 1 + usize::from(choice >> 3)), heard(&settings, stream, stream.len().max(1)));
}

/// A compressed replication stream gives the same bytes whole or in pieces, up to its damage. The first byte chooses the pieces.
pub fn compressed_stream(bytes: &[u8]) {
    const ENOUGH: usize = 8 << 20;
    let Some((&choice, stream)) = bytes.split_first() else { return };
    let read = |piece: usize| {
        let (mut decompressor, mut plain) = (StreamDecompressor::default(), Vec::new());
        let is_complete = stream.chunks(piece).all(|piece| {
            decompressor.feed(piece);
            loop {
                match decompressor.read() {
                    Ok(Some(more)) if plain.len() < ENOUGH => plain.extend(more),
                    other => return other == Ok(None),
                }
            }
        });
        (plain, is_complete)
    };
    let ((one, is_complete), (other, is_also_complete)) = (read(1 + usize::from(choice)), read(stream.len().max(1)));
    assert!(one.starts_with(&other) || other.starts_with(&one));
    assert!(!(is_complete && is_also_complete) || one.len() == other.len());
}

/// The stream to a replica without modules ends at the same byte, whole or in pieces. The first byte chooses them.
pub fn screen(bytes: &[u8]) {
    let Some((&choice, stream)) = bytes.split_first() else { return };
    let end = |piece: usize| {
        let lacking = keyspace::RdbFeatures::EXTENSIONS | keyspace::RdbFeatures::MEMBER_TIMES;
        let mut screen = replication::Screen::new(lacking).expect("there are modules");
        let mut pieces = stream.chunks(piece).enumerate();
        pieces.find_map(|(number, bytes)| screen.read(bytes).map(|(len, of)| (number * piece + len, of)))
    };
    assert_eq!(end(1 + usize::from(choice)), end(stream.len().max(1)));
}

/// What a replica makes of a stream that comes in such pieces.
#[derive(Debug, Default, PartialEq)]
struct Heard {
    steps: Vec<Action>,
    snapshot: Vec<u8>,
    /// The length of each, which the offset counts, and the words of its commands.
    units: Vec<(usize, Vec<Vec<u8>>)>,
    is_broken: bool,
}

fn heard(settings: &Settings, stream: &[u8], piece: usize) -> Heard {
    let (mut heard, mut cutter, mut out) = (Heard::default(), Cutter::default(), Vec::new());
    let mut link = Link::connected(settings.clone(), &mut out);
    stream.chunks(piece).for_each(|piece| link.handle(piece, &mut out));
    for action in out {
        match action {
            Action::Payload(bytes) => heard.snapshot.extend(bytes),
            Action::Stream(bytes) => cutter.feed(&bytes),
            step => heard.steps.push(step),
        }
        while !heard.is_broken {
            match cutter.next_batch(3) {
                Ok(Some(batch)) => heard.units.extend(batch.operations().map(|unit| {
                    let words = unit.commands().flat_map(|args| args.iter().map(<[u8]>::to_vec).collect::<Vec<_>>());
                    (unit.size(), words.collect())
                })),
                Ok(None) => break,
                Err(_) => heard.is_broken = true,
            }
        }
    }
    heard
}

/// What a stranger sends to the port for TLS, in pieces of a size that the first byte chooses. He is not let in.
pub fn client_hello(bytes: &[u8]) {
    static CREDENTIALS: OnceLock<Credentials> = OnceLock::new();
    let Some((&choice, records)) = bytes.split_first() else { return };
    let credentials = CREDENTIALS.get_or_init(|| {
        let file =
            |name: &str| Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../server/tls/certificates").join(name));
        let (cert_file, key_file, ca_file) = (file("server.crt"), file("server.key"), file("authority.crt"));
        let settings = tls::Settings { cert_file, key_file, ca_file, ..Default::default() };
        Credentials::read(&settings, Proof::Required, false).expect("the certificates of the tests")
    });
    let (mut session, mut plain) = (Session::server(credentials.clients.clone()), Vec::new());
    let outcome = records.chunks(1 + usize::from(choice) * 16).try_for_each(|piece| session.take(piece, &mut plain));
    let _ = (outcome.map_err(|why| why.to_string()), session.peer(), session.send(&mut Vec::new()));
    assert!(!session.is_open() && plain.is_empty());
}
