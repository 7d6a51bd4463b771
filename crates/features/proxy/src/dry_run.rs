//! What would become of a single server's traffic in front of several shards.
//!
//! Each request goes through the proxy's own dispatch, with and without `cross-slot split`, and nothing is sent. This file adds only
//! what the nodes would refuse.

use std::collections::BTreeMap;
use std::sync::Arc;

use command::traits::Traits;
use command::{Group, Lookup, Mode, Registry, Row};
use config::Config;
use newtypes::LogLevel;
use resp::error::{common, keys, proxy as errors};
use resp::{Args, Error};

use crate::class::Class;
use crate::client::{Access, Client, Transaction, Watch};
use crate::commands::forward::{self, CrossSlot};
use crate::commands::{dispatch, script_check};
use crate::pool::Profile;
use crate::router::Router;
use crate::slab::Slab;
use crate::{Process, Settings, Shared, Topology, frame};

/// How a request is affected by sharding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The proxy splits it or sends it to all shards, so it is not atomic.
    Distributed,
    /// It works only with `cross-slot split`.
    NeedsSplit,
    Fails,
}

/// An affected request.
#[derive(Debug, PartialEq, Eq)]
pub struct Affected {
    pub effect: Effect,
    /// The name of its row in the command table.
    pub command: &'static str,
    /// The error that its client would get, or the keys that are split.
    pub detail: String,
}

/// The state of a connection in each of the two proxies.
type Session = [(Option<Transaction>, Option<Watch>); 2];

/// Judges requests in the order in which a server ran them.
pub struct DryRun {
    /// Without and with `cross-slot split`.
    proxies: [Arc<Shared>; 2],
    /// The connections that are in a transaction or watch keys.
    sessions: BTreeMap<String, Session>,
    /// The last request and its first key. It may be a script.
    last: Option<(&'static str, Option<Vec<u8>>)>,
}

struct Silent;

impl Process for Silent {
    fn wake_workers(&self) {}
    fn wake_monitor(&self) {}
    fn log(&self, _: LogLevel, _: &str) {}
    fn id(&self) -> u32 {
        0
    }
}

impl Default for DryRun {
    fn default() -> DryRun {
        DryRun::new(Registry::new(Mode::Server)).expect("nothing is renamed")
    }
}

impl DryRun {
    /// For a server with these names of commands. The error says why the proxy cannot work with them.
    pub fn new(registry: Registry) -> Result<DryRun, String> {
        let lines = ["a a:1@2 master - 0 0 1 connected 0-8191", "b b:1@2 master - 0 0 2 connected 8192-16383"];
        let nodes: Vec<_> = lines.into_iter().filter_map(discovery::Node::parse).collect();
        let mut config = Config::default();
        config.proxy.upstream.push(b"a:1".to_vec());
        let settings = Settings::new(&config)?.with_renames(registry)?;
        let proxies = [false, true].map(|splits| {
            let shared = Shared::new(Settings { splits, ..settings.clone() }, 1, Box::new(Silent), 0);
            shared.publish(Topology::of_cluster(&nodes, "a"));
            Arc::new(shared)
        });
        Ok(DryRun { proxies, sessions: BTreeMap::new(), last: None })
    }

    /// `None` if the request works as on a single server.
    pub fn request(&mut self, connection: &str, args: Args<'_>) -> Option<Affected> {
        let (router, row, class) = self.look_up(args)?;
        let place = forward::place(&router, row, args);
        self.last = place.as_ref().ok().map(|place| (row.fullname, place.map(|place| place.key.to_vec())));
        let mut session = self.sessions.remove(connection).unwrap_or_default();
        let in_multi = session[0].0.is_some();
        let [refused, refused_with_split] = [0, 1].map(|at| run(&self.proxies[at], &mut session[at], class, args));
        if session.iter().any(|(transaction, watch)| transaction.is_some() || watch.is_some()) {
            self.sessions.insert(connection.to_owned(), session);
        }
        // A single server refuses these too, or the transaction began before the first request.
        if row.group == Group::Cluster || matches!(class, Class::Exec | Class::Discard) && !in_multi {
            return None;
        }
        let (effect, detail) = match (refused_with_split.or(refused_by_node(row, args, in_multi)), refused, place) {
            (Some(error), ..) => (Effect::Fails, error),
            (None, Some(error), _) => (Effect::NeedsSplit, error),
            (None, None, Err(CrossSlot(one, other))) => {
                (Effect::Distributed, format!("'{}' and '{}'", one.escape_ascii(), other.escape_ascii()))
            }
            _ if matches!(class, Class::Primaries(_) | Class::Scan) => (Effect::Distributed, "all shards".to_owned()),
            _ => return None,
        };
        Some(Affected { effect, command: row.fullname, detail })
    }

    /// Judges a command that the last request's script has called. The script runs on the shard of its declared keys.
    pub fn script_call(&self, args: Args<'_>) -> Option<Affected> {
        let ((command, declared), (router, row, _)) = (self.last.as_ref()?, self.look_up(args)?);
        let name = row.fullname.to_uppercase();
        let detail = match (forward::place(&router, row, args), declared) {
            (Err(CrossSlot(one, other)), _) => text(&errors::cross_slot(one, other, false)),
            (Ok(Some(place)), Some(key)) if router.slot(key) != place.slot => {
                text(&errors::cross_slot(key, place.key, false))
            }
            (Ok(Some(place)), None) => {
                format!("the script uses '{}' and declares no key. Pass it in KEYS", place.key.escape_ascii())
            }
            _ if !script_check::is_complete(&router, &args[0], args.get(1), false) => {
                format!("the script calls {name}, which would see one shard only. Call it from the client")
            }
            _ => refused_by_node(row, args, true)?,
        };
        Some(Affected { effect: Effect::Fails, command, detail })
    }

    fn look_up(&self, args: Args<'_>) -> Option<(Router, &'static Row, Class)> {
        let shared = &self.proxies[0];
        args.get(0)?;
        let Lookup::Found(id) = shared.registry.lookup(&args) else { return None };
        let row = shared.registry.row(id);
        row.accepts(args.len()).then(|| (Router::new(shared.clone(), 0), row, shared.handling[id.index()].class))
    }
}

/// Dispatches a request, and returns the error with which the proxy refuses it.
fn run(
    shared: &Arc<Shared>,
    session: &mut (Option<Transaction>, Option<Watch>),
    class: Class,
    args: Args<'_>,
) -> Option<String> {
    let (mut router, mut clients) = (Router::new(shared.clone(), 0), Slab::default());
    let key = clients.insert_with_key(|key| Client::new(key, 1, true, router.pools.get(Profile::default())));
    let client = clients.get_mut(key)?;
    client.access = Access::Granted;
    (client.transaction, client.watch) = std::mem::take(session);
    if matches!(class, Class::EvalSha | Class::Fcall) && &args[2] != b"0" {
        // No server can be asked for the code. `script_call` judges what it calls.
        client.lookup = Some(Ok(()));
    }
    dispatch(&mut router, client, args);
    if class == Class::Watch {
        client.watch.get_or_insert_with(|| Watch { key: args[1].to_vec(), link: None, is_asking: false });
    }
    // The rest of the transaction is judged on its own.
    *session = (client.transaction.take().map(|it| Transaction { is_aborted: false, ..it }), client.watch.take());
    let reply = std::mem::take(&mut client.out).bytes.into_vec();
    frame::error(&reply).map(|error| String::from_utf8_lossy(error).into_owned())
}

/// Why a cluster node refuses a command that the proxy forwards. `is_nested`: in a transaction or script.
fn refused_by_node(row: &Row, args: Args<'_>, is_nested: bool) -> Option<String> {
    let slot = structures::crc16::slot;
    let leaves_slot = |at: usize| {
        let is_option = args[at - 1].eq_ignore_ascii_case(b"by") || args[at - 1].eq_ignore_ascii_case(b"get");
        is_option && args[at].contains(&b'*') && slot(&args[at]) != slot(&args[1])
    };
    match row.fullname {
        "swapdb" => Some(text(&common::SWAPDB_IN_CLUSTER)),
        "sort" | "sort_ro" if (3..args.len()).any(leaves_slot) => Some(text(&keys::SORT_BY_CLUSTER)),
        name if is_nested && row.is(Traits::GATHERS) => Some(text(&errors::unsupported_in_multi(name))),
        _ => None,
    }
}

fn text(error: &Error) -> String {
    String::from_utf8_lossy(error.text()).into_owned()
}

#[cfg(test)]
mod tests {
    use resp::OwnedArgs;

    use super::Effect::*;
    use super::*;

    /// The effects of the requests of one connection. `lua` marks a script's call.
    fn effects(lines: &str) -> Vec<Effect> {
        let mut dry_run = DryRun::default();
        let judge = |line: &str| {
            let args = OwnedArgs::from_slices(&line.split(' ').collect::<Vec<_>>());
            match line.starts_with("lua ") {
                true => dry_run.script_call(args.as_args().from(1)),
                false => dry_run.request("client", args.as_args()),
            }
        };
        lines.split("; ").filter_map(judge).map(|affected| affected.effect).collect()
    }

    #[test]
    fn traffic_is_judged_as_the_proxy_would() {
        for (lines, expect) in [
            ("GET a; PING; SELECT 1; EXEC; CLUSTER INFO; HELLO 3; CLIENT SETNAME x; NOSUCH; GET", &[][..]),
            ("MULTI; SET {t}a 1; SET {t}b 1; EXEC; RENAME {t}a {t}b; SORT {t}a BY {t}w*", &[]),
            ("MGET a b; KEYS *; SCAN 0", &[Distributed; 3]),
            ("MULTI; SET a 1; SET b 1; EXEC; BLPOP a b 0", &[NeedsSplit; 2]),
            ("WATCH a; GET a; MULTI; SET b 1; EXEC; MULTI; SET b 1; EXEC", &[Fails]),
            ("RENAME a b; EVAL x 2 a b; SWAPDB 0 1; SORT a BY w*; CLIENT NO-EVICT on", &[Fails; 5]),
            ("EVALSHA x 1 {t}a; lua GET {t}b; lua TIME", &[]),
            ("EVALSHA x 1 a; lua GET b; lua KEYS *; EVALSHA x 0; lua GET a", &[Fails; 3]),
        ] {
            assert_eq!(effects(lines), expect, "{lines}");
        }
    }
}
