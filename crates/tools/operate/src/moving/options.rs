//! The command line of `rubellite move`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::time::Duration;

use arguments::login::{LOGIN, SENTINEL, SERVER, TLS};
use arguments::{Arguments, Flags, Grammar, Server, flag};
use inspect::access::Access;

use super::topology::Locator;
use super::traffic::{self, Sampling};
use crate::upgrade::command::Hook;

/// How long a server may take to answer, except while it dumps or restores keys.
pub const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// Why `rubellite status` would not call a deployment whole.
pub type Health = fn(&Access) -> Option<String>;

pub struct Options {
    pub apply: bool,
    pub cuts_over: bool,
    /// The target may have keys, which are lost.
    pub replaces: bool,
    pub stop_writers: Option<Hook>,
    pub max_pause: Duration,
    /// Patterns of the keys to leave out.
    pub skip: Vec<Vec<u8>>,
    /// These two are `None` if the caller has checked the traffic and the target's health.
    pub sampling: Option<Sampling>,
    pub health: Option<Health>,
    /// The shared users and settings of the source replace the target's.
    pub inherits: bool,
}

impl Options {
    /// For `cluster --from`, whose target is new.
    pub fn for_new_cluster(apply: bool, cuts_over: bool, max_pause: Option<Duration>) -> Options {
        let max_pause = max_pause.unwrap_or(MAX_PAUSE);
        let (stop_writers, skip, sampling, health) = (None, Vec::new(), None, None);
        Options { apply, cuts_over, replaces: false, stop_writers, max_pause, skip, sampling, health, inherits: true }
    }

    pub fn max_pause(arguments: &mut Arguments) -> Result<Option<Duration>, String> {
        let seconds = |text: &str| text.parse().ok().filter(|it| (0.001..=86_400.0).contains(it));
        Ok(arguments.parsed("--max-pause", "a number of seconds, up to 86400", seconds)?.map(Duration::from_secs_f64))
    }
}

const OWN: Flags = &[
    flag!("--from", "<uri>", "The source: a server, a cluster node or a Sentinel, as redis://user@host:port."),
    flag!("--to", "<uri>", "Move the other way: from HOST:PORT to this deployment."),
    flag!("--apply", "Copy the data. The target stays closed, and the source keeps serving."),
    flag!("--cut-over", "With --apply: also stop the writes of the source for good, and open the target."),
    flag!("--stop-writers", "<command>", "A shell command that stops the application before the cut-over."),
    flag!("--max-pause", "<seconds>", "Give up a cut-over that would hold writes for longer (10)."),
    flag!("--skip", "<pattern>", "Leave out the keys that match. It can be repeated."),
    flag!("--replace", "Delete the keys that the target has."),
];

/// The login at the deployment of `--from` or `--to`.
const REMOTE: Flags = &[
    flag!("--from-name", "<name>", "The primary's name, if the URI is that of a Sentinel that monitors several."),
    flag!("--from-cacert", "<file>", "CA certificates to trust at a rediss:// URI. The default is the system's."),
    flag!("--from-cert", "<file>", "Client certificate for that URI."),
    flag!("--from-key", "<file>", "Private key of that certificate."),
    flag!("--from-insecure", "Skip certificate verification at that URI."),
    flag!("--to-name", "<name>", "Like --from-name, for --to."),
    flag!("--to-cacert", "<file>", "Like --from-cacert, for --to."),
    flag!("--to-cert", "<file>", "Like --from-cert, for --to."),
    flag!("--to-key", "<file>", "Like --from-key, for --to."),
    flag!("--to-insecure", "Like --from-insecure, for --to."),
];

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite move [HOST:PORT] --from URI [--apply] [--cut-over] [options]
       rubellite move [HOST:PORT] --to URI --replace [--apply] [--cut-over] [options]

Copies a running Redis, Valkey or Rubellite into the server, group or named cluster at HOST:PORT, or that of RUBELLITE_CONFIG.
It prints its plan. --apply rehearses the move, and --cut-over completes it. After any failure, rerun the command.
",
    flags: &[OWN, REMOTE, traffic::FLAGS, SERVER, LOGIN, TLS, SENTINEL],
    notes: "\
Example:
  RUBELLITE_FROM_AUTH=secret rubellite move --from rediss://old.example.com --apply --cut-over

The password for the URI is in it, or in RUBELLITE_FROM_AUTH or RUBELLITE_TO_AUTH. --user, -a and the TLS options
without a prefix are for HOST:PORT, and --sentinel-user and --sentinel-pass for both.
Exit code: 0 if the plan has no blocker, the rehearsal has succeeded, or the target is open and has every write; 1 otherwise;
2 on bad arguments.
",
    operands: (1, "the address of one server"),
    usage_code: 2,
};

/// The source, the target, and the options.
pub fn read(mut arguments: Arguments, health: Health) -> Result<(Locator, Locator, Options), String> {
    let (remote, is_inward) = match (arguments.value("--from"), arguments.value("--to")) {
        (Some(uri), None) => (remote(&mut arguments, "from", uri)?, true),
        (None, Some(uri)) => (remote(&mut arguments, "to", uri)?, false),
        _ => return Err("name either the source with --from URI, or the target with --to URI".to_owned()),
    };
    if let Some(flag) = arguments.unread(REMOTE) {
        return Err(format!("{flag} does not go with {}", if is_inward { "--from" } else { "--to" }));
    }
    let [apply, cuts_over, replaces] = ["--apply", "--cut-over", "--replace"].map(|flag| arguments.is_set(flag));
    let stop_writers = arguments.path("--stop-writers")?.map(|it| Hook { option: "--stop-writers", text: it.into() });
    let max_pause = Options::max_pause(&mut arguments)?.unwrap_or(MAX_PAUSE);
    let skip = arguments.values("--skip").into_iter().map(OsString::into_vec).collect();
    let (sampling, health) = (Some(Sampling::read(&mut arguments)?), Some(health));
    let options =
        Options { apply, cuts_over, replaces, stop_writers, max_pause, skip, sampling, health, inherits: false };
    let own = Locator::new(Access::from_arguments(&mut arguments, TIMEOUT)?, None);
    Ok(if is_inward { (remote, own, options) } else { (own, remote, options) })
}

/// It gets nothing from the profile or `REDISCLI_AUTH`, which hold the secrets of the other deployment.
fn remote(arguments: &mut Arguments, way: &str, uri: OsString) -> Result<Locator, String> {
    let (mut server, flag) = (Server::default(), |name: &str| format!("--{way}-{name}"));
    (!uri.is_empty()).ok_or_else(|| format!("--{way} needs a value"))?;
    let text = uri.to_string_lossy();
    if text.contains('@') && (!text.contains("://") || text.matches('@').count() > 1) {
        return Err(format!("--{way}: a login needs redis:// or rediss:// in front, and %40 for an @ in the password"));
    }
    let login = text.split_once("://").and_then(|(_, rest)| rest.split_once('@'));
    let has_password = login.is_some_and(|(login, _)| login.contains(':'));
    server.take_place(&uri.into_vec()).map_err(|reason| format!("--{way}: {reason}"))?;
    if server.db != 0 {
        return Err(format!("--{way}: a move takes all databases, so remove /{} from the URI", server.db));
    }
    let variable = std::env::var_os(format!("RUBELLITE_{}_AUTH", way.to_uppercase()));
    if let Some(password) = variable.filter(|it| !it.is_empty()) {
        // Without the variable, the word before a lone `@` is a password, as for `redis-cli`.
        if !has_password {
            server.user = server.user.or(server.password.take()).filter(|user| !user.is_empty());
        }
        server.password = server.password.filter(|own| has_password && !own.is_empty()).or(Some(password.into_vec()));
    }
    server.tls.ca_file = arguments.path(&flag("cacert"))?;
    server.tls.cert_file = arguments.path(&flag("cert"))?;
    server.tls.key_file = arguments.path(&flag("key"))?;
    server.tls.believes_all = arguments.is_set(&flag("insecure"));
    if server.tls.believes_all || server.tls.ca_file.is_some() || server.tls.cert_file.is_some() {
        server.require_tls();
    }
    server.prepare().map_err(|reason| format!("--{way}: {reason}"))?;
    let name = arguments.parsed(&flag("name"), "a name", |name| Some(name.to_owned()))?;
    let mut access = Access::new(server, TIMEOUT);
    access.sentinel = arguments.sentinel_login();
    Ok(Locator::new(access, name))
}
