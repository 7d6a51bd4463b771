//! The command line of `rubellite restore`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use archive::Error;
use archive::plan::Point;
use archive::time::{BadTime, Local};
use arguments::Action::{Help, Switch, Value, Words};
use arguments::{Flag, Server, Table};
use command::registry::{Mode, Registry};
use service::drive::restore::{Selection, Ttls};

use super::output::now;
use super::snapshots;

const USAGE: &str = "\
Usage: rubellite restore <url> <directory> [options]
       rubellite restore <url> --into <server> [options]
       rubellite restore <file.rdb> --into <server> [options]

Restores an archive (see archive-url) into a new or empty directory: a dump.rdb, or for a cluster
one subdirectory per shard with dump.rdb and nodes.conf. With --into it writes the keys into a
running deployment instead. Without options it restores everything, to the latest archived time.
With --into the source can also be an RDB file, or the directory of a --cluster backup.

";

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
    renames: Vec<[Vec<u8>; 2]>,
    is_live: bool,
    pub server: Server,
    pub replaces: bool,
    pub is_dry_run: bool,
}

impl AsMut<Server> for Options {
    fn as_mut(&mut self) -> &mut Server {
        &mut self.server
    }
}

macro_rules! value {
    ($name:literal, $argument:literal, $help:literal, |$options:ident, $value:ident| $effect:expr) => {
        Flag::new(
            &[$name],
            Some($argument),
            $help,
            Value(|$options, $value| {
                $effect;
                Ok(())
            }),
        )
    };
}

const FLAGS: &[Flag<Options>] = &[
    value!(
        "--to-time",
        "<time>",
        "Restore the writes made before this time: 2026-03-01T14:05:00Z, a local '2026-03-01 14:05:00' or 14:05, Unix \
         seconds or milliseconds, or a time as the server's log or date shows it.",
        |options, value| options.set_point(Point::Time(time(&text(value))?))?
    ),
    value!(
        "--to-offset",
        "<offset>",
        "Restore the writes up to this replication offset. For one shard only.",
        |options, value| options.set_point(Point::Offset(number("offset", value)?))?
    ),
    value!(
        "--history",
        "<id>",
        "Follow this replication ID, even after a replica has replaced its primary.",
        |options, value| options.history = Some(text(value))
    ),
    value!(
        "--shard",
        "<shard>",
        "Restore only this shard: its number from 1, or at least 6 characters of its ID. Repeatable.",
        |options, value| options.shards.push(text(value))
    ),
    Flag::new(
        &["--partial"],
        None,
        "Restore a shard that does not cover the time to its last earlier time, or leave it out.",
        Switch(|options| options.allows_partial = true),
    ),
    value!("--db", "<number>", "Restore only this database. Repeatable.", |options, value| options
        .selection
        .databases
        .push(number("database", value)?)),
    value!(
        "--match",
        "<pattern>",
        "Restore only the keys that match this glob pattern. Repeatable.",
        |options, value| options.selection.patterns.push(value.to_vec())
    ),
    value!(
        "--address",
        "<shard=host:port>",
        "The new address of a shard in nodes.conf, optionally with @bus-port. Repeatable.",
        |options, value| options.addresses.push(address(&text(value))?)
    ),
    Flag::new(
        &["--hold-ttls"],
        None,
        "Give keys and hash fields the TTLs that they had at the restored time, counted from now.",
        Switch(|options| options.holds_ttls = true),
    ),
    value!("--extend-ttls", "<seconds>", "Add this to every TTL.", |options, value| options.extra_ttl_seconds =
        number("number of seconds", value)?),
    Flag::new(&["--drop-ttls"], None, "Remove all TTLs.", Switch(|options| options.drops_ttls = true)),
    Flag::new(
        &["--rename-command"],
        Some("<name> <new-name>"),
        "A rename-command line of the server, if an earlier release archived an unknown command. Repeatable.",
        Words(|options, words| {
            let [from, to, ..] = words else { return Err("--rename-command needs two names".to_owned()) };
            options.renames.push([from, to].map(|name| name.as_bytes().to_vec()));
            Ok(2)
        }),
    ),
    Flag::new(
        &["--into"],
        Some("<server>"),
        "Write the keys to this primary, cluster or proxy: host:port, a socket or a redis:// URI. Existing keys stay.",
        Value(|options, value| {
            options.is_live = true;
            options.server.take_place(value)
        }),
    ),
    Flag::new(&["--replace"], None, "With --into: overwrite existing keys.", Switch(|options| options.replaces = true)),
    Flag::new(&["--dry-run"], None, "With --into: only count the keys.", Switch(|options| options.is_dry_run = true)),
    value!("--user", "<name>", "With --into: the ACL user.", |options, value| options.server.user =
        Some(value.to_vec())),
    Flag::new(
        &["-a", "--pass"],
        Some("<password>"),
        "With --into: the password. The default is REDISCLI_AUTH or VALKEYCLI_AUTH.",
        Value(|options, value| {
            options.server.password = Some(value.to_vec());
            Ok(())
        }),
    ),
];

const TABLE: Table<Options> = Table {
    parts: &[FLAGS, &arguments::tls(), &[Flag::new(&["--help"], None, "Show this help.", Help)]],
    unknown,
    ends_with_dashes: false,
    claim: |options, words| {
        options.places.push(words[0].clone());
        1
    },
};

pub fn help() -> String {
    format!("{USAGE}{}", TABLE.help(&[("{scheme}", "redis")]))
}

impl Options {
    pub fn parse(words: &[OsString]) -> Result<Options, String> {
        let mut options = Options::default();
        TABLE.read(&mut options, &words.iter().flat_map(split_at_equals).collect::<Vec<_>>())?;
        options.snapshots = match options.places.first() {
            Some(path) => snapshots::at(Path::new(path), options.allows_partial).map_err(|error| error.to_string())?,
            None => Vec::new(),
        };
        let has_snapshots = !options.snapshots.is_empty();
        let Options { is_live, replaces, is_dry_run, .. } = options;
        let mistakes = [
            (!is_live && options.places.len() != 2, "expected a URL and a directory; see --help"),
            (is_live && options.places.len() != 1, "expected a URL, and no directory beside --into; see --help"),
            (has_snapshots && !is_live, "an RDB file needs --into; a server loads it as its dbfilename"),
            (
                has_snapshots && options.needs_archive(),
                "options for times, shards and TTLs need an archive, not an RDB file",
            ),
            (!is_live && (replaces || is_dry_run), "--replace and --dry-run need --into"),
            (is_live && !options.addresses.is_empty(), "--address cannot be used with --into"),
            (options.server.db != 0, "--into takes no database: keys return to their own, which --db selects"),
            (
                options.drops_ttls && options.extends_ttls(),
                "--drop-ttls cannot be used with --hold-ttls or --extend-ttls",
            ),
        ];
        if let Some((_, mistake)) = mistakes.iter().find(|(is_made, _)| *is_made) {
            return Err((*mistake).to_owned());
        }
        if options.server.password.is_none() {
            let password = ["REDISCLI_AUTH", "VALKEYCLI_AUTH"].into_iter().find_map(std::env::var_os);
            options.server.password = password.map(OsString::into_vec);
        }
        options.server.prepare()?;
        options.registry()?;
        Ok(options)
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
        for [from, to] in &self.renames {
            registry.rename(from, to).map_err(|_| format!("cannot rename the command {:?}", text(from)))?;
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

    fn set_point(&mut self, point: Point) -> Result<(), String> {
        self.point.replace(point).map_or(Ok(()), |_| Err("give only one --to-time or --to-offset".to_owned()))
    }
}

fn takes_value(word: &[u8]) -> bool {
    TABLE.flags().any(|flag| flag.argument.is_some() && flag.names.iter().any(|name| name.as_bytes() == word))
}

fn unknown(word: &[u8]) -> String {
    match takes_value(word) {
        true => format!("{} needs a value", text(word)),
        false => format!("unknown option {:?}; see --help", text(word).split('=').next().unwrap_or_default()),
    }
}

/// `--name=value` is two words.
fn split_at_equals(word: &OsString) -> Vec<OsString> {
    let parts: Vec<&[u8]> = word.as_bytes().splitn(2, |byte| *byte == b'=').collect();
    match takes_value(parts[0]) {
        true => parts.iter().map(|part| OsStr::from_bytes(part).to_owned()).collect(),
        false => vec![word.clone()],
    }
}

fn text(value: &[u8]) -> String {
    String::from_utf8_lossy(value).into_owned()
}

fn number<T: FromStr>(what: &str, value: &[u8]) -> Result<T, String> {
    text(value).parse().map_err(|_| format!("invalid {what} {:?}", text(value)))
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
