//! The settings and users of an old server, as lines of a configuration file of ours.
//!
//! What counts is what it is set to now, which its file may not say. Where our defaults are the same, nothing is written. Its file is
//! read as well, if it is here, for what cannot be asked: renamed commands, and names that we do not know.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use acl::{Declared, Kind, Misdeclared, RuleError, Users, Vocabulary};
use client::{Address, Value};
use command::family::Family;
use command::registry::{Mode as CommandMode, Registry};
use config::directives::{self, OBSOLETE};
use config::{Config, Directive, Effect, Generated, Mode, modules};
use inspect::access::Access;
use inspect::picture::Server;
use inspect::probe::{Depth, Probe};
use inspect::renames::Hidden;
use inspect::text::{shown, shown_bytes};

use crate::config_file::{self, ConfigFile};
use crate::error::{Error, Result};
use crate::finding::Finding;
use crate::link::Link;
use crate::renames;

/// Lines of a file that are no settings.
const STATEMENTS: &[&str] = &["user", "role", "rename-command", "sentinel"];

const BUFFER_LIMITS: &str = "client-output-buffer-limit";

const SEARCH: &str = "search";

/// The name of Rubellite's copy of the ACL file, in its own directory.
pub const ACL_FILE: &str = "users.acl";

/// What was taken over.
#[derive(Debug, Default)]
pub struct Settings {
    /// Lines, without port and without whom it follows.
    pub text: String,
    /// The content of [`ACL_FILE`], if the old server has an ACL file.
    pub acl_file: Option<Vec<u8>>,
    /// Every value that is taken over, also those that `text` omits because they are the default.
    pub values: Vec<(&'static Directive, Vec<u8>)>,
    /// What the user must know about them.
    pub findings: Vec<Finding>,
}

impl Settings {
    /// The value that is taken over for a directive.
    pub fn value(&self, directive: &Directive) -> Option<&[u8]> {
        self.values.iter().rfind(|(known, _)| known.name == directive.name).map(|(_, value)| value.as_slice())
    }

    /// The commands under the names that they get.
    pub fn registry(&self) -> Registry {
        let mut registry = Registry::new(CommandMode::Server);
        let file = ConfigFile { lines: config_file::split(self.text.as_bytes()), ..ConfigFile::default() };
        for words in file.arguments("rename-command") {
            if let [from, to] = words {
                // `translate` has kept only the lines that apply.
                let _ = registry.rename(from, to);
            }
        }
        registry
    }
}

/// What a server tells of itself.
#[derive(Debug, Default)]
pub struct Told {
    /// CONFIG GET.
    pub settings: Vec<(String, Vec<u8>)>,
    /// The name and the arguments of each module that Rubellite has built in.
    pub modules: Vec<(String, Vec<Vec<u8>>)>,
    /// FT.CONFIG GET, which shows what has changed since the search module was loaded.
    pub search_options: Vec<(Vec<u8>, Vec<u8>)>,
    /// ACL LIST.
    pub users: Vec<Vec<u8>>,
    /// Its configuration files. Empty if it runs on another host.
    pub file: ConfigFile,
    /// Its renamed and disabled commands, if it shows them.
    pub hidden: Option<Hidden>,
}

impl Told {
    pub fn setting(&self, name: &str) -> Option<&[u8]> {
        self.settings.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_slice())
    }

    /// Whether it admits clients without the `requirepass` that it has. Rubellite would require it at a start.
    pub fn ignores_requirepass(&self) -> bool {
        self.setting("requirepass").is_some_and(|password| !password.is_empty())
            && self.users.iter().any(|user| user.starts_with(b"user default on nopass"))
    }

    /// Its working directory.
    pub fn dir(&self) -> &Path {
        Path::new(OsStr::from_bytes(self.setting("dir").unwrap_or_default()))
    }
}

/// Reads what [`inspect::compare::differences`] compares.
pub fn read(access: &Access, address: &Address) -> Result<Server> {
    let server = Probe::new(access, address.clone()).read(Depth { settings: true, ..Depth::STATUS });
    server.failure().map_or(Ok(server), |reason| Err(Error::Connect { address: address.clone(), reason }))
}

/// Asks a server for all its settings. Its files are read if it `is_here`, on this host.
pub fn ask(link: &mut Link, is_here: bool) -> Result<Told> {
    let reply = link.ask(&["CONFIG", "GET", "*"])?;
    let bytes = |value: &Value| value.as_bytes().unwrap_or_default().to_vec();
    let settings =
        reply.pairs().map(|(name, value)| (String::from_utf8_lossy(&bytes(name)).into_owned(), bytes(value)));
    // Servers before version 6 have no users.
    let users = link.try_ask(&["ACL", "LIST"])?;
    let users = users.as_array().unwrap_or_default().iter().map(bytes).collect();
    let hidden = Hidden::read(|words| link.try_ask(words))?;
    let mut told = Told { settings: settings.collect(), users, hidden, ..Told::default() };
    if is_here {
        told.file = ConfigFile::read(link.info()?.text("config_file"), told.dir());
    }
    for module in link.try_ask(&["MODULE", "LIST"])?.as_array().unwrap_or_default() {
        let field = |name: &[u8]| module.pairs().find(|(known, _)| known.as_bytes() == Some(name)).map(|pair| pair.1);
        let Some(family) = field(b"name").and_then(|name| Family::named(&bytes(name))) else { continue };
        let arguments = match field(b"args").and_then(Value::as_array) {
            Some(arguments) => arguments.iter().map(bytes).collect(),
            // Before Redis 7 only the configuration file has them.
            None => {
                let mut lines = told.file.arguments("loadmodule").filter_map(<[_]>::split_first);
                let line =
                    lines.find(|(path, _)| Family::of_library(path).is_some_and(|it| it.module == family.module));
                line.map_or_default(|(_, arguments)| arguments.to_vec())
            }
        };
        told.modules.push((family.module.to_owned(), arguments));
    }
    if told.modules.iter().any(|(name, _)| name == SEARCH) && told.setting("search-timeout").is_none() {
        let options = link.try_ask(&["FT.CONFIG", "GET", "*"])?;
        let pairs = options.as_array().unwrap_or_default().iter().flat_map(Value::pairs);
        told.search_options = pairs.map(|(name, value)| (bytes(name), bytes(value))).collect();
    }
    Ok(told)
}

/// From their words to ours.
pub fn translate(told: &Told) -> Settings {
    let mut config = Config::default();
    let (mut findings, mut values) = (Vec::new(), Vec::new());
    let written: BTreeSet<String> =
        told.file.lines.iter().map(|words| shown_bytes(&words[0]).to_ascii_lowercase()).collect();
    let folder = told.setting("dir");
    let of_modules = module_settings(told, &mut findings);
    for (name, value) in of_modules.iter().chain(&told.settings) {
        let Some(directive) = directives::find(name.as_bytes()) else { continue };
        // The password is set below. Redis and Valkey skip a replicated command that fails, which a copy must not do.
        let is_own =
            directive.flags.per_process || matches!(directive.name, "requirepass" | "propagation-error-behavior");
        // Both names of a directive are told, with one value.
        let is_alias = name != directive.name && told.setting(directive.name).is_some();
        let was_said = directive.names().any(|name| written.contains(name));
        // Rubellite's default replaces theirs, unless it would allow more.
        let protects = directive.section() == "security"
            || directive.name == "cluster-bus-port-protected-mode" && told.setting("tls-cluster") == Some(b"yes");
        let is_their_default = !was_said && directive.is_default_elsewhere(value) && !protects;
        if is_own || is_alias || is_their_default {
            continue;
        }
        // A volatile directive names a file, which may be relative to the server's directory.
        let value = match folder.filter(|_| directive.flags.volatile && !value.is_empty()) {
            Some(folder) if !value.starts_with(b"/") => [folder, b"/", value].concat(),
            _ => value.clone(),
        };
        let value = if directive.name == BUFFER_LIMITS { buffer_limits(&value, &mut findings) } else { value };
        let Err(reason) = directive.set_shown(&mut config, &value) else {
            values.push((directive, value));
            continue;
        };
        if modules::is_of_module(name) {
            findings.push(unsupported(format!("{name} {}", shown_bytes(&value)), reason.as_str()));
        } else if reason == config::reason::UNSUPPORTED {
            findings.push(Finding::blocker(
                format!("the directive {name}"),
                "Rubellite does not support it, and ignoring it could be unsafe",
                format!("if you can do without it: CONFIG SET {name} \"{}\"", shown_bytes(&directive.show(&config))),
            ));
        } else {
            findings.push(Finding::warning(
                format!("{name} {}", shown_bytes(&value)),
                format!("Rubellite rejects this value ({}) and uses its default", reason.as_str()),
                format!("after the switchover: CONFIG SET {name} <value>"),
            ));
        }
    }
    if let Some((_, password)) = told.settings.iter().find(|(name, value)| name == "requirepass" && !value.is_empty()) {
        config.security.requirepass = Some(password.clone());
    }
    if told.ignores_requirepass() {
        findings.push(Finding::blocker(
            "requirepass is set, but the default user needs no password",
            "Rubellite would require it, and so lock out the clients that do not send it",
            "remove requirepass from the file and run CONFIG SET requirepass \"\", or give the password to all clients and set it again",
        ));
    }
    findings.extend(written.iter().filter_map(|name| in_vain(name, &config)));
    findings.extend(files(&told.file));
    let (mut users, refused) = users(&told.users);
    findings.extend(refused);
    if told.users.is_empty() && told.setting("aclfile").is_some() {
        findings.push(Finding::blocker(
            "the server refuses ACL LIST",
            "its users cannot be carried over",
            "connect as a user with all permissions (--user)",
        ));
    }
    let acl_file = told.setting("aclfile").filter(|file| !file.is_empty()).map(|file| {
        findings.push(Finding::warning(
            format!("the server has an ACL file (aclfile {})", shown_bytes(file)),
            format!("its current users are copied to {ACL_FILE} in Rubellite's directory, which ACL LOAD and ACL SAVE use from then on"),
            "make later edits in that copy",
        ));
        config.security.aclfile = ACL_FILE.into();
        std::mem::take(&mut users).into_iter().flat_map(|line| line.into_iter().chain(*b"\n")).collect()
    });
    users.retain(|line| !is_open_default(line) || config.security.requirepass.is_some());
    let users = Generated { option: b"user".to_vec(), lines: users };
    let text = config::rewrite(b"", &config, &[users], Mode::Server, false);
    // The folder is told in every file; ours has another.
    let lines = String::from_utf8_lossy_owned(text);
    let lines = lines.lines().filter(|line| !line.starts_with("dir ") && !line.starts_with('#'));
    let mut text: String = lines.map(|line| format!("{line}\n")).collect();
    let (renames, about_renames) = renames::translate(&told.file, told.hidden.as_ref());
    text.push_str(&renames);
    findings.extend(about_renames);
    Settings { text, acl_file, values, findings }
}

/// The directives for the settings of modules that `CONFIG GET` does not show, as on Redis Stack. Later ones win.
fn module_settings(told: &Told, findings: &mut Vec<Finding>) -> Vec<(String, Vec<u8>)> {
    let mut all = Vec::new();
    for (module, arguments) in &told.modules {
        match modules::settings(module, arguments) {
            Ok(settings) => all.extend(settings),
            Err(reason) => findings.push(unsupported(format!("an argument of the module {module}"), reason.as_str())),
        }
    }
    for (option, value) in told.search_options.iter().filter(|(_, value)| !value.is_empty()) {
        let directive = modules::directive(SEARCH, option).filter(|it| !matches!(it.effect, Effect::None(_)));
        all.extend(directive.map(|it| (it, if value == b"unlimited" { b"-1".to_vec() } else { value.clone() })));
    }
    let hidden = all.into_iter().filter(|(directive, _)| told.setting(directive.name).is_none());
    hidden.map(|(directive, value)| (directive.name.to_owned(), value)).collect()
}

/// A setting of a module decides what is stored or found, so the switchover must not change it silently.
fn unsupported(what: String, reason: &str) -> Finding {
    Finding::blocker(
        what,
        format!("Rubellite cannot apply this setting of a module ({reason})"),
        "remove it from the server's configuration, and restart the server if it cannot be changed at run time",
    )
}

/// Which files were merged, and which could not be read.
fn files(file: &ConfigFile) -> impl Iterator<Item = Finding> {
    let included = file.included.iter().map(|path| {
        Finding::warning(
            format!("the configuration includes {}", path.display()),
            "its current settings are merged into Rubellite's configuration file; later edits to it have no effect",
            "",
        )
    });
    included.chain(file.unreadable.iter().map(|path| {
        Finding::warning(
            format!("the configuration file {} cannot be read", path.display()),
            "only the settings that the running server reports are carried over",
            "run adopt as a user who can read it",
        )
    }))
}

/// Whether a line of ACL LIST is the default user as it is without any configuration.
fn is_open_default(line: &[u8]) -> bool {
    let is_default_anyway = |word: &&[u8]| !matches!(*word, b"sanitize-payload" | b"alldbs");
    let words: Vec<&[u8]> = line.split(|byte| *byte == b' ').filter(is_default_anyway).collect();
    words.join(&b' ') == b"user default on nopass ~* &* +@all"
}

/// The limits without the default of the replica class: any explicit limit of that class turns off the backlog on disk.
fn buffer_limits(value: &[u8], findings: &mut Vec<Finding>) -> Vec<u8> {
    let value = String::from_utf8_lossy(value).replace(" slave 268435456 67108864 60", "");
    if value.contains("slave") {
        findings.push(Finding::warning(
            format!("{BUFFER_LIMITS} replica is carried over"),
            "a replica that lags beyond it is disconnected; without it, Rubellite serves the replica from disk and throttles writes",
            "remove that line from Rubellite's configuration file, unless you want the limit",
        ));
    }
    value.into_bytes()
}

/// A directive of the file that is unknown, or that has no effect and is not at its default.
fn in_vain(name: &str, config: &Config) -> Option<Finding> {
    if STATEMENTS.contains(&name) || OBSOLETE.contains(&name) {
        return None;
    }
    if name == "loadmodule" {
        return Some(Finding::warning(
            "the directive loadmodule",
            "Rubellite does not load modules; the arguments of those that are built in become directives",
            "",
        ));
    }
    let what = format!("the directive {name}");
    match directives::find(name.as_bytes()) {
        None if modules::is_of_module(name) => Some(unsupported(what, "it is unknown")),
        None => Some(Finding::warning(what, "Rubellite does not know it, so it is left out", "")),
        Some(directive @ Directive { effect: Effect::None(why), .. })
            if !directive.same(config, &Config::default()) =>
        {
            Some(Finding::warning(what, format!("it has no effect in Rubellite: {why}"), ""))
        }
        Some(_) => None,
    }
}

/// The lines of `ACL LIST` without the rules that are unknown here, and findings about those. No user gains a right.
pub(crate) fn users(told: &[Vec<u8>]) -> (Vec<Vec<u8>>, Vec<Finding>) {
    let registry = Registry::new(CommandMode::Server);
    let known = Vocabulary { registry: &registry, all_channels: false };
    let (mut lines, mut findings, mut so_far) = (Vec::new(), Vec::new(), Users::default());
    for line in told {
        let kind = if line.starts_with(b"role ") { Kind::Role } else { Kind::User };
        let words: Vec<Vec<u8>> = line.split(|byte| *byte == b' ').skip(1).map(<[u8]>::to_vec).collect();
        let name = shown_bytes(words.first().map_or_default(Vec::as_slice));
        let (noun, upper) = (kind.keyword(), kind.keyword().to_ascii_uppercase());
        let Ok(mut user) = Declared::parse(kind, &words, known) else {
            findings.push(Finding::blocker(
                format!("the {noun} {name}"),
                "Rubellite cannot parse its rules, so its clients would be refused",
                format!("ACL SET{upper} {} with other rules, or ACL DEL{upper}", shown(&name)),
            ));
            continue;
        };
        while let Err(Misdeclared::Rule { rule, why, .. }) =
            so_far.declare(std::slice::from_ref(&user), known).map(|with_it| so_far = with_it)
        {
            let before = user.rules.len();
            user.rules.retain(|known| *known != rule);
            if user.rules.len() == before {
                break;
            }
            // What is not there is denied to everybody.
            if !(rule.starts_with(b"-") && why == RuleError::Unknown) {
                let what = format!("the rule {} of the {noun} {name}", shown_bytes(&rule));
                findings.push(Finding::warning(what, format!("{}; it is left out", why.text()), ""));
            }
        }
        let mut line = [noun.as_bytes(), Kind::split(&user.name).1].join(&b' ');
        for rule in &user.rules {
            line.push(b' ');
            line.extend_from_slice(rule);
        }
        lines.push(line);
    }
    (lines, findings)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn told(settings: &[(&str, &str)], users: &[&str], file: &str) -> Told {
        let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), value.as_bytes().to_vec());
        Told {
            settings: settings.iter().map(pair).collect(),
            users: users.iter().map(|line| line.as_bytes().to_vec()).collect(),
            file: ConfigFile { lines: config_file::split(file.as_bytes()), ..ConfigFile::default() },
            hidden: Some(Hidden::default()),
            ..Told::default()
        }
    }

    #[test]
    fn a_password_that_the_source_does_not_require_is_reported() {
        let is_reported = |password, user| {
            let findings = translate(&told(&[("requirepass", password)], &[user], "")).findings;
            findings.iter().any(|finding| finding.what.starts_with("requirepass is set"))
        };
        let (open, closed) = ("user default on nopass ~* +@all", "user default off ~* +@all");
        assert_eq!(
            [is_reported("stale", open), is_reported("", open), is_reported("old", closed)],
            [true, false, false]
        );
    }

    #[test]
    fn what_matters_is_taken_over_and_what_is_its_own_is_not() {
        let settings = [
            ("port", "6379"),
            ("dir", "/var/lib/redis"),
            ("maxmemory", "104857600"),
            ("maxmemory-policy", "allkeys-lru"),
            ("save", "900 1 300 10"),
            ("slave-priority", "7"),
            ("io-threads", "1"),
            ("timeout", "0"),
            ("tls-cert-file", "redis.crt"),
            ("requirepass", "a b"),
            ("notify-keyspace-events", "odd value"),
            ("newer-than-us", "1"),
        ];
        let taken = translate(&told(&settings, &[], "maxmemory 1\nnewer-than-us 1\nrename-command FLUSHALL \"\""));
        for line in [
            "maxmemory 100mb",
            "maxmemory-policy allkeys-lru",
            "save 900 1 300 10",
            "tls-cert-file \"/var/lib/redis/redis.crt\"",
            "requirepass \"a b\"",
            "rename-command FLUSHALL \"\"",
        ] {
            assert!(taken.text.lines().any(|known| known == line), "{line}: {}", taken.text);
        }
        for name in ["port", "dir", "priority", "io-threads", "timeout", "newer"] {
            assert!(!taken.text.lines().any(|line| line.contains(name)), "{name}: {}", taken.text);
        }
        let found: Vec<&str> = taken.findings.iter().map(|finding| finding.what.as_str()).collect();
        assert_eq!(
            found,
            [
                "notify-keyspace-events odd value",
                "the directive newer-than-us",
                "renamed or disabled commands are carried over: FLUSHALL"
            ]
        );
    }

    #[test]
    fn the_settings_of_modules_are_carried_over_or_block() {
        let with = |module: &str, arguments: &str| {
            let modules = vec![(module.to_owned(), arguments.split(' ').map(Vec::from).collect())];
            let search_options = vec![(b"MAXSEARCHRESULTS".into(), b"unlimited".into())];
            translate(&Told { modules, search_options, ..told(&[], &[], "") })
        };
        let carried = with("timeseries", "DUPLICATE_POLICY LAST");
        assert!(carried.text.contains("search-max-search-results -1\nts-duplicate-policy last"), "{}", carried.text);
        assert!(carried.findings.is_empty());
        for arguments in ["EXTLOAD x.so", "DEFAULT_SCORER OWN", "UPGRADE_INDEX i"] {
            let findings = with("search", arguments).findings;
            assert_matches!(&findings[..], [only] if only.why.contains("setting of a module"), "{findings:?}");
        }
    }

    #[test]
    fn defaults_cause_no_warning_and_no_replica_limit() {
        let with = |thread: &str, replica: &str| {
            let limits = format!("normal 0 0 0 slave {replica} 67108864 60 pubsub 1024 0 0");
            let file = "jemalloc-bg-thread yes\nclient-output-buffer-limit replica 256mb 64mb 60";
            translate(&told(&[("jemalloc-bg-thread", thread), (BUFFER_LIMITS, &limits)], &[], file))
        };
        let sample = with("yes", "268435456");
        assert!(sample.text.contains("pubsub 1kb") && !sample.text.contains("replica") && sample.findings.is_empty());
        let changed = with("no", "1073741824");
        assert!(changed.text.contains("replica 1gb") && changed.findings.len() == 2, "{changed:?}");
    }

    #[test]
    fn users_keep_what_is_known_here() {
        let all = ["user default on nopass ~* &* +@all"];
        assert!(!translate(&told(&[], &all, "")).text.contains("user"));
        for limited in ["user default on nopass ~app:* &* +@all", "user default on nopass ~* resetchannels +@all"] {
            assert!(translate(&told(&[], &[limited], "")).text.contains(limited));
        }
        let with_file = translate(&told(&[("aclfile", "/etc/users.acl")], &all, ""));
        assert!(with_file.text.contains("aclfile") && !with_file.text.contains("user default"), "{}", with_file.text);
        assert_eq!(with_file.acl_file, Some(format!("{}\n", all[0]).into_bytes()));
        let two = [all[0], "user app on nopass ~app:* -@all +get +nosuch.command -nosuch"];
        let (lines, findings) = users(&two.map(|line| line.as_bytes().to_vec()));
        assert_eq!(lines.last().unwrap(), b"user app on nopass ~app:* -@all +get");
        assert_eq!(findings.len(), 1, "{findings:?}");
    }

    #[test]
    fn roles_are_carried_over() {
        let lines = ["role app ~app:* -@all +get +phget", "user app on nopass -@all role=app"];
        let settings = translate(&told(&[], &lines, "role app ~app:* +get +phget"));
        assert!(settings.text.contains(&format!("role app ~app:* -@all +get\n{}\n", lines[1])), "{}", settings.text);
        assert_eq!(settings.findings.len(), 1, "{:?}", settings.findings);
    }

    #[test]
    fn an_unsupported_protection_blocks() {
        let findings = |name| translate(&told(&[("tls-expected-peer-name", name)], &[], "")).findings;
        assert!(findings("").is_empty());
        assert!(format!("{:?}", findings("db.example.com")).contains("ignoring it could be unsafe"));
    }
}
