//! The command line of `rubellite restore`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use archive::Error;
use archive::plan::Point;
use archive::time::{BadTime, Local};
use arguments::login::{LOGIN, TLS};
use arguments::{Action, Arguments, Flag, Flags, Grammar, Server, bytes, flag};
use command::registry::{Mode, Registry};
use service::drive::restore::{Selection, Ttls};

use super::output::now;
use super::snapshots;

/// For the command lines that this crate builds. The program's grammar adds the flags of a restore without a URL.
pub const RESTORE: Grammar =
    Grammar { flags: &[RESTORE_FLAGS, LOGIN, TLS], operands: (2, "a URL and a directory"), ..Grammar::EMPTY };

#[derive(Default)]
pub struct Options {
    /// The URL, and the directory.
    places: Vec<OsString>,
    /// The RDB files to restore, if the URL names them instead of an archive.
    pub snapshots: Vec<PathBuf>,
    pub point: Option<Point>,
    pub history: Option<String>,
    /// Numbers, or the starts of IDs.
    pub shards: Vec<String>,
    pub allows_partial: bool,
    pub selection: Selection,
    /// Shards with their new addresses.
    pub addresses: Vec<(String, String)>,
    holds_ttls: bool,
    extra_ttl_seconds: u32,
    drops_ttls: bool,
    /// Each old name, followed by the new one.
    renames: Vec<OsString>,
    pub server: Server,
    pub replaces: bool,
    pub is_dry_run: bool,
    /// Whether the data are checked against the last comparison in the logs.
    pub compares: bool,
}

/// A URI's login applies in its place among the flags, so a later `-a` overrides it.
fn take_target(arguments: &mut Arguments, words: &[OsString]) -> Result<usize, String> {
    let taken = arguments.store("--into", "<server>", words)?;
    // It stays unset, so that an address from another flag can be refused.
    let is_named = arguments.server.is_named;
    arguments.server.take_place(bytes(&words[0]))?;
    arguments.server.is_named = is_named;
    Ok(taken)
}

pub const RESTORE_FLAGS: Flags = &[
    flag!(
        "--to-time",
        "<time>",
        "Restore the writes made before this time: 2026-03-01T14:05:00Z, a local '2026-03-01 14:05:00' or 14:05, Unix \
         seconds or milliseconds, a time as the server's log or date shows it, or latest."
    ),
    flag!("--to-offset", "<offset>", "Restore the writes up to this replication offset. For one shard only."),
    flag!("--history", "<id>", "Follow this replication ID, even after a replica has replaced its primary."),
    flag!(
        "--shard",
        "<shard>",
        "Restore only this shard: its number from 1, or 6 or more characters of its ID. Repeatable."
    ),
    flag!("--partial", "Restore a shard that does not cover the time to its last earlier time, or leave it out."),
    flag!("--db", "<number>", "Restore only this database. Repeatable."),
    flag!("--match", "<pattern>", "Restore only the keys that match this glob pattern. Repeatable."),
    flag!(
        "--address",
        "<shard=host:port>",
        "The new address of a shard in nodes.conf, optionally with @bus-port. Repeatable."
    ),
    flag!("--hold-ttls", "Give keys and their elements the TTLs that they had at the restored time, counted from now."),
    flag!("--extend-ttls", "<seconds>", "Add this to every TTL."),
    flag!("--drop-ttls", "Remove all TTLs."),
    flag!(
        "--rename-command",
        "<name> <new-name>",
        "A rename-command line of the server, if an earlier release archived an unknown command. Repeatable."
    ),
    Flag::new(
        &["--into"],
        Some("<server>"),
        "Write the keys to this primary, cluster or proxy: host:port, a socket or a redis:// URI. Existing keys stay.",
        Action::Words(take_target),
    ),
    flag!("--replace", "With --into: overwrite existing keys."),
    flag!("--dry-run", "With --into: only count the keys."),
];

impl Options {
    pub fn read(mut arguments: Arguments) -> Result<Options, String> {
        let mut texts = |flag| Vec::from_iter(arguments.values(flag).iter().map(|value| text(bytes(value))));
        let point = match (&texts("--to-time")[..], &texts("--to-offset")[..]) {
            ([], []) => None,
            ([at], []) if at == "latest" => None,
            ([at], []) => Some(Point::Time(time(at)?)),
            ([], [offset]) => Some(Point::Offset(offset.parse().map_err(|_| format!("invalid offset {offset:?}"))?)),
            _ => return Err("give only one --to-time or --to-offset".to_owned()),
        };
        let database = |number: &String| number.parse().map_err(|_| format!("invalid database {number:?}"));
        let databases = texts("--db").iter().map(database).collect::<Result<_, _>>()?;
        let mut options = Options {
            point,
            history: texts("--history").pop(),
            shards: texts("--shard"),
            addresses: texts("--address").iter().map(|value| address(value)).collect::<Result<_, _>>()?,
            allows_partial: arguments.is_set("--partial"),
            holds_ttls: arguments.is_set("--hold-ttls"),
            extra_ttl_seconds: arguments.number("--extend-ttls", 0..=u32::MAX)?.unwrap_or(0),
            drops_ttls: arguments.is_set("--drop-ttls"),
            renames: arguments.values("--rename-command"),
            replaces: arguments.is_set("--replace"),
            is_dry_run: arguments.is_set("--dry-run"),
            places: arguments.operands.drain(..).collect(),
            ..Options::default()
        };
        options.selection.databases = databases;
        options.selection.patterns = arguments.values("--match").into_iter().map(OsString::into_vec).collect();
        let into = arguments.value("--into");
        options.snapshots = match options.places.first() {
            Some(path) => snapshots::at(Path::new(path), options.allows_partial).map_err(|error| error.to_string())?,
            None => Vec::new(),
        };
        let has_snapshots = !options.snapshots.is_empty();
        let (Options { replaces, is_dry_run, .. }, is_live) = (&options, into.is_some());
        let mistakes = [
            (!is_live && options.places.len() != 2, "expected a URL and a directory; see --help"),
            (is_live && options.places.len() != 1, "expected a URL, and no directory beside --into; see --help"),
            (has_snapshots && !is_live, "an RDB file needs --into; a server loads it as its dbfilename"),
            (
                has_snapshots && options.needs_archive(),
                "options for times, shards and TTLs need an archive, not an RDB file",
            ),
            (!is_live && (*replaces || *is_dry_run), "--replace and --dry-run need --into"),
            (is_live && !options.addresses.is_empty(), "--address cannot be used with --into"),
            (arguments.server.is_named, "-h, -p, -s and -u are for a restore without a URL; see --help"),
            (arguments.server.db != 0, "--into takes no database: keys return to their own, which --db selects"),
            (
                options.drops_ttls && options.extends_ttls(),
                "--drop-ttls cannot be used with --hold-ttls or --extend-ttls",
            ),
        ];
        if let Some((_, mistake)) = mistakes.iter().find(|(is_made, _)| *is_made) {
            return Err((*mistake).to_owned());
        }
        options.registry()?;
        if is_live {
            (options.server, _) = arguments.login(cli::ask_password)?;
        }
        Ok(options)
    }

    /// For a restore into a directory that another tool makes.
    pub fn of(url: &str, time: Option<&str>, directory: &Path) -> Result<Options, Error> {
        let words = time.into_iter().flat_map(|time| ["--to-time", time]).chain(["--", url]).map(OsStr::new);
        RESTORE.arguments(words.chain([directory.as_os_str()])).and_then(Options::read).map_err(Error::Local)
    }

    /// One for each shard, in their order.
    pub fn set_addresses(&mut self, addresses: &[String]) {
        self.addresses = (1_usize..).map(|number| number.to_string()).zip(addresses.iter().cloned()).collect();
    }

    pub fn url(&self) -> &OsStr {
        &self.places[0]
    }

    /// `None` with `--into`.
    pub fn directory(&self) -> Option<&Path> {
        self.places.get(1).map(Path::new)
    }

    /// A pattern that selects nothing is a mistake, not a restore.
    pub fn check_matches(&self, selected: u64) -> Result<(), Error> {
        if selected == 0 && !self.selection.patterns.is_empty() {
            return Err(Error::Local("no key matches --match, so nothing was restored".to_owned()));
        }
        Ok(())
    }

    pub fn changes_ttls(&self) -> bool {
        self.drops_ttls || self.extends_ttls()
    }

    /// The change for data of this time.
    pub fn ttls(&self, time: i64) -> Option<Ttls> {
        let held = if self.holds_ttls { now().saturating_sub(time).max(0) } else { 0 };
        let extension = Ttls::Extend(held.saturating_add(i64::from(self.extra_ttl_seconds) * 1000));
        self.changes_ttls().then_some(if self.drops_ttls { Ttls::Drop } else { extension })
    }

    /// The commands of the archived server.
    pub fn registry(&self) -> Result<Registry, String> {
        let mut registry = Registry::new(Mode::Server);
        for [from, to] in self.renames.as_chunks().0 {
            registry.rename(bytes(from), bytes(to)).map_err(|_| format!("cannot rename the command {from:?}"))?;
        }
        Ok(registry)
    }

    /// Whether an option needs the history that an archive has and an RDB file lacks.
    fn needs_archive(&self) -> bool {
        self.point.is_some() || self.history.is_some() || !self.shards.is_empty() || self.changes_ttls()
    }

    fn extends_ttls(&self) -> bool {
        self.holds_ttls || self.extra_ttl_seconds > 0
    }
}

fn text(value: &[u8]) -> String {
    String::from_utf8_lossy(value).into_owned()
}

fn address(value: &str) -> Result<(String, String), String> {
    let (shard, address) =
        value.split_once('=').ok_or("--address needs a shard and an address, such as 1=10.0.0.1:6379")?;
    Ok((shard.to_owned(), address.to_owned()))
}

pub(crate) fn time(text: &str) -> Result<i64, String> {
    let name = std::env::var("TZ").ok();
    let definition = match &name {
        Some(name) => zone_definition(name),
        None => Some(std::fs::read("/etc/localtime").unwrap_or_default()),
    };
    let local = definition.as_deref().map(|definition| Local { zone: chrono::Local, definition });
    archive::time::parse(text, now(), local.as_ref()).map_err(|error| match (error, &local, name) {
        (BadTime::Zone, None, Some(name)) => format!("invalid time {text:?}: TZ={name} is not installed, so {error}"),
        _ => format!("invalid time {text:?}: {error}"),
    })
}

/// `chrono` silently uses another zone if it finds neither a file nor a rule such as `CET-1CEST`.
fn zone_definition(name: &str) -> Option<Vec<u8>> {
    let directories = ["/usr/share/zoneinfo", "/share/zoneinfo", "/etc/zoneinfo"].map(PathBuf::from);
    let file =
        directories.iter().find_map(|directory| std::fs::read(directory.join(name.trim_start_matches(':'))).ok());
    let offset = name.trim_start_matches(|c: char| c.is_ascii_alphabetic());
    let is_rule = offset.starts_with(|c: char| c.is_ascii_digit() || "+-<".contains(c));
    file.or_else(|| (is_rule || ["", "UTC", "Etc/UTC"].contains(&name)).then(|| name.into()))
}

#[cfg(test)]
mod tests {
    use arguments::Parsed;

    use super::*;

    #[test]
    fn the_later_of_a_uri_and_a_password_flag_wins() {
        for (line, expected) in [("--into redis://:uri@db -a flag", "flag"), ("-a flag --into redis://:uri@db", "uri")]
        {
            let words = Vec::from_iter(line.split(' ').map(OsString::from));
            let Ok(Parsed::Run(arguments)) = RESTORE.parse(&words) else { panic!("{line} is refused") };
            assert_eq!(arguments.server.password.as_deref(), Some(expected.as_bytes()));
        }
    }
}
