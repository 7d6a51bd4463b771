//! What holds for every directive, and the table beside the peers'.

use super::*;
use crate::load::{Included, Mode, Surroundings, load};
use crate::reason::Reason;
use crate::{Origin, query, set};
use std::collections::{BTreeMap, BTreeSet};

struct Nowhere;

impl Surroundings for Nowhere {
    fn include(&mut self, _: &[u8]) -> Result<Vec<Included>, Reason> {
        Ok(Vec::new())
    }
    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
        Ok(path.to_vec())
    }
}

fn data(text: &'static str) -> impl Iterator<Item = &'static str> {
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[test]
fn names_are_unique_and_lower_case() {
    let mut seen = BTreeSet::new();
    for name in all().flat_map(Directive::names).chain(OBSOLETE.iter().copied()) {
        assert!(seen.insert(name), "{name} twice");
        assert!(
            name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte)),
            "{name}"
        );
        assert!(OBSOLETE.contains(&name) || find(name.to_uppercase().as_bytes()).is_some());
    }
}

#[test]
fn every_directive_says_what_it_does() {
    for directive in all() {
        assert!(!directive.doc.is_empty(), "{} has no sentence", directive.name);
        if let Effect::None(why) = directive.effect {
            assert!(why.ends_with('.') && why.len() > 10, "{}: {why:?}", directive.name);
        }
    }
}

#[test]
fn a_shared_directive_cannot_fail_to_apply() {
    for directive in all().filter(|directive| directive.flags.shared) {
        let cannot_fail =
            matches!(directive.effect, Effect::Read | Effect::None(_) | Effect::Keepalive | Effect::Backlog);
        assert!(cannot_fail, "{}", directive.name);
    }
}

#[test]
fn every_directive_of_the_peers_is_known() {
    const FILE_ONLY: [&str; 5] = ["include", "user", "role", "rename-command", "loadmodule"];
    for name in data(include_str!("../../testdata/peer_directives.txt")) {
        let known = find(name.as_bytes()).is_some() || OBSOLETE.contains(&name) || FILE_ONLY.contains(&name);
        assert!(known, "{name}");
    }
}

#[test]
fn the_manual_lists_every_directive_that_the_peers_reject() {
    let page = include_str!("../../../../../docs/reference/compatibility.md");
    let section = page.split("### ").find(|section| section.starts_with("Additional directives")).unwrap();
    let known: BTreeSet<&str> = data(include_str!("../../testdata/peer_directives.txt")).collect();
    for name in all().map(|directive| directive.name) {
        assert!(
            known.contains(name) || crate::modules::is_of_module(name) || section.contains(&format!("`{name}`")),
            "{name}"
        );
    }
}

#[test]
fn defaults_are_the_peers_but_for_those_named_here() {
    let ours: BTreeMap<&str, &str> = [
        ("activedefrag", "yes"),
        ("syslog-ident", "rubellite"),
        ("enable-debug-command", "restricted"),
        ("propagation-error-behavior", "stop"),
    ]
    .into_iter()
    .collect();
    for line in data(include_str!("../../testdata/peer_defaults.txt")) {
        let (name, theirs) = line.split_once(' ').unwrap_or((line, ""));
        let shown = query::get(&Config::default(), &[name.as_bytes()]);
        let shown = String::from_utf8(shown[0].1.clone()).unwrap();
        match ours.get(name) {
            Some(own) => assert!(shown == *own && shown != theirs, "{name}"),
            None => assert_eq!(shown, theirs, "{name}"),
        }
    }
}

/// A value that differs from the default, found among texts of all kinds.
fn other_value(directive: &Directive) -> (Config, Vec<u8>) {
    use command::family::{self, Family};
    static MODULE: Family = Family {
        module: "x.y",
        version: 1,
        libraries: &[],
        categories: &[],
        types: &[],
        aux: &[],
        rows: &[],
        handlers: &[],
    };
    static MODULES: [&Family; 1] = [&MODULE];
    family::install(&MODULES);
    let words = [
        "yes",
        "no",
        "1",
        "2",
        "3",
        "64",
        "70",
        "2048",
        "100000",
        "1mb",
        "3mb",
        "x.y",
        "no one",
        "a 1",
        "900 1",
        "1 2 3",
        "50",
        "127.0.0.1",
        "::1",
        "KEA",
        "nosave now",
    ];
    let names = [
        "debug",
        "json",
        "iso8601",
        "user",
        "local",
        "systemd",
        "always",
        "strict",
        "relaxed",
        "redis",
        "skip",
        "absolute",
        "swapdb",
        "panic",
        "hostname",
        "best-effort",
        "allchannels",
        "allkeys-lru",
        "clients",
        "optional",
        "URI",
        "replicated",
        "automatic",
        "replica",
        "split",
        "close",
        "return",
        "normal 1mb 2mb 3",
        "TFIDF",
        "last",
        "0.5",
        "max:1m:1h",
        "uncompressed",
        "prefer-forkless",
    ];
    for text in words.iter().chain(&names) {
        let mut config = Config::default();
        let given: Vec<Vec<u8>> = if directive.takes_words() {
            text.split(' ').map(|word| word.as_bytes().to_vec()).collect()
        } else {
            vec![text.as_bytes().to_vec()]
        };
        if directive.set(&mut config, &given) == Ok(true) {
            return (config, text.as_bytes().to_vec());
        }
    }
    panic!("no other value for {}", directive.name);
}

/// These accept only their defaults.
const UNSUPPORTED: [&str; 8] = [
    "maxclients-reserved",
    "maxmemory-scripts",
    "preload-file",
    "tls-alt-cert-file",
    "tls-alt-key-file",
    "tls-alt-key-file-pass",
    "tls-expected-peer-name",
    "tls-groups",
];

/// The directives that have several values, are valid without another, and set no other.
fn independent() -> impl Iterator<Item = &'static Directive> {
    all().filter(|it| !["site-peers", "group", "cluster"].contains(&it.name) && !UNSUPPORTED.contains(&it.name))
}

#[test]
fn an_unsupported_protection_is_refused_and_its_default_is_not() {
    let read = |text: &[u8]| load(text, Mode::Server, &mut Nowhere).map(|loaded| loaded.config);
    for name in UNSUPPORTED {
        assert_eq!(read(format!("{name} 5").as_bytes()).unwrap_err().reason, crate::reason::UNSUPPORTED, "{name}");
        let default = find(name.as_bytes()).unwrap().show(&Config::default());
        let line = [name.as_bytes(), b" \"", &default, b"\""].concat();
        let config = read(&line).unwrap();
        assert_eq!(read(&crate::rewrite(&line, &config, &[], Mode::Server, false)).unwrap(), Config::default());
    }
}

#[test]
fn a_sentinel_does_not_ignore_tls_verify_hostnames() {
    for (tls, verifies, starts) in [("yes", "yes", false), ("yes", "no", true), ("no", "yes", true)] {
        let text = format!("SENTINEL tls-verify-hostnames {verifies}\ntls-replication {tls}");
        assert_eq!(load(text.as_bytes(), Mode::Sentinel, &mut Nowhere).is_ok(), starts, "{text}");
    }
}

#[test]
fn a_protected_cluster_bus_must_be_authenticated() {
    let read = |more: &str| {
        let text = format!("cluster-bus-port-protected-mode yes\n{}", more.replace("; ", "\n"));
        load(text.as_bytes(), Mode::Server, &mut Nowhere).map(|loaded| loaded.config)
    };
    for (more, starts) in [
        ("", true),
        ("cluster-enabled yes", false),
        ("cluster-enabled yes; member-password secret", false),
        ("cluster-enabled yes; cluster-bus-port-protected-mode no", true),
        ("cluster shop", false),
        ("cluster shop; member-password secret", true),
        ("cluster shop; member-password secret; primaryuser _member; primaryauth secret", false),
        ("cluster shop; tls-replication yes", true),
    ] {
        assert_eq!(read(more).is_ok(), starts, "{more}");
    }
    let with_tls = read("cluster-enabled yes; tls-cluster yes").unwrap();
    assert!(set(&with_tls, &[(b"tls-cluster", b"no")], Origin::default()).is_err());
}

#[test]
fn a_size_for_a_command_log_is_read_with_a_unit_and_written_without() {
    let line = b"commandlog-reply-larger-than 2mb\n";
    let config = load(line, Mode::Server, &mut Nowhere).unwrap().config;
    assert!(
        crate::rewrite(line, &config, &[], Mode::Server, false).starts_with(b"commandlog-reply-larger-than 2097152\n")
    );
}

#[test]
fn site_peers_need_a_site_name_and_are_read_back() {
    let peers = "site-peers us=a:1,b:2 asia=c:3";
    assert!(load(peers.as_bytes(), Mode::Server, &mut Nowhere).is_err());
    let config = load(format!("site-name eu\n{peers}").as_bytes(), Mode::Server, &mut Nowhere).unwrap().config;
    let written = crate::rewrite(b"", &config, &[], Mode::Server, false);
    assert_eq!(load(&written, Mode::Server, &mut Nowhere).unwrap().config, config);
}

#[test]
fn what_is_shown_sets_the_same_value_again() {
    for directive in independent() {
        for config in [Config::default(), other_value(directive).0] {
            let shown = directive.show(&config);
            if directive.flags.immutable {
                continue;
            }
            let mut from = Config::default();
            from.security.enable_protected_configs = security::ProtectedAction::Yes;
            let update = set(&from, &[(directive.name.as_bytes(), &shown)], Origin::default());
            let update = update.unwrap_or_else(|why| panic!("{}: {why:?}", directive.name));
            assert_eq!(directive.show(&update.config), shown, "{}", directive.name);
        }
    }
}

#[test]
fn what_is_set_is_written_and_read_back() {
    for directive in independent() {
        let (config, text) = other_value(directive);
        let written = crate::rewrite(b"", &config, &[], Mode::Server, false);
        let read = load(&written, Mode::Server, &mut Nowhere).unwrap_or_else(|why| panic!("{}: {why}", directive.name));
        assert!(directive.same(&read.config, &config), "{} {}", directive.name, String::from_utf8_lossy(&text));
        assert_eq!(read.config, config, "{}", directive.name);
        for name in directive.names() {
            let line = [name.as_bytes(), b" ", &text].concat();
            let read = load(&line, Mode::Server, &mut Nowhere).unwrap().config;
            assert_eq!(directive.show(&read), directive.show(&config), "{name}");
        }
    }
}

/// The two files with which the peers' suite starts every server, by their directives.
#[test]
fn the_suites_files_are_read() {
    let text = "always-show-logo yes\nnotify-keyspace-events KEA\ndaemonize no\npidfile /var/run/valkey.pid\n\
        port 6379\ntimeout 0\nbind 127.0.0.1\nloglevel verbose\nlogfile ''\ndatabases 16\nlatency-monitor-threshold 1\n\
        repl-diskless-sync-delay 0\nsave ''\nrdbcompression yes\ndbfilename dump.rdb\ndir ./\n\
        slave-serve-stale-data yes\nappendonly no\nappendfsync everysec\nno-appendfsync-on-rewrite no\n\
        activerehashing yes\nenable-protected-configs yes\nenable-debug-command yes\nenable-module-command yes\n\
        propagation-error-behavior panic\nshutdown-on-sigterm force\nenable-debug-assert yes\n\
        hide-user-data-from-log no\n";
    let config = load(text.as_bytes(), Mode::Server, &mut Nowhere).unwrap().config;
    assert!(config.snapshot.save.is_empty());
    assert_eq!(config.security.enable_debug_command, security::DebugCommand::Yes);
    assert!(config.process.shutdown_on_sigterm.force);
    assert!(config.general.logfile.is_empty());
}

#[test]
fn a_list_of_what_slots_count_means_yes() {
    for (value, meant) in [("\"cpu net\"", Some(true)), ("MEM cpu", Some(true)), ("no", Some(false)), ("cpu x", None)] {
        let read = load(format!("cluster-slot-stats-enabled {value}").as_bytes(), Mode::Server, &mut Nowhere);
        assert_eq!(read.ok().map(|read| read.config.cluster.slot_stats_enabled), meant, "{value}");
    }
}

#[test]
fn rdbcompression_is_shared_only_as_yes_or_no() {
    let directive = crate::directives::find(b"rdbcompression").unwrap();
    for (value, shown) in [("no", "no"), ("yes", "yes"), ("lzf", "yes"), ("lz4", "yes"), ("zstd", "yes")] {
        let read = load(format!("rdbcompression {value}").as_bytes(), Mode::Server, &mut Nowhere).ok();
        assert_eq!(read.map(|read| directive.show(&read.config)), Some(shown.as_bytes().to_vec()), "{value}");
    }
}

#[test]
fn what_only_we_read_at_the_start_can_be_set_to_what_it_is() {
    let bind = |to: &[u8]| set(&Config::default(), &[(b"metrics-bind", to)], Origin::default());
    assert!(bind(b"127.0.0.1").unwrap().changed.is_empty());
    assert!(bind(b"::1").is_err());
}

#[test]
fn what_was_set_in_vain_is_named() {
    assert!(in_vain(&Config::default()).is_empty());
    let text = "activerehashing no\njemalloc-bg-thread yes\ntls-dh-params-file x\nport 1\n";
    let config = load(text.as_bytes(), Mode::Server, &mut Nowhere).unwrap().config;
    assert_eq!(in_vain(&config), ["tls-dh-params-file", "activerehashing"]);
}
