//! Files that people edit: configuration, users, the nodes of a cluster. What is accepted is written, and read again as it was.

use std::sync::OnceLock;

use acl::{Users, Vocabulary};
use cluster::{Cluster, Config, Now, Outbox, Saved};
use command::registry::{Mode, Registry};
use config::{Included, Surroundings};

/// A node's file.
pub fn nodes_conf(bytes: &[u8]) {
    let (mut out, now) = (Outbox::new(), Now::at(1_700_000_000_000));
    let new = |file: &[u8], out: &mut Outbox| {
        Cluster::new(Config::default(), Saved { newest: Some(file), previous: None }, 1, now, out)
    };
    let Ok(node) = new(bytes, &mut out) else { return };
    let again = new(&node.saved_config(), &mut out).expect("what was written can be read");
    assert_eq!(again.my_id(), node.my_id());
}

/// An ACL file.
pub fn acl_file(bytes: &[u8]) {
    static REGISTRY: OnceLock<Registry> = OnceLock::new();
    let words = Vocabulary { registry: REGISTRY.get_or_init(|| Registry::new(Mode::Server)), all_channels: false };
    let Ok(users) = Users::default().load(bytes, b"users.acl", words) else { return };
    let text = acl::acl_lines(&users).concat();
    let again = Users::default().load(&text, b"users.acl", words);
    let again = again.unwrap_or_else(|why| panic!("{}\n{}", why.escape_ascii(), text.escape_ascii()));
    assert_eq!(acl::acl_lines(&again).concat(), text);
}

/// The body of `shared.state`, which is also the argument of `SYNCCONFIG`. A value has one text, and applying it twice
/// changes nothing more.
pub fn shared_config(bytes: &[u8]) {
    static REGISTRY: OnceLock<Registry> = OnceLock::new();
    let registry = REGISTRY.get_or_init(|| Registry::new(Mode::Server));
    let Ok(value) = service::shared::Value::decode(bytes) else { return };
    assert_eq!(value.encode().as_bytes(), bytes);
    let Ok((update, users)) = value.apply(&config::Config::default(), &Users::default(), registry) else { return };
    assert!(update.changed.iter().all(|directive| directive.flags.shared));
    let (again, same) = value.apply(&update.config, &users, registry).expect("it applied before");
    assert!(again.changed.is_empty() && acl::lines(&same) == acl::lines(&users));
}

/// The body of `shared.baseline`, and each part of a node's answer about its files.
pub fn shared_baseline(bytes: &[u8]) {
    let Some(baseline) = service::shared::Baseline::decode(&String::from_utf8_lossy(bytes)) else { return };
    assert_eq!(service::shared::Baseline::decode(&baseline.encode()), Some(baseline));
}

/// What a member of a group shows the others.
pub fn group_report(bytes: &[u8]) {
    let Some(report) = group::Report::parse(String::from_utf8_lossy(bytes).trim_end()) else { return };
    assert_eq!(group::Report::parse(&report.to_string()), Some(report));
}

/// The first line of a relayed connection. It reads back as it was signed, and verifies only with its key.
pub fn relay_header(bytes: &[u8]) {
    use service::group::port::header::Header;
    let Some(header) = Header::parse(bytes) else { return };
    let line = header.sign("key");
    assert_eq!(Header::parse(&line), Some(header));
    assert!(header.verify(&line, "key") && !header.verify(&line, "other"));
}

/// The body of `group.state`.
pub fn group_state(bytes: &[u8]) {
    let file = statefile::GROUP.envelope().seal(&format!("{}\n", String::from_utf8_lossy(bytes)));
    let Ok(stored) = group::Stored::decode(file.as_bytes()) else { return };
    assert_eq!(group::Stored::decode(stored.encode().as_bytes()).ok(), Some(stored));
}

/// A server's configuration, which includes nothing.
pub fn config_file(bytes: &[u8]) {
    let Ok(loaded) = config::load(bytes, config::Mode::Server, &mut Alone) else { return };
    let text = config::rewrite(bytes, &loaded.config, &[], config::Mode::Server, false);
    match config::load(&text, config::Mode::Server, &mut Alone) {
        Ok(again) => assert_eq!(again.config, loaded.config, "{}", text.escape_ascii()),
        Err(why) => panic!("{why} in {}", text.escape_ascii()),
    }
}

/// A text as editors save it. It does not grow, UTF-8 stays UTF-8, and nothing but marks and the ends of lines is changed.
pub fn plaintext(bytes: &[u8]) {
    assert!(!plaintext::json::printable(&String::from_utf8_lossy(bytes)).contains(char::is_control));
    let (Ok(text), Ok(begun)) = (plaintext::decode(bytes), plaintext::begin(bytes)) else { return };
    let letters = |text: &[u8]| text.iter().copied().filter(|byte| !b"\r\n".contains(byte)).collect::<Vec<u8>>();
    assert!(text.len() <= bytes.len() && letters(&text) == letters(begun));
    assert!(str::from_utf8(bytes).is_err() || str::from_utf8(&text).is_ok());
}

/// No other files; any folder may be entered.
pub struct Alone;

impl Surroundings for Alone {
    fn include(&mut self, _: &[u8]) -> Result<Vec<Included>, config::reason::Reason> {
        Ok(Vec::new())
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, config::reason::Reason> {
        Ok(path.to_vec())
    }
}

/// Messages of `durability replicated`, one per line, as a server and a witness take them. The witness's file stays readable.
pub fn roster(bytes: &[u8]) {
    use roster::{Found, Member, Moment, Settings, Stored, Witnesses};
    let _ = (Stored::from_file(bytes), Witnesses::load(bytes, 1));
    let settings = Settings { recovers: true, is_group: true, ..Settings::default() };
    let mut member = Member::new(None, &Found::default(), settings, true, 1, 0);
    member.set_contents(roster::Contents::default());
    let mut witness = Witnesses::new(1).with_stamps();
    let _ = roster::Greeting::with_history(bytes);
    for (n, line) in (0..).zip(String::from_utf8_lossy(bytes).lines()) {
        let at = Moment { now: 100 * n, end: 100 * n };
        member.add_sentinel(at.now, "a", 3);
        if let Ok(request) = line.parse() {
            member.hear(at, "a", witness.answer("group", Some(&request)));
        } else if let Ok(record) = line.parse() {
            member.hear(at, "a", &record);
        } else if let Ok(health) = line.parse() {
            member.set_health(at.now, health, false);
        } else if let Ok(greeting) = line.parse() {
            member.greeted(at, &greeting, false);
            let _ = member.judge(at, Some(&greeting), false);
        } else if let Ok(ack) = line.parse() {
            member.acknowledged(at, ack);
        } else if let Ok(announcement) = line.parse() {
            member.announced(at, &announcement);
        } else if let Ok(report) = line.parse() {
            member.reported(at.now, "a", [("a:1".to_owned(), report)]);
            member.better_copy(at);
        } else if let Ok(roster::TailRequest { id, roster, .. }) = line.parse() {
            member.donate(at, &roster, &journal::History::new(id), &id);
        } else if line == "force" {
            member.force(at, 1);
        }
        member.tick(at);
    }
    assert!(witness.unsaved().is_none_or(|file| Witnesses::load(&file, 1).is_ok()));
}
