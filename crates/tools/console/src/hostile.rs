//! Whatever a browser sends and a server answers, for the trials of the crate `hostile`.

use client::{Address, Value};
use discovery::{Fields, Node, sentinel};
use inspect::facts;
use inspect::picture::Server;
use resp::Decoder;
use resp::value::Limits;
use serde_json::{Value as Json, json};

use crate::board::Board;
use crate::{decode, http, json, view};

/// A stored value. What is decoded from it stays within the limit, and has a format.
pub fn value(bytes: &[u8]) {
    let decoded = decode::decode(bytes);
    assert_eq!(decoded.bytes.is_some(), !decoded.formats.is_empty());
    assert!(decoded.bytes.unwrap_or_default().len() <= decode::MAX_BYTES + '…'.len_utf8());
}

/// A request of HTTP, to the console or to the port for metrics. It is the same whether it comes at once or in pieces.
pub fn request(bytes: &[u8]) {
    let whole = http::parse(bytes);
    let mut in_pieces = (0..bytes.len()).step_by(61).map(|len| http::parse(&bytes[..len]));
    if let Some(early) = in_pieces.find(|parsed| *parsed != http::Parsed::Incomplete) {
        assert!(early == whole || matches!((&early, &whole), (http::Parsed::Invalid(_), http::Parsed::Invalid(_))));
    }
    let http::Parsed::Complete(request) = whole else { return };
    let _ = (request.header("host"), request.accepts("text/plain"), request.form());
    let _ = json::unhex(request.parameter("key"));
}

/// Reads the bytes as what one server says round after round: INFO and an answer to each other question. What the page gets of it is
/// text without markup.
pub fn read(bytes: &[u8]) {
    let (mut board, address) = (Board::default(), Address::tcp("h", 1));
    board.follow(0, &address);
    let limits = Limits { text: 1 << 16, elements: 1 << 16, ..Limits::default() };
    let (mut decoder, mut at, mut said) = (Decoder::new(limits), 0, Vec::new());
    while let Ok((used, Some(value))) = decoder.decode(&bytes[at..]) {
        at += used;
        said.push(value);
    }
    for (now, replies) in (0..).step_by(1000).zip(said.chunks(9)) {
        board.take(now, reading(&address, replies), true);
        let state = view::state(&board, now, Json::Null);
        let page = json::to_string(json!([state, view::now(&board, "")]));
        assert!(!page.contains('<'), "{page}");
    }
}

fn reading(address: &Address, replies: &[Value]) -> Server {
    let reply = |at: usize| replies.get(at).unwrap_or(&Value::Null);
    let text = |at| String::from_utf8_lossy(reply(at).as_bytes().unwrap_or_default());
    let instances = [7, 8].into_iter().flat_map(|at| sentinel::instances(reply(at)));
    Server {
        info: Fields::of_lines(&format!("{}\n{}", text(0), text(3))),
        nodes: Node::parse_valid(reply(1)),
        histograms: facts::histograms(reply(4)),
        slow: facts::slow_log(reply(5)),
        clients: facts::clients(&text(6)),
        watched: sentinel::instances(reply(7)).map(|primary| primary.fields).collect(),
        instances: instances.map(|instance| ("group".to_owned(), instance)).collect(),
        ..Server::new(address.clone(), String::new())
    }
}
