//! Snapshots, payloads of RESTORE, append-only files, and the programs that check them.

use std::ffi::OsString;
use std::path::Path;

use aof::{Manifest, Scanner};
use check::Console;
use rdb::decode::Options;
use rdb::{Acceptance, Content, Decoder, Form, Version, dump};
use structures::entry::Entry;
use value::Limits;

/// A snapshot in chunks of any size. The first byte chooses the chunks and the options.
/// Reading it in slices gives the same keys and the same error.
pub fn rdb(bytes: &[u8]) {
    let Some((&choice, file)) = bytes.split_first() else { return };
    let acceptance = if choice & 1 == 0 { Acceptance::Strict } else { Acceptance::Relaxed };
    let options = Options { acceptance, skip: choice & 2 != 0, checksum: choice & 4 != 0, ..Options::default() };
    let chunk = 1 + usize::from(choice >> 3) * 13;
    assert_eq!(rdb_keys(file, options, chunk, true), rdb_keys(file, options, chunk, false));
}

/// The keys of a file with their deadlines, and its error. `in_slices` reads it as a load on several threads does.
fn rdb_keys(file: &[u8], options: Options, chunk: usize, in_slices: bool) -> (Vec<String>, Option<rdb::Error>) {
    let shown = |record: rdb::Record<'_>| match record.content {
        Content::Value(value) => format!("{:?} {:?} {}", record.key, record.expire, value.len()),
        content => format!("{:?} {:?} {content:?}", record.key, record.expire),
    };
    let (mut decoder, mut chunks, mut keys) = (Decoder::new(options), file.chunks(chunk), Vec::new());
    loop {
        let run = if in_slices { decoder.take_run(32, usize::MAX) } else { None };
        for slice in run.map_or(Vec::new(), |run| run.slices) {
            let mut part = slice.decoder();
            while part.offset() < slice.end() {
                if let Some(record) = part.next_short_string() {
                    keys.push(shown(record));
                    continue;
                }
                match part.next() {
                    Ok(Some(rdb::Event::Key(record))) => keys.push(shown(record)),
                    Ok(event) => assert!(matches!(event, Some(rdb::Event::SelectDb(_)))),
                    Err(error) => return (keys, Some(error)),
                }
            }
        }
        let has_event = match decoder.next() {
            Ok(Some(rdb::Event::Key(record))) => {
                keys.push(shown(record));
                true
            }
            Ok(event) => event.is_some(),
            Err(error) => return (keys, Some(error)),
        };
        if decoder.is_done() {
            return (keys, None);
        }
        if !has_event {
            match chunks.next() {
                Some(chunk) => decoder.feed(chunk),
                None => decoder.finish(),
            }
        }
    }
}

/// A recovery log, which must never stop a start. It is the input itself, or after an even first byte the records that the input
/// lists by kind, length and payload. Those get their checksums here, which a fuzzer could not guess.
pub fn recovery_log(bytes: &[u8]) {
    use xxhash_rust::xxh3::xxh3_64;

    let Some((&choice, mut rest)) = bytes.split_first() else { return };
    let (mut file, mut sum) = (b"RUBLOG01".to_vec(), 0u64);
    while choice % 2 == 0
        && let [kind, len, after @ ..] = rest
        && let Some((payload, after)) = after.split_at_checked(usize::from(*len))
    {
        sum = xxh3_64(&[&sum.to_le_bytes(), payload].concat());
        let head = [&[*kind][..], &u64::from(*len).to_le_bytes(), &sum.to_le_bytes()].concat();
        file.extend([&head, &xxh3_64(&head).to_le_bytes()[..4], payload].concat());
        rest = after;
    }
    file.extend_from_slice(rest);
    service::testing::Node::lend("proto-max-bulk-len 1mb\nrepl-backlog-size 64kb", 1, 1, |node| {
        node.disk.put(".dump.rdb.log-1.rdb", &file);
        service::drive::assemble::recover(node.server, 1).expect("the server starts");
    });
}

/// A payload of RESTORE, whatever its seal says; what is accepted must survive being written and read again.
pub fn restore(payload: &[u8]) {
    let limits = Limits::default();
    let Ok(Content::Value(value)) = dump::read(payload, &limits, Acceptance::Relaxed, false) else { return };
    let (kind, len) = (value.type_name(), value.len());
    let entry = Entry::new_value(b"key", value, None);
    let mut again = Vec::new();
    let form = Form { version: Version::NEWEST, compress: true };
    dump::write(form, &mut again, entry.payload()).expect("the newest version holds everything");
    match dump::read(&again, &limits, Acceptance::Strict, true) {
        Ok(Content::Value(value)) => assert_eq!((value.type_name(), value.len()), (kind, len)),
        // A string that was compressed may stand as it is now.
        Ok(_) => assert_eq!(kind, "string"),
        Err(refused) => panic!("{refused:?}"),
    }
}

/// A manifest, or the position file beside it; what is accepted is written and read again as it was.
pub fn aof_manifest(bytes: &[u8]) {
    if let Some(position) = aof::position::Position::parse(bytes) {
        let again = aof::position::Position::parse(&position.to_bytes()).expect("it was just written");
        assert_eq!((again.id, again.stream), (position.id, position.stream));
    }
    let Ok(manifest) = Manifest::parse(bytes) else { return };
    let text = manifest.to_bytes();
    // Quoting makes a line longer; only such lines may not be read again.
    if manifest.files().next().is_some() && text.split(|byte| *byte == b'\n').all(|line| line.len() < 1024) {
        assert_eq!(Manifest::parse(&text).as_ref(), Ok(&manifest));
    }
}

/// The frames of an increment. Each line that parses is written with a valid check after the input, and must be found there.
pub fn aof_frames(bytes: &[u8]) {
    use aof::frame::{self, Key, Line};
    let _ = frame::is_unframed(bytes, bytes.len() as u64);
    for line in bytes.split(|byte| *byte == b'\n').filter_map(Line::parse).take(8) {
        let mut file = bytes.to_vec();
        match line {
            Line::Header(header) => header.write(&mut file, Key(1), bytes.len() as u64),
            Line::Trailer(trailer) => trailer.write(&mut file, Key(1)),
        }
        let (place, found) =
            frame::find(&file, 0, Key(1)).find(|(place, _)| place.start == bytes.len()).expect("its check is valid");
        assert_eq!(place.end, file.len());
        assert!(found == line || matches!(line, Line::Header(header) if header.history.len() > 900));
    }
}

/// A log of commands in chunks of a size that the first byte chooses.
pub fn aof_scan(bytes: &[u8]) {
    let Some((&choice, file)) = bytes.split_first() else { return };
    let mut scanner = Scanner::new(0);
    for chunk in file.chunks(1 + usize::from(choice)) {
        scanner.feed(chunk);
        loop {
            match scanner.next().map(|item| item.is_some()) {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => return assert!(error.offset <= file.len() as u64),
            }
        }
        assert!(scanner.good_up_to() <= scanner.offset());
    }
    let _ = (scanner.tail(), scanner.lack());
}

/// `check-aof` on a file, mended or cut at a time as the first byte chooses: a verdict, a file that is at most shorter than it
/// was, and one that is good once it was mended.
pub fn check_aof(bytes: &[u8]) {
    let Some((&choice, file)) = bytes.split_first() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("appendonly.aof");
    std::fs::write(&path, file).expect("written");
    let words: &[&str] = match choice % 3 {
        0 => &[],
        1 => &["--fix"],
        _ => &["--truncate-to-timestamp", "1700000000"],
    };
    let check = |path: &Path, words: &[&str]| {
        let words = words.iter().map(OsString::from);
        let args: Vec<OsString> = std::iter::once("check-aof".into()).chain(words).chain([path.into()]).collect();
        let (mut out, mut err) = (Vec::new(), Vec::new());
        check::check_aof(&mut Console { out: &mut out, err: &mut err, input: &mut &b"y\n"[..] }, &args, 1000)
    };
    let code = check(&path, words);
    let after = std::fs::read(&path).expect("read");
    assert!(file.starts_with(&after));
    assert!(!words.is_empty() || after == file);
    if choice % 3 == 1 && code == 0 {
        assert_eq!(check(&path, &[]), 0);
    }
}

/// `check-rdb` on a file, with statistics of a format that the first byte chooses: a verdict, and a file that is as it was.
pub fn check_rdb(bytes: &[u8]) {
    let Some((&choice, file)) = bytes.split_first() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("dump.rdb");
    std::fs::write(&path, file).expect("written");
    let mut args: Vec<OsString> = vec!["check-rdb".into(), path.clone().into()];
    if choice & 1 != 0 {
        let format = ["table", "info", "csv"][usize::from(choice >> 1) % 3];
        args.extend(["--stats", "--format", format].map(OsString::from));
    }
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let code = check::check_rdb(&mut Console { out: &mut out, err: &mut err, input: &mut &b""[..] }, &args, 1000);
    let says = |what: &[u8]| out.windows(what.len()).any(|window| window == what);
    assert_eq!(says(b"--- RDB ERROR DETECTED ---"), code == 1);
    assert_eq!(std::fs::read(&path).expect("read"), file);
}
