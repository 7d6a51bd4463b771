use super::*;
use crate::kind::SavePoint;
use proptest::prelude::*;

/// Files by name; directories exist when they do not start with `/nope`.
struct Files(&'static [(&'static str, &'static str)]);

impl Surroundings for Files {
    fn include(&mut self, path: &[u8]) -> Result<Vec<Included>, Reason> {
        let matching = |name: &str| {
            if crate::query::is_pattern(path) {
                structures::glob::matches(path, name.as_bytes())
            } else {
                name.as_bytes() == path
            }
        };
        let found = self.0.iter().filter(|(name, _)| matching(name));
        let files: Vec<Included> =
            found.map(|(name, text)| Included { path: (*name).into(), text: (*text).into() }).collect();
        if files.is_empty() && !crate::query::is_pattern(path) {
            return Err(Reason::fixed("No such file or directory"));
        }
        Ok(files)
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
        if path.starts_with(b"/nope") {
            return Err(Reason::fixed("No such file or directory"));
        }
        Ok([b"/abs/", path].concat())
    }
}

fn read(text: &str) -> Result<Loaded, LineError> {
    load(text.as_bytes(), Mode::Server, &mut Files(&[]))
}

/// What valkey-server 9.1 answers to the same lines.
#[test]
fn a_wrong_line_is_refused_in_the_peers_words() {
    for (line, expect) in [
        ("bogus 1", "Bad directive or wrong number of arguments"),
        ("port abc", "argument couldn't be parsed into an integer"),
        ("port 070", "argument couldn't be parsed into an integer"),
        ("port +7", "argument couldn't be parsed into an integer"),
        ("tcp-backlog 99999999999999999999", "argument couldn't be parsed into an integer"),
        ("port 99999", "argument must be between 0 and 65535 inclusive"),
        ("port 1 2", "wrong number of arguments"),
        ("port", "wrong number of arguments"),
        ("timeout 99999999999", "argument must be between 0 and 2147483647 inclusive"),
        ("hz -1", "argument must be between 0 and 2147483647 inclusive"),
        ("maxclients 0", "argument must be between 1 and 4294967295 inclusive"),
        ("maxclients -1", "argument must be between 1 and 4294967295 inclusive"),
        ("io-threads 0", "argument must be between 1 and 256 inclusive"),
        ("maxmemory 12x", "argument must be a memory value"),
        ("maxmemory -1", "argument must be a memory value"),
        ("maxmemory-clients 101%", "percentage argument must be less or equal to 100"),
        ("maxmemory-clients x", "argument must be a memory or percent value"),
        ("unixsocketperm 9", "argument couldn't be parsed as an octal number"),
        ("unixsocketperm 1777", "argument must be between 0 and 777 inclusive"),
        ("appendonly maybe", "argument must be 'yes' or 'no'"),
        ("appendfsync maybe", "argument(s) must be one of the following: everysec, always, no"),
        ("loglevel foo", "argument(s) must be one of the following: debug, verbose, notice, warning, nothing"),
        (
            "shutdown-on-sigterm foo",
            "argument(s) must be one of the following: default, save, nosave, now, force, safe, failover",
        ),
        ("shutdown-on-sigterm save nosave", "shutdown options SAVE and NOSAVE can't be used simultaneously"),
        ("save 1", "Invalid save parameters"),
        ("replicaof a", "wrong number of arguments"),
        ("replicaof a 1 2", "wrong number of arguments"),
        ("replicaof a b", "Invalid primary port"),
        ("replicaof a 70000", "Invalid primary port"),
        ("notify-keyspace-events Q", "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."),
        ("client-output-buffer-limit normal 1 2", "Wrong number of arguments in buffer limit configuration."),
        ("client-output-buffer-limit foo 1 2 3", "Invalid client class specified in buffer limit configuration."),
        (
            "client-output-buffer-limit normal x 2 3",
            "Error in hard, soft or soft_seconds setting in buffer limit configuration.",
        ),
        ("oom-score-adj-values 1 2", "wrong number of arguments"),
        ("oom-score-adj-values 1 2 3000", "Invalid oom-score-adj-values, elements must be between -2000 and 2000."),
        ("bind 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17", "Too many bind addresses specified."),
        ("latency-tracking-info-percentiles x", "Invalid latency-tracking-info-percentiles parameters"),
        ("dbfilename a/b", "dbfilename can't be a path, just a filename"),
        ("appenddirname \"\"", "appenddirname can't be empty"),
        ("dir /nope", "No such file or directory"),
        ("dir \"\"", "dir can't be empty"),
        ("proc-title-template {foo}", "template format is invalid or contains unknown variables"),
        ("cluster-announce-hostname a_b", "Hostnames may only contain alphanumeric characters, hyphens or dots"),
        ("cluster-announce-ip a=b", "cluster-announce-ip contains invalid character"),
        ("cluster-announce-client-ipv4 x", "Invalid IPv4 address"),
        ("user", "Bad directive or wrong number of arguments"),
        ("rename-command a", "Bad directive or wrong number of arguments"),
        ("list-max-ziplist-entries 1 2", "Bad directive or wrong number of arguments"),
        ("sentinel monitor m 127.0.0.1 6379 2", "sentinel directive while not in sentinel mode"),
        ("port \"1", "Unbalanced quotes in configuration line"),
        ("loadmodule x.so", "Modules are not supported"),
        ("search.timeout 1", "Modules are not supported"),
        ("include /nope.conf", "No such file or directory"),
    ] {
        let error = read(&format!("# a comment\n\n  {line}  \nbogus")).map(drop).expect_err(line);
        let reason = Reason::new(expect.into());
        assert_eq!(error, LineError { place: Place::File, line: Some((3, line.as_bytes().to_vec())), reason });
    }
}

#[test]
fn a_remark_after_a_directive_is_named_as_the_cause() {
    let names_it = |line: &str| read(line).map(drop).expect_err(line).reason.as_str().contains("a comment needs");
    for line in ["maxmemory 1mb # shop", "save 1 1\t#shop", "hz 5 # Ann's", "member-password a # for the shop"] {
        assert!(names_it(line), "{line}");
    }
    for line in ["hz 5#", "hz \"5 # 6\"", &format!("user a #{} \"", "0f".repeat(32))] {
        assert!(!names_it(line), "{line}");
    }
    let warnings = read("bind 127.0.0.1 # shop\nrequirepass #1\nbind ::1").unwrap().warnings;
    assert_eq!(warnings, ["The words from '#' on are read as values of bind: a comment needs a line of its own"]);
}

#[test]
fn a_zone_that_would_break_the_nodes_file_is_refused() {
    assert!(read("availability-zone us-east-1a").is_ok() && read("availability-zone \"\"").is_ok());
    for zone in ["\"east us 1\"", "a=b", "a,b", "\"a\\nb\""] {
        let error = read(&format!("availability-zone {zone}")).map(drop).expect_err(zone);
        assert_eq!(error.reason, reason::ZONE);
    }
}

#[test]
fn the_message_names_line_and_reason() {
    let error = read("bogus 1").map(drop).unwrap_err();
    assert_eq!(
        error.message("9.1.2"),
        "\n*** FATAL CONFIG FILE ERROR (Version 9.1.2) ***\nReading the configuration file, at line 1\n>>> 'bogus 1'\n\
         Bad directive or wrong number of arguments\n"
    );
    let error = read("cluster-enabled yes\nreplicaof a 1").map(drop).unwrap_err();
    assert_eq!(
        error.message("9.1.2"),
        "\n*** FATAL CONFIG FILE ERROR (Version 9.1.2) ***\nreplicaof directive not allowed in cluster mode\n"
    );
}

#[test]
fn names_are_blind_to_case_and_the_last_line_wins() {
    let config = read("PORT 1\nport 2\nSlave-Priority 7\nloglevel VERBOSE\nappendonly YES\nlist-max-ziplist-size -1")
        .unwrap()
        .config;
    assert_eq!(config.network.port, 2);
    assert_eq!(config.replication.replica_priority, 7);
    assert_eq!(config.general.loglevel.name(), "verbose");
    assert!(config.aof.appendonly);
    assert_eq!(config.encodings.list_max_listpack_size, -1);
}

#[test]
fn save_lines_replace_the_defaults_and_add_up() {
    let points = |text: &str| crate::query::get(&read(text).unwrap().config, &[b"save"])[0].1.clone();
    assert_eq!(points(""), b"3600 1 300 100 60 10000");
    assert_eq!(points("save 900 1\nsave 300 10"), b"900 1 300 10");
    assert_eq!(points("save 900 1 300 10"), b"900 1 300 10");
    assert_eq!(points("save \"900 1 300 10\""), b"900 1 300 10");
    assert_eq!(points("save 900 1\nsave ''"), b"");
    assert_eq!(points("save ''\nsave 100 100"), b"100 100");
    assert_eq!(points("save"), b"");
}

#[test]
fn includes_are_read_in_place_and_may_be_globs() {
    let mut files =
        Files(&[("a.conf", "port 1\ninclude b.conf\n"), ("b.conf", "timeout 7\nsave 5 5\n"), ("loop", "include loop")]);
    let config = load(b"save 1 1\ninclude a.conf\ninclude x*.conf\nport 3", Mode::Server, &mut files).unwrap().config;
    assert_eq!((config.network.port, config.network.timeout), (3, 7));
    assert_eq!(config.snapshot.save.last(), Some(&SavePoint { seconds: 5, changes: 5 }));
    assert_eq!(config.snapshot.save.len(), 2);
    let config = load(b"include ?.conf", Mode::Server, &mut files).unwrap().config;
    assert_eq!((config.network.port, config.network.timeout), (1, 7));
    let error = load(b"include loop", Mode::Server, &mut files).map(drop).unwrap_err();
    assert_eq!(error.reason, reason::INCLUDE_TOO_DEEP);
}

#[test]
fn a_slip_in_a_name_is_pointed_out() {
    for (line, expect) in [
        ("maxmemry 1mb", "Bad directive or wrong number of arguments: did you mean 'maxmemory'?"),
        ("user", "Bad directive or wrong number of arguments"),
    ] {
        assert_eq!(read(line).map(drop).unwrap_err().reason.as_str(), expect, "{line}");
    }
}

#[test]
fn an_error_says_in_which_text_it_is() {
    let mut files = Files(&[("a.conf", "port 1\nbogus 1\n"), ("wide.conf", "\u{0}p\u{0}o\u{0}r\u{0}t")]);
    let mut refused = |place, text: &str| {
        let loaded = load_all(&[(Place::File, b"port 5\n"), (place, text.as_bytes())], Mode::Server, &mut files);
        loaded.map(drop).unwrap_err().message("9")
    };
    for (place, text, expect) in [
        (Place::Arguments, "port \"1\"\nbogus \"1\" ", "Reading the arguments\n>>> 'bogus \"1\"'\nBad directive"),
        (Place::Arguments, "\"-port\" \"1\" ", "number of arguments: did you mean '--port'?"),
        (Place::Stdin, "bogus", "Reading standard input, at line 1\n>>> 'bogus'\n"),
        (Place::File, "\ninclude a.conf", "Reading the configuration file 'a.conf', at line 2\n>>> 'bogus 1'\n"),
        (Place::File, "include wide.conf", "Reading the configuration file 'wide.conf'\nthe text is encoded in UTF-16"),
        (Place::Stdin, "# mine\rrequirepass x\r", "Reading standard input\nthe lines end with a carriage return"),
        (Place::File, "include none.conf", "at line 1\n>>> 'include none.conf'\nNo such file"),
    ] {
        let message = refused(place, text);
        assert!(message.contains(expect), "{text}: {message}");
    }
}

#[test]
fn files_are_the_same_however_they_were_saved() {
    const FILES: &[(&str, &str)] = &[("a.conf", "\u{feff}timeout 7\r\nuser bob on\r\n")];
    let text = "\u{feff}port 1\r\n\r\ninclude a.conf\r\nrequirepass x\r";
    let loaded = load(text.as_bytes(), Mode::Server, &mut Files(FILES)).unwrap();
    let config = &loaded.config;
    assert_eq!((config.network.port, config.network.timeout), (1, 7));
    assert_eq!(config.security.requirepass.as_deref(), Some(&b"x"[..]));
    assert_eq!(loaded.users[0].text, b"user bob on");
}

#[test]
fn the_file_that_includes_another_may_declare_again() {
    const FILES: &[(&str, &str)] =
        &[("a.conf", "user bob off\nuser amy off\nsentinel monitor m 1.1.1.1 1 2\nsentinel monitor n 1.1.1.1 1 2\n")];
    for text in [
        "include a.conf\nuser bob on\nsentinel monitor m 2.2.2.2 1 2",
        "user bob on\nsentinel monitor m 2.2.2.2 1 2\ninclude a.conf",
    ] {
        let loaded = load(text.as_bytes(), Mode::Sentinel, &mut Files(FILES)).unwrap();
        let lines =
            loaded.users.iter().chain(&loaded.sentinel).map(|line| String::from_utf8_lossy(&line.text).into_owned());
        let mut lines: Vec<String> = lines.collect();
        lines.sort_unstable();
        assert_eq!(
            lines,
            ["sentinel monitor m 2.2.2.2 1 2", "sentinel monitor n 1.1.1.1 1 2", "user amy off", "user bob on"]
        );
    }
    let twice = load(b"user bob on\nuser bob off", Mode::Server, &mut Files(&[])).unwrap();
    assert_eq!(twice.users.len(), 2, "within one file it is an error, which the caller finds");
}

#[test]
fn what_the_caller_must_judge_is_handed_out_with_its_line() {
    let text =
        b"user alice on ~* +@all\nrename-command DEBUG \"\"\nsentinel monitor m 127.0.0.1 6379 2\ndir data\nsentinel\n";
    let loaded = load(text, Mode::Sentinel, &mut Files(&[])).unwrap();
    assert_eq!(loaded.users[0].words[1], b"alice");
    assert_eq!(loaded.renames[0].words[1..], [b"DEBUG".to_vec(), Vec::new()]);
    assert_eq!(loaded.sentinel[0].number, 3);
    assert_eq!(loaded.sentinel.len(), 1);
    assert_eq!(loaded.config.network.port, 26379);
    assert_eq!(loaded.config.general.dir, b"/abs/data");
    let error = loaded.renames[0].refuse(reason::NO_SUCH_COMMAND);
    assert!(
        error.message("x").contains("at line 2\n>>> 'rename-command DEBUG \"\"'\nNo such command in rename-command")
    );
}

proptest! {
    #[test]
    fn no_text_panics(text in proptest::collection::vec(any::<u8>(), 0..200)) {
        let _ = load(&text, Mode::Server, &mut Files(&[]));
    }

    #[test]
    fn no_value_panics(which in any::<proptest::sample::Index>(), words in "[ -~\u{80}-\u{ff}]{0,24}") {
        let all: Vec<_> = directives::all().collect();
        let line = format!("{} {words}", all[which.index(all.len())].name);
        let _ = load(line.as_bytes(), Mode::Server, &mut Files(&[]));
    }
}

#[test]
fn save_lines_after_an_include_replace_earlier_ones() {
    const FILES: &[(&str, &str)] = &[("a.conf", "save 100 1"), ("b.conf", "save 5 5"), ("other", "port 1")];
    for (text, expected) in [
        ("include a.conf\nsave 200 2", "200 2"),
        ("include a.conf\nsave 200 2\nsave 300 3", "200 2 300 3"),
        ("save 200 2\ninclude a.conf", "200 2 100 1"),
        ("include a.conf\ninclude b.conf", "100 1 5 5"),
        ("include *.conf\nsave 200 2", "200 2"),
        ("save 1 1\ninclude other\nsave 200 2", "200 2"),
        ("save 1 1\ninclude none*\nsave 200 2", "1 1 200 2"),
    ] {
        let config = load(text.as_bytes(), Mode::Server, &mut Files(FILES)).unwrap().config;
        assert_eq!(crate::query::get(&config, &[b"save"])[0].1, expected.as_bytes(), "{text}");
    }
}

#[test]
fn the_name_of_the_program_decides_whether_it_reports_redis_unless_a_line_does() {
    for (program, text, expected) in [
        ("/usr/bin/redis-server", "", true),
        ("redis-server", "extended-redis-compatibility no", false),
        ("valkey-server", "", false),
        ("rubellite", "extended-redis-compatibility yes", true),
    ] {
        let mut loaded = read(text).unwrap();
        loaded.started_as(program);
        assert_eq!(loaded.config.general.extended_redis_compatibility, expected, "{program}: {text}");
        let written = crate::rewrite(b"", &loaded.config, &[], Mode::Server, false);
        let written = String::from_utf8(written).unwrap();
        let line = written.lines().find(|line| line.starts_with("extended-redis")).unwrap_or_default();
        assert_eq!(line, text, "CONFIG REWRITE writes only what the name does not imply");
    }
}
