//! The nodes get the old server's settings, and the first one its data.

use client::Address;
use cluster_admin::Slot;
use discovery::Fields;
use inspect::picture::order;
use inspect::text::shown_bytes;
use operate::Error as Common;
use operate::config_file;
use operate::link::Link;
use operate::settings::Settings;
use operate::wait::Seen;

use super::{DISCARD, EXTERNAL, NODE_LEADS, PROXY};
use crate::cluster::members;
use crate::cluster::start;
use crate::error::{Error, Result};
use crate::inherit;
use crate::pair::Pair;
use crate::place::{copy, doors};
use crate::step::{self, Step};
use crate::work::Work;
use crate::{guard, mirror, ours};

pub struct Start(pub Pair);

pub fn replicate<'a>(host: &'a str, port: &'a str) -> [&'a str; 5] {
    ["CLUSTER", "REPLICATE", "STANDALONE", host, port]
}

/// Whether a node has no slots and knows no other node.
pub fn is_blank(link: &mut Link) -> Result<bool> {
    let mut known = members::nodes(link)?;
    known.retain(|node| !node.has_flag("handshake"));
    Ok(matches!(&known[..], [only] if only.slots.is_empty()))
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

    /// Claims a running node, which must be empty. The next run may find another node at its address.
    fn claim_node(&self, work: &mut Work, link: &mut Link) -> Result<()> {
        if work.record.note(&self.claim()).is_none() {
            check_empty(link)?;
            work.record.set_note(&self.claim(), link.setting("appendonly")?.as_deref().unwrap_or("no"))?;
        } else if self.0.number > 1 {
            let first = members::myself(&mut work.connect(&work.record.pairs[0].ours())?)?;
            if members::nodes(link)?.iter().all(|node| node.id != first.id) {
                check_empty(link)?;
            }
        }
        Ok(())
    }

    /// Users and settings may have changed since the switchover, so later nodes get those of the first.
    fn settings(&self, work: &mut Work) -> Result<Settings> {
        if self.0.number > 1 {
            return inherit::settings(work, &work.record.pairs[0].ours(), work.record.note(EXTERNAL).is_none());
        }
        let info = work.info(&self.0.old)?;
        guard::note_source(&mut work.record, &self.0, &info)?;
        let mut settings = inherit::settings(work, &self.0.old, work.record.note(PROXY).is_none())?;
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
        if work.record.note(EXTERNAL).or(work.record.note(&self.claim())).is_some() {
            wait_until_loaded(work, &pair.ours())?;
            let mut link = work.connect(&pair.ours())?;
            self.claim_node(work, &mut link)?;
            let settings = self.settings(work)?;
            configure(work, &mut link, &settings)?;
            // The lines omit the defaults, which the node may have changed.
            let source = if pair.number > 1 { work.record.pairs[0].ours() } else { pair.old.clone() };
            mirror::copy(work, &source, &pair.ours())?;
            let Err(error) = link.ask(&["CONFIG", "REWRITE"]) else { return Ok(()) };
            // The plan has judged a node without a file. One with a read-only file would ignore its append-only file after a crash.
            if work.record.note(&self.claim()) != Some("yes") && !link.info()?.text("config_file").is_empty() {
                return Err(error.into());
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

    fn repeats(&self) -> bool {
        self.0.number > 1
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        if work.record.note(&self.claim()).is_none() {
            start::Start(self.0.clone()).undo(work)?;
            // The next adoption needs an empty node. A replica's copy matters only if the first node has lost the data.
            let folder = ours::server(&work.record, &self.0).files.folder;
            let cleared = match work.record.note(NODE_LEADS) {
                _ if self.0.number == 1 || !folder.exists() => Ok(()),
                Some(DISCARD) => std::fs::rename(&folder, folder.with_extension(std::process::id().to_string())),
                _ => std::fs::remove_dir_all(&folder),
            };
            return cleared.map_err(Error::file(&folder));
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

/// `adopt new-node`: one more empty node with the cluster's current users and settings. It is started on this host at
/// the first free port from `base_port` on, unless it is `running`.
pub fn new_node(work: &mut Work, running: Option<&Address>, base_port: u16) -> Result<Address> {
    let (first, number) = (work.record.pairs[0].clone(), work.record.pairs.len() + 1);
    let (host, port) = match running.map(order) {
        Some((host, port)) => (Some(host), port),
        None if work.record.note(EXTERNAL).is_some() => {
            return Err(
                Common::Usage("this cluster's nodes run elsewhere: name an empty one with --nodes".to_owned()).into()
            );
        }
        None => {
            let is_free = |port: &u16| doors::is_free(*port) && work.record.pairs.iter().all(|it| it.port != *port);
            (first.host, (base_port..=u16::MAX).find(is_free).ok_or(Error::NoFreePort(base_port))?)
        }
    };
    let start = Start(Pair { number, old: first.old, host, port });
    let address = start.0.ours();
    if running.is_some() {
        let mut link = work.connect(&address)?;
        start.claim_node(work, &mut link)?;
    }
    work.record.add_pair(&start.0)?;
    step::forward(work, &[Box::new(start) as Box<dyn Step>]).map(|()| address)
}

/// Applies the lines of a configuration to a running node.
fn configure(work: &mut Work, link: &mut Link, settings: &Settings) -> Result<()> {
    let directive = |line: &str| config::directives::find(line.split(' ').next()?.as_bytes());
    // A line with a per-process directive is not from the old server: `adopt` has added it.
    let is_kept = |line: &str| {
        line.starts_with("rename-command ")
            || directive(line).is_some_and(|it| mirror::is_of_new_node(it) && !it.flags.per_process)
    };
    let carried = settings.text.lines().filter(|line| !is_kept(line));
    let text = carried.map(|line| format!("{line}\n")).collect::<String>() + &required(work);
    for words in config_file::split(&[text.as_bytes(), settings.acl_file.as_deref().unwrap_or_default()].concat()) {
        let [name, first, rest @ ..] = &words[..] else { continue };
        if name == b"role" {
            link.ask(&Vec::from_iter(mirror::reset_role(first).into_iter().chain(rest.iter().map(Vec::as_slice))))?;
        } else if name == b"user" {
            let rules = rest.iter().map(Vec::as_slice);
            link.ask(&[&b"ACL"[..], b"SETUSER", first, b"reset"].into_iter().chain(rules).collect::<Vec<_>>())?;
        } else if let Err(error) = link.ask(&[&b"CONFIG"[..], b"SET", name, &words[1..].join(&b' ')]) {
            if name == b"appendonly" {
                return Err(error.into());
            }
            work.screen.tell(&format!("{} is not carried over: {error}", shown_bytes(name)));
        }
    }
    Ok(link.try_ask(&["ACL", "SAVE"]).map(drop)?)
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

/// A node that was restarted refuses most commands at first.
pub fn wait_until_loaded(work: &mut Work, node: &Address) -> Result<()> {
    work.wait("waiting for a node to load its data", |work| {
        let info = work.info(node)?;
        let progress = format!("{node} is loading, {} %", info.text("loading_loaded_perc"));
        Ok(if info.is("loading", "1") { Seen::NotYet(progress) } else { Seen::Is(()) })
    })
}
