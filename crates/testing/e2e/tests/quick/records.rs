//! Every kind of journal record, intact and damaged, on each route by which a stream reaches a server.

use std::fs;

use e2e::{Output, Program, Server, encode, wait};
use journal::RecordKind;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::replicas::Pretender;
use crate::support::archive::{Archive, flush};
use crate::support::slot_migration::{MOVING, id, job_field, join, node, outcome};

/// The bytes that servers write, and a damaged form. They are spelled out because stored ones must stay readable.
fn samples(kind: RecordKind) -> (Vec<u8>, Vec<u8>) {
    const JOB: &str = "07c37dfeb235213a872192d90877d0cd55635b91";
    let cut = |good: &[u8]| (good.to_vec(), good[..good.len() - 1].to_vec());
    let pair = |good: &str, bad: &str| (good.into(), bad.into());
    match kind {
        RecordKind::SiteFolded => {
            cut(b"rubellite:required:folded-json:1 \x01k\x00\x01\x0e\x04\x00\x18\x81\"O<\x1d3\xacV\r\xf7\x00")
        }
        RecordKind::SiteSplice => cut(b"rubellite:required:site-splice:1 \x01j\x00\x0cchecksum\x01\x01\x01x"),
        RecordKind::SiteUpdate => cut(b"site u\x01k\x00\x01\r\x00\x18\x81\"O<\x1d3\xacV\r\xf7\x00"),
        RecordKind::SiteRemove => pair("site rk", "site Rk"),
        RecordKind::SiteState => {
            cut(b"site s\x01a@\xf5+O<\x1d3\x01\x80\x80\x01\x00\x00\x00\x00\x00\x00\x00\x00\x01@\xf5+O<\x1d3\xacV\r\xf7")
        }
        RecordKind::SiteFlush => cut(b"site-flush"),
        RecordKind::Roster => cut(
            b"durability 5292cae0b0883e19/1798421084365/1/98de11bee01be30a/ff7bb320f4fb8d9a/1000/ff7bb320f4fb8d9a//on",
        ),
        RecordKind::RenamedCommand => pair("renamed-command:set", "renamed-command:"),
        RecordKind::SetAside => cut(format!("cluster-set-aside 1994 {JOB}").as_bytes()),
        RecordKind::PutBack => pair("cluster-put-back 1994", "cluster-put-back 19940"),
        RecordKind::ImportComplete => cut(format!("cluster-import-complete {JOB}").as_bytes()),
        RecordKind::ImportAborted => cut(format!("cluster-import-aborted {JOB}").as_bytes()),
        RecordKind::ExportGranted => {
            pair(&format!("cluster-export-granted {JOB}:{JOB}:7:1-5"), &format!("cluster-export-granted {JOB}"))
        }
        RecordKind::SlotEntries => cut(format!("rubellite:required:slot-entries:1 {JOB} 1-5:7:held:{JOB}").as_bytes()),
        RecordKind::SharedConfig => pair(
            "rubellite:optional:shared-config:1 000000000000000300000000000000075292cae0b0883e19",
            "rubellite:optional:shared-config:1 seven",
        ),
        RecordKind::Committed => pair("rubellite:optional:committed:1 7", "rubellite:optional:committed:1 seven"),
        RecordKind::Compare => {
            pair("rubellite:optional:compare:1 5292cae0b0883e19 7", "rubellite:optional:compare:1 ?")
        }
        RecordKind::Compared => {
            pair("rubellite:optional:compared:1 5292cae0b0883e19 98de11bee01be30a", "rubellite:optional:compared:1 ")
        }
        RecordKind::ExportRevoked => cut(format!("cluster-export-revoked {JOB}").as_bytes()),
    }
}

/// The kinds whose damaged forms are skipped.
const HARMLESS: [RecordKind; 2] = [RecordKind::Compare, RecordKind::Compared];

fn ping(text: &[u8]) -> Vec<u8> {
    encode(&[&b"PING"[..], text])
}

fn set(key: &str) -> Vec<u8> {
    encode(&["SET", key, "1"])
}

/// Every kind, then texts that may be skipped, with writes after them. Returns the stream and its number of keys.
fn intact_stream(set_name: &str) -> (Vec<u8>, i64) {
    let mut stream = Vec::new();
    for kind in RecordKind::ALL {
        let (text, _) = samples(*kind);
        assert_eq!(journal::Record::parse(&text).unwrap().unwrap().kind, *kind);
        let name = if *kind == RecordKind::RenamedCommand { set_name } else { "SET" };
        let write = encode(&[name, &format!("{kind:?}"), "1"]);
        stream.extend([encode(&["MULTI"]), ping(&text), write, encode(&["EXEC"])].concat());
    }
    stream.extend(HARMLESS.into_iter().flat_map(|kind| ping(&samples(kind).1)));
    stream.extend([ping(b"rubellite:optional:index:1 x"), set("optional"), ping(b"hello"), set("text")].concat());
    (stream, RecordKind::ALL.len() as i64 + 2)
}

/// Streams that must stop after their first write, each with the offset of the record.
fn refused_streams() -> impl Iterator<Item = (Vec<u8>, usize)> {
    let damaged = RecordKind::ALL.iter().filter(|kind| !HARMLESS.contains(kind)).map(|kind| samples(*kind).1);
    let texts = damaged.chain([b"rubellite:required:index:1 x".to_vec()]);
    texts.map(|text| ([set("before"), ping(&text), set("after")].concat(), set("before").len()))
}

fn assert_reports(text: &str, offset: usize) {
    let has_offset = |line: &str| line.split("offset ").skip(1).any(|rest| number(rest) == Some(offset));
    assert!(text.lines().any(|line| line.contains("journal record") && has_offset(line)), "offset {offset}: {text}");
}

fn number(text: &str) -> Option<usize> {
    text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// A server that has not started, and what the checker says of its AOF.
fn with_aof(stream: &[u8]) -> (Server, Output) {
    let server = Server::prepare(&Program::ours(), &["--appendonly", "yes"]);
    fs::write(server.file("appendonly.aof"), stream).unwrap();
    let mut check = Program::ours().tool("check-aof");
    check.arg(server.file("appendonly.aof"));
    (server, Output::of(check))
}

#[test]
fn through_the_aof_and_its_checker() {
    e2e::rubellite_only!("journal records");
    let (stream, keys) = intact_stream("renamed");
    let (mut server, check) = with_aof(&stream);
    assert!(check.status.success(), "{check:?}");
    server.boot();
    assert_eq!(server.run("DBSIZE").integer(), keys);
    server.wait_for_log("These data are from an active-active site");
    for (stream, offset) in refused_streams() {
        let (mut server, check) = with_aof(&stream);
        assert!(!check.status.success(), "{}", stream.escape_ascii());
        assert_reports(&check.stdout, offset);
        server.spawn();
        assert_eq!(server.wait_for_end().code(), Some(1));
        assert_reports(&server.log(), offset);
        assert_eq!(fs::read(server.file("appendonly.aof")).unwrap(), stream);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn through_a_replica() {
    e2e::rubellite_only!("journal records");
    let follow = |stream: Vec<u8>, arguments: &[&str]| {
        let port = Pretender::start(b"", stream.leak()).port.to_string();
        Server::start(&[arguments, &["--replicaof", "127.0.0.1", &port]].concat())
    };
    let (stream, keys) = intact_stream("renamed");
    let replica = follow(stream.clone(), &[]);
    replica.wait_for_info("slave_repl_offset", &stream.len().to_string());
    assert_eq!(replica.run("DBSIZE").integer(), keys);
    for (stream, offset) in refused_streams() {
        let replica = follow(stream, &[]);
        replica.wait_for_log("journal record");
        assert_reports(&replica.log(), offset);
        assert_eq!(replica.run("KEYS *").to_string(), "1) \"before\"");
    }
    let (stream, offset) = refused_streams().last().unwrap();
    let replica = follow(stream, &["--propagation-error-behavior", "ignore"]);
    wait::until("the write after the record", || replica.run("EXISTS after").to_string() == "(integer) 1");
    replica.wait_for_log("journal record");
    assert_reports(&replica.log(), offset);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn through_a_slot_migration() {
    e2e::rubellite_only!("journal records");
    let (source, target) = (node(&Program::ours(), &[]), node(&Program::ours(), &[]));
    join(&source, &target);
    let import = |job: usize, stream: &[u8]| {
        let mut link = target.connect();
        let establish = format!("SOURCE {} NAME {job:040} SLOTSRANGE {MOVING}", id(&source));
        link.expect(&format!("CLUSTER SYNCSLOTS ESTABLISH {establish}"), "OK");
        link.send(&["CLUSTER", "SYNCSLOTS", "ACK"]).unwrap();
        link.send_bytes(stream).unwrap();
        link
    };
    for (job, (stream, _)) in refused_streams().enumerate() {
        let _link = import(job, &stream);
        assert!(outcome(&target).unwrap_err().contains("journal record"), "{}", stream.escape_ascii());
    }
    // A source sends original names. Its records about slots must not affect the target.
    let (stream, keys) = intact_stream("SET");
    target.connect().expect("CONFIG RESETSTAT", "OK");
    let mut link = import(100, &stream);
    link.send(&["CLUSTER", "SYNCSLOTS", "SNAPSHOT-EOF"]).unwrap();
    let request = std::iter::from_fn(|| link.receive().ok()).map(|it| it.to_string()).find(|it| !it.contains("ACK"));
    assert!(request.is_some_and(|it| it.contains("REQUEST-PAUSE")), "{}", job_field(&target, "message"));
    assert!(target.info("cmdstat_set").starts_with(&format!("calls={keys},")), "{}", target.info("cmdstat_set"));
    assert_eq!(target.info("cluster_slots_set_aside"), "0");
}

#[test]
fn through_a_restore() {
    e2e::rubellite_only!("journal records");
    let archive = Archive::in_directory();
    let mut server = archive.start(&[]);
    flush(&server);
    let history = format!("main/{}", server.info("master_replid"));
    let from: usize = server.info("master_repl_offset").parse().unwrap();
    server.kill();
    let time = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    // Continues the history with a log of one time mark and no notes.
    let append = |stream: &[u8]| {
        let key = format!("{history}/log-{from:020}-{:020}-{}", from + stream.len(), time + 2);
        let (mark, notes) = ([time + 1, from as u64].map(u64::to_le_bytes).concat(), br#"{"layouts":[],"moves":[]}"#);
        let body = [&1u32.to_le_bytes()[..], &mark, &(notes.len() as u32).to_le_bytes(), notes, stream].concat();
        let object = [&b"RBLOG001"[..], &lz4_flex::block::compress_prepend_size(&body)].concat();
        let checksum = xxh3_64_with_seed(&object, xxh3_64(key.as_bytes()));
        let path = archive.directory.path().join(key);
        fs::write(&path, [&object[..], &checksum.to_le_bytes()].concat()).unwrap();
        path
    };
    for (stream, offset) in refused_streams() {
        let (log, directory) = (append(&stream), tempfile::tempdir().unwrap());
        let output = archive.restore_into(directory.path(), &[]);
        assert!(!output.status.success() && !directory.path().join("dump.rdb").exists(), "{output:?}");
        assert_reports(&output.stderr, from + offset);
        fs::remove_file(log).unwrap();
    }
    let (stream, keys) = intact_stream("renamed");
    append(&stream);
    assert_eq!(archive.restore(&[])[0].run("DBSIZE").integer(), keys);
}

#[test]
fn a_snapshot_with_an_unknown_site_record_is_refused() {
    e2e::rubellite_only!("journal records");
    let mut server = Server::prepare(&Program::ours(), &[]);
    fs::write(server.file("dump.rdb"), b"REDIS0010\xfa\x04site\x06site x\xff\0\0\0\0\0\0\0\0").unwrap();
    let mut check = Program::ours().tool("check-rdb");
    check.arg(server.file("dump.rdb"));
    let check = Output::of(check);
    assert!(!check.status.success() && check.stdout.contains("[offset 22] unknown journal record"), "{check:?}");
    server.spawn();
    assert_eq!(server.wait_for_end().code(), Some(1));
    assert_reports(&server.log(), 22);
}
