//! Whatever a browser sends and a server answers, for the trials of the crate `hostile`.

use client::{Address, Value};
use discovery::Fields;
use resp::Decoder;
use resp::value::Limits;
use serde_json::{Value as Json, json};

use crate::board::{Board, Reading, Subject};
use crate::{http, json, view};

const SUBJECTS: [Subject; 8] = [
    Subject::Nodes,
    Subject::Patience,
    Subject::Commands,
    Subject::Histograms,
    Subject::Slow,
    Subject::Clients,
    Subject::Masters,
    Subject::Around,
];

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
    for (round, said) in said.chunks(1 + SUBJECTS.len()).enumerate() {
        let info = Fields::of_info(&said[0]);
        let answers: Vec<(Subject, Value)> = SUBJECTS.into_iter().zip(said[1..].iter().cloned()).collect();
        let reading = Reading { info, answers, groups: vec!["group".to_owned()] };
        board.take(round as u64 * 1000, &address.to_string(), Ok(reading));
        let state = view::state(&board, None, round as u64 * 1000, Json::Null);
        let page = json::to_string(json!([state, view::now(&board, "")]));
        assert!(!page.contains('<'), "{page}");
    }
}
