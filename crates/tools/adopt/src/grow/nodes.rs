//! The nodes get the old server's settings, and the first one its data.

use client::Address;
use cluster_admin::capacity::{BRIM, Memory};
use cluster_admin::{NodeId, Slot};
use config::Directive;
use discovery::Fields;
use inspect::text::shown_bytes;

use super::{EXTERNAL, PROXY};
use crate::cluster::members;
use crate::cluster::start;
use crate::error::{Error, Result};
use crate::place::copy;
use crate::recipe::Pair;
use crate::settings::{self, Settings};
use crate::step::Step;
use crate::work::{Link, Seen, Work};
use crate::{config_file, guard, ours};

pub struct Start(pub Pair);

pub fn replicate<'a>(host: &'a str, port: &'a str) -> [&'a str; 5] {
    ["CLUSTER", "REPLICATE", "STANDALONE", host, port]
}

/// Whether a node has no slots and knows no other node.
pub fn is_blank(link: &mut Link) -> Result<bool> {
    Ok(matches!(&members::nodes(link)?[..], [only] if only.slots.is_empty()))
}

pub fn check_empty(link: &mut Link) -> Result<()> {
    let has_keys = link.info()?.numbered("db").next().is_some();
    if is_blank(link)? && !has_keys { Ok(()) } else { Err(Error::NotEmpty(link.address.clone())) }
}

impl Start {
    /// In the record: a node of `--nodes` was empty, so whatever it holds is from this adoption. The value is its `appendonly` then.
    fn claim(&self) -> String {
        format!("claimed-{}", self.0.number)
    }

    /// Users and settings may have changed since the switchover, so later nodes get those of the first.
    fn settings(&self, work: &mut Work) -> Result<Settings> {
        if self.0.number > 1 {
            return settings::take(work, &work.record.pairs[0].ours(), work.record.note(EXTERNAL).is_none());
        }
        let info = work.info(&self.0.old)?;
        guard::note_source(&mut work.record, &self.0, &info)?;
        let mut settings = settings::take(work, &self.0.old, work.record.note(PROXY).is_none())?;
        settings.text += &format!("{} yes\n", guard::DIRECTIVE);
        Ok(settings)
    }
}

/// What every node needs, whatever the old server has.
fn required(work: &Work) -> String {
    let tls = if work.access.server.is_secure() { "yes" } else { "no" };
    format!("appendonly yes\ntls-cluster {tls}\ntls-replication {tls}\n")
}

impl Step for Start {
    fn name(&self) -> String {
        format!("start-{}", self.0.number)
    }

    fn plan(&self) -> String {
        format!("set up the cluster node {} with the settings and users of {}", self.0.ours(), self.0.old)
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let pair = &self.0;
        if work.record.note(EXTERNAL).is_some() {
            let mut link = work.connect(&pair.ours())?;
            if work.record.note(&self.claim()).is_none() {
                check_empty(&mut link)?;
                work.record.set_note(&self.claim(), link.setting("appendonly")?.as_deref().unwrap_or("no"))?;
            }
            let settings = self.settings(work)?;
            configure(work, &mut link, &settings)?;
            let Err(error) = link.ask(&["CONFIG", "REWRITE"]) else { return Ok(()) };
            // The plan has judged a node without a file. One with a read-only file would ignore its append-only file after a crash.
            if work.record.note(&self.claim()) != Some("yes") && !link.info()?.text("config_file").is_empty() {
                return Err(error);
            }
            work.screen.tell(&format!("{error}. A restart of this node would lose the settings and users"));
            return Ok(());
        }
        ours::start(work, pair, &pair.ours(), |work| {
            let mut settings = self.settings(work)?;
            let databases =
                config_file::split(settings.text.as_bytes()).into_iter().rfind(|words| words[0] == b"databases");
            let databases = databases.and_then(|words| words.get(1).map(|count| shown_bytes(count)));
            settings.text += &format!("cluster-databases {}\n", databases.as_deref().unwrap_or("16"));
            settings.text +=
                &(required(work) + "metrics-port 0\nconsole-port 0\n" + &start::node_lines(work, pair.port)?);
            settings.text.extend(pair.host.as_ref().map(|host| format!("bind {host}\n")));
            Ok(settings)
        })
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        if work.record.note(&self.claim()).is_none() {
            return start::Start(self.0.clone()).undo(work);
        }
        let commands: [&[&str]; 4] =
            [&replicate("NO", "ONE"), &["FLUSHALL"], &["FUNCTION", "FLUSH"], &["CLUSTER", "RESET"]];
        let link = work.connect(&self.0.ours());
        if let Err(error) = link.and_then(|mut link| commands.iter().try_for_each(|words| link.ask(words).map(drop))) {
            work.screen.tell(&format!("{error}. This node still holds a copy of the data"));
        } else {
            guard::lift(work, &self.0.ours());
        }
        Ok(())
    }
}

/// Whether a node of `--nodes` keeps its own value. Besides what may differ between hosts, that is what was chosen for
/// the new cluster: its own settings, its archive, the size of a node, and how a node is protected.
fn is_of_host(directive: &Directive) -> bool {
    directive.flags.per_host
        || matches!(directive.section(), "cluster" | "archive" | "tls")
        || matches!(directive.name, "maxmemory" | "protected-mode")
}

/// A setting that a node of `--nodes` was given, and the old server does not have.
pub struct Conflict {
    name: &'static str,
    wanted: Vec<u8>,
    is_mutable: bool,
    /// What happens to it, as a clause after the node's address.
    pub effect: String,
}

pub fn conflicts(link: &mut Link, settings: &Settings) -> Result<Vec<Conflict>> {
    let own = Fields::of_reply(&link.ask(&["CONFIG", "GET", "*"])?);
    let is_carried = |directive: &Directive| directive.name != "appendonly" && !is_of_host(directive);
    let conflict = |(directive, wanted): (&'static Directive, &[u8])| {
        let (name, is_mutable) = (directive.name, !directive.flags.immutable);
        let show =
            |value: &[u8]| if directive.flags.sensitive { "(hidden)".to_owned() } else { settings::quoted(value) };
        let (theirs, ours) = (show(wanted), show(own.text(name).as_bytes()));
        let effect = match is_mutable {
            true => format!("gets {name} {theirs} in place of its own {ours}"),
            false => format!("keeps {name} {ours} in place of {theirs}, because only a restart can change it"),
        };
        Conflict { name, wanted: wanted.to_vec(), is_mutable, effect }
    };
    Ok(settings.conflicts(&own).filter(|(directive, _)| is_carried(directive)).map(conflict).collect())
}

/// Applies the lines of a configuration to a running node, and the defaults that they imply.
fn configure(work: &mut Work, link: &mut Link, settings: &Settings) -> Result<()> {
    for Conflict { name, wanted, is_mutable, effect } in conflicts(link, settings)? {
        if is_mutable {
            link.ask(&[&b"CONFIG"[..], b"SET", name.as_bytes(), &wanted])?;
        }
        work.screen.tell(&format!("{} {effect}", link.address));
    }
    let directive = |line: &str| config::directives::find(line.split(' ').next()?.as_bytes());
    // A line with a per-process directive is not from the old server: `adopt` has added it.
    let is_kept = |it: &Directive| is_of_host(it) && !it.flags.per_process;
    let carried = settings.text.lines().filter(|line| !directive(line).is_some_and(is_kept));
    let text = carried.map(|line| format!("{line}\n")).collect::<String>() + &required(work);
    for words in config_file::split(&[text.as_bytes(), settings.acl_file.as_deref().unwrap_or_default()].concat()) {
        let [name, first, rest @ ..] = &words[..] else { continue };
        if name == b"user" {
            let rules = rest.iter().map(Vec::as_slice);
            link.ask(&[&b"ACL"[..], b"SETUSER", first, b"reset"].into_iter().chain(rules).collect::<Vec<_>>())?;
        } else if let Err(error) = link.ask(&[&b"CONFIG"[..], b"SET", name, &words[1..].join(&b' ')]) {
            if name == b"appendonly" {
                return Err(error);
            }
            work.screen.tell(&format!("{} is not carried over: {error}", shown_bytes(name)));
        }
    }
    link.try_ask(&["ACL", "SAVE"]).map(drop)
}

/// Makes the first node a replica of the old server, and waits until it could take over at once.
pub fn sync(work: &mut Work, pair: &Pair) -> Result<()> {
    let mut link = work.connect(&pair.ours())?;
    wait_until_loaded(work, &pair.ours())?;
    if members::myself(&mut link)?.slots.is_empty() {
        link.ask(&["CLUSTER", "ADDSLOTSRANGE", "0", &(Slot::COUNT - 1).to_string()])?;
    }
    link.ask(&replicate(pair.host(), &pair.old_port().to_string()))?;
    copy::wait_for_copy(work, pair)?;
    work.wait("waiting for the node to be ready", |_| {
        let info = link.info()?;
        let is_ok = Fields::of_info(&link.ask(&["CLUSTER", "INFO"])?).is("cluster_state", "ok");
        Ok(match info.readiness() {
            Err(why) => Seen::NotYet(why.to_string()),
            _ if !info.is("aof_rewrite_in_progress", "0") || !info.is("aof_rewrite_scheduled", "0") => {
                Seen::NotYet(format!("writing the append-only file, {} s", info.text("aof_current_rewrite_time_sec")))
            }
            _ if !is_ok => Seen::NotYet("the cluster state is not ok yet".to_owned()),
            _ => Seen::Is(()),
        })
    })
}

/// The same data can need more memory on the node. It must not begin to evict keys or refuse writes unless the old server does.
pub fn check_room(work: &Work, pair: &Pair) -> Result<()> {
    let is_full = |address| Ok::<_, Error>(Memory::of(&work.info(address)?).admit(&NodeId::new(""), 1, BRIM).is_err());
    let node = pair.ours();
    if is_full(&node)? && !is_full(&pair.old)? { Err(Error::NodeFull(node.clone())) } else { Ok(()) }
}

/// A node that was restarted refuses most commands at first.
pub fn wait_until_loaded(work: &mut Work, node: &Address) -> Result<()> {
    work.wait("waiting for a node to load its data", |work| {
        let info = work.info(node)?;
        let progress = format!("{node} is loading, {} %", info.text("loading_loaded_perc"));
        Ok(if info.is("loading", "1") { Seen::NotYet(progress) } else { Seen::Is(()) })
    })
}
