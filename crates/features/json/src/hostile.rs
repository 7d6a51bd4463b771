//! The fuzz targets of this crate. Each takes any bytes.

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

use value::Typed;
use value::extension::{Field, Inbox, Reader, loader};

use crate::document::Document;
use crate::parse::parse;
use crate::path::{Budget, Path};
use crate::print::compact;
use crate::store::{MAX_DEPTH, Numbers};

const DOCUMENT: &[u8] = br#"{"a":[1,2.5,"x",null,{"a":[true],"b":"^x"}],"b":{"a":{"a":-7}},"":[[],{}]}"#;

/// JSON text. What is accepted is printed and parsed to the same value.
pub fn text(bytes: &[u8]) {
    let Ok(parsed) = parse(bytes) else { return };
    let printed = compact(parsed.value.get());
    let again = parse(&printed).expect("it was just printed");
    assert!(again.depth <= parsed.depth && parsed.depth <= MAX_DEPTH);
    assert!(again.value.get().equals(parsed.value.get(), Numbers::ByTypeAndValue));
    assert_eq!(compact(again.value.get()), printed);
}

/// A path, and optionally a document on the next line. The location of each match leads to its value.
pub fn path(bytes: &[u8]) {
    let mut lines = bytes.splitn(2, |byte| *byte == b'\n');
    let Ok(path) = Path::parse(lines.next().unwrap_or_default()) else { return };
    let document =
        lines.next().and_then(|text| parse(text).ok()).or_else(|| parse(DOCUMENT).ok()).expect("valid").value;
    let root = document.get();
    let Ok(matches) = path.matches(root, &mut Budget::new(root, path.text.len())) else { return };
    for found in matches.iter().take(1000) {
        let reached = found.location.iter().try_fold(root, |value, at| value.children()?.get(*at));
        assert!(reached.is_some_and(|reached| reached.equals(found.value, Numbers::ByTypeAndValue)));
    }
}

/// The fields of a stored document, one per line: `#` is an integer, and anything else a string. Only one JSON text loads.
pub fn stored(bytes: &[u8]) {
    let field = |line: &[u8]| if line == b"#" { Field::Unsigned(0) } else { Field::String(line.to_vec()) };
    let mut fields: VecDeque<_> = bytes.split(|byte| *byte == b'\n').map(field).chain([Field::End]).collect();
    let expected = parse(bytes).ok().filter(|_| fields.len() == 2).map(|parsed| compact(parsed.value.get()));
    let inbox = Inbox::default();
    inbox.swap(&mut fields);
    let outcome = loader::<Document>(Reader::new(inbox, 3)).as_mut().poll(&mut Context::from_waker(Waker::noop()));
    let Poll::Ready(loaded) = outcome else { panic!("all fields are there") };
    assert_eq!(loaded.ok().and_then(|value| Some(compact(Document::of(&value)?.0.get()))), expected);
}
