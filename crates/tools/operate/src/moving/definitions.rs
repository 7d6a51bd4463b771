//! What a move copies besides keys: settings, users, search indexes and function libraries.

use std::collections::{BTreeMap, BTreeSet};

use client::Value;
use config::{Config, Directive};
use inspect::compare::{Difference, Drift, differences, user_or_role};
use inspect::picture::Server;
use inspect::text::{listed, shown_bytes};

use super::gate;
use super::options::Options;
use super::side::Side;
use super::topology::{Locator, Topology, shares};
use crate::error::Result;
use crate::finding::Finding;
use crate::link::Link;
use crate::{scan_compare, settings};

type Words = Vec<Vec<u8>>;

const MAX_BULK: &str = "proto-max-bulk-len";

/// The commands that give the target the settings and users of the source.
#[derive(Default)]
pub struct Changes {
    /// The settings that decide how the keys are stored.
    early: Vec<Words>,
    /// These wait until the target is about to open. A later run could not tell them from the target's own, and would keep a
    /// password that the source has revoked since.
    late: Vec<Words>,
    pub findings: Vec<Finding>,
}

impl Changes {
    /// Redis and Valkey get only passwords, because they may not know a setting or an ACL rule.
    pub fn plan(source: (&Locator, &Topology), target: (&Locator, &Topology), options: &Options) -> Result<Changes> {
        let read = |(it, topology): (&Locator, &Topology)| settings::read(&it.access, topology.address());
        let (old, new, mut changes) = (read(source)?, read(target)?, Changes::default());
        let is_ours = target.1.is_rubellite();
        let list = Link::open(&source.0.access, &old.address)?.try_ask(&["ACL", "LIST"])?;
        let lines =
            Vec::from_iter(list.as_array().unwrap_or_default().iter().filter_map(Value::as_bytes).map(<[u8]>::to_vec));
        let (lines, refused) = settings::users(&lines);
        let (mut copied, mut kept) = (BTreeSet::new(), BTreeSet::new());
        for difference in differences(&old, &new) {
            match difference {
                Difference::Setting { directive, wanted, actual } if !is_own(directive) => {
                    let is_unset =
                        actual.as_bytes() == directive.show(&Config::default()) && !new.shares(directive.name);
                    let is_inherited = options.inherits && old.shares(directive.name);
                    let is_valid = directive.set_shown(&mut Config::default(), wanted.as_bytes()).is_ok();
                    if is_inherited || is_ours && is_unset && is_valid && affects_replies(directive) {
                        let is_early = is_inherited || directive.section() == "encodings" || directive.name == MAX_BULK;
                        let list = if is_early { &mut changes.early } else { &mut changes.late };
                        list.push(["CONFIG", "SET", directive.name, &wanted].map(Vec::from).to_vec());
                        copied.insert(directive.name.to_owned());
                    } else if affects_replies(directive) {
                        kept.insert(directive.name.to_owned());
                    }
                }
                Difference::User { name, drift, .. } if name != "_member" => {
                    let (noun, name) = user_or_role(&name);
                    if options.inherits && old.shares("users")
                        || is_ours && drift == Drift::Missing && name != "default"
                    {
                        changes.late.push(user_command(&lines, noun, name));
                        copied.insert(format!("the {noun} {name}"));
                    } else if options.replaces
                        && name != "default"
                        && !matches!(drift, Drift::Missing | Drift::Permissions)
                        && has_user(&old, name)
                    {
                        // The way back must not revive a password.
                        let is_login = |word: &Vec<u8>| matches!(&word[..], b"on" | b"off" | b"nopass" | [b'#', ..]);
                        let login = user_command(&lines, noun, name).into_iter().skip(3).filter(is_login);
                        changes.late.push(
                            ["ACL", "SETUSER", name, "resetpass"].map(Vec::from).into_iter().chain(login).collect(),
                        );
                        copied.insert(format!("the password of {name}"));
                    } else if drift != Drift::Revoked || has_user(&old, name) {
                        kept.insert(format!("the {noun} {name}"));
                    }
                }
                _ => {}
            }
        }
        changes.findings = findings(&old, copied, kept);
        let is_open =
            |it: &Server| it.users.iter().any(|line| line.starts_with("user default on") && line.contains(" nopass"));
        if new.users.is_empty() && old.users.len() > 1 {
            changes.findings.push(Finding::warning(
                "the target does not show its users, so none is copied",
                "",
                "log in there as a user who may run ACL",
            ));
        } else if is_open(&new) && !is_open(&old) && source.0.access.server.password.is_some() && !options.inherits {
            changes.findings.push(Finding::warning(
                "the target needs no password, unlike the source",
                "the user default is not copied",
                "set one there",
            ));
        }
        changes.findings.extend(refused.into_iter().filter(|_| !changes.late.is_empty() && is_ours));
        Ok(changes)
    }

    /// Returns whether the changes will outlast a restart.
    pub fn apply(&self, target: &mut Side, is_opening: bool) -> Result<bool> {
        let commands = Vec::from_iter(self.early.iter().chain(self.late.iter().filter(|_| is_opening)));
        let is_shared = shares(target.topology.info());
        target.links().take(if is_shared { 1 } else { usize::MAX }).try_fold(true, |is_saved, link| {
            commands.iter().try_for_each(|words| link.ask(words).map(drop))?;
            let has_no_acl_file = |link: &mut Link| link.setting("aclfile").map(|it| it.is_none_or(|it| it.is_empty()));
            Ok((is_shared
                || commands.is_empty()
                || link.is_allowed(&["CONFIG", "REWRITE"])?
                    && (has_no_acl_file(link)? || link.is_allowed(&["ACL", "SAVE"])?))
                && is_saved)
        })
    }
}

fn has_user(server: &Server, name: &str) -> bool {
    server.users.iter().any(|line| line.split(' ').nth(1) == Some(name))
}

/// Whether a directive describes the deployment or its move, and not how it serves.
fn is_own(directive: &Directive) -> bool {
    directive.name == "group" || gate::DIRECTIVES.contains(&directive.name)
}

fn affects_replies(directive: &Directive) -> bool {
    directive.flags.shared
        && (matches!(directive.section(), "events" | "encodings" | "scripting" | "search" | "types")
            || ["maxmemory-policy", MAX_BULK].contains(&directive.name))
}

/// Makes a user or role what its line of `ACL LIST` says, or deletes one that has none.
fn user_command(lines: &[Vec<u8>], noun: &str, name: &str) -> Words {
    let split = |line: &Vec<u8>| Words::from_iter(line.split(|byte| *byte == b' ').map(<[u8]>::to_vec));
    let line = lines.iter().map(split).find(|words| words.starts_with(&[noun.into(), name.into()]));
    let verb = format!("{}{}", if line.is_some() { "SET" } else { "DEL" }, noun.to_uppercase());
    let reset: &[&str] = if noun == "user" { &["reset"] } else { &["resetkeys", "resetchannels", "clearselectors"] };
    let rules = line.iter().flat_map(|words| reset.iter().map(|it| Vec::from(*it)).chain(words[2..].to_vec()));
    ["ACL", &verb, name].map(Vec::from).into_iter().chain(rules).collect()
}

fn findings(old: &Server, copied: BTreeSet<String>, kept: BTreeSet<String>) -> Vec<Finding> {
    let join = |names: BTreeSet<String>| Some(Vec::from_iter(names).join(", ")).filter(|it| !it.is_empty());
    let mut findings = Vec::from_iter(join(copied).map(|it| Finding::ok(format!("also copied: {it}"))));
    findings.extend(
        join(kept)
            .map(|it| Finding::warning(format!("not copied, and different: {it}"), "the target keeps its own", "")),
    );
    let unread = [("users", old.users.is_empty()), ("settings", old.config.is_empty())];
    let unread =
        BTreeSet::from_iter(unread.iter().filter(|(_, is_unread)| *is_unread).map(|(what, _)| (*what).to_owned()));
    let policy = old.info.get("maxmemory_policy").filter(|_| old.config.is_empty());
    let example = policy.map_or_default(|policy| format!(", such as maxmemory-policy {policy}"));
    findings.extend(join(unread).map(|it| {
        Finding::warning(
            format!("the source does not show its {it}"),
            "",
            format!("set up on the target what the application needs{example}"),
        )
    }));
    findings
}

/// The commands that define the search indexes, aliases, synonyms and dictionaries. Only Rubellite can list them.
fn index_definitions(link: &mut Link) -> Result<Option<Vec<Words>>> {
    let words =
        |it: &Value| it.as_array().unwrap_or_default().iter().filter_map(Value::as_bytes).map(Vec::from).collect();
    let reply = link.ask_if_allowed(&["FT._DEFINITIONS"])?;
    Ok(reply.as_ref().and_then(Value::as_array).map(|all| all.iter().map(words).collect()))
}

/// The indexes of the source that the target lacks and [`copy_indexes`] cannot create.
pub fn missing_indexes(source: &mut Side, target: &mut Side) -> Result<Option<Finding>> {
    let [wanted, present] = [source.select(0, 0)?, target.select(0, 0)?].map(scan_compare::indexes);
    let missing = Vec::from_iter(wanted.difference(&present).map(|name| shown_bytes(name)));
    let is_lost = !missing.is_empty() && index_definitions(source.link(0))?.is_none();
    Ok(is_lost.then(|| {
        Finding::blocker(
            format!("the target lacks the search indexes {}", listed(&missing)),
            "the source cannot show their definitions",
            "create them there, with their aliases and synonyms; on a closed target, run CLIENT IMPORT-SOURCE ON first",
        )
    }))
}

/// An index that has another definition in the target is dropped first. That leaves its documents.
pub fn copy_indexes(source: &mut Side, target: &mut Side) -> Result<()> {
    let Some(wanted) = index_definitions(source.select(0, 0)?)? else { return Ok(()) };
    let link = target.select(0, 0)?;
    let known = index_definitions(link)?;
    let is_present = |words: &Words| known.as_ref().is_some_and(|known| known.contains(words));
    if wanted.iter().all(is_present) {
        return Ok(());
    }
    for mut words in wanted.iter().filter(|it| it.len() > 1 && !(it[0] == b"FT.CREATE" && is_present(it))).cloned() {
        match &words[0][..] {
            b"FT.CREATE" => drop(link.try_ask(&[b"FT.DROPINDEX", &words[1][..]])?),
            b"FT.ALIASADD" => words[0] = "FT.ALIASUPDATE".into(),
            _ => {}
        }
        link.ask(&words)?;
    }
    Ok(())
}

/// The libraries that a run has loaded into the target. The target's own stay.
#[derive(Default)]
pub struct Functions(BTreeSet<Vec<u8>>);

impl Functions {
    pub fn copy(&mut self, source: &mut Side, target: &mut Side) -> Result<()> {
        let mut wanted = BTreeMap::new();
        source.links().try_for_each(|link| libraries(link).map(|own| wanted.extend(own)))?;
        self.install(&wanted, target)
    }

    /// Ends a rehearsal. A later run would take these libraries for the target's own, also if the source has deleted them.
    pub fn remove(&mut self, target: &mut Side) -> Result<()> {
        self.install(&BTreeMap::new(), target)
    }

    fn install(&mut self, wanted: &BTreeMap<Vec<u8>, Vec<u8>>, target: &mut Side) -> Result<()> {
        for link in target.links() {
            let present = libraries(link)?;
            for name in present.keys().filter(|name| self.0.contains(*name) && !wanted.contains_key(*name)) {
                link.ask(&[&b"FUNCTION"[..], b"DELETE", name])?;
            }
            for (name, code) in wanted.iter().filter(|(name, code)| present.get(*name) != Some(code)) {
                self.0.insert(name.clone());
                link.ask(&[&b"FUNCTION"[..], b"LOAD", b"REPLACE", code])?;
            }
        }
        Ok(())
    }
}

/// The code of each library by its name. A server that has no functions, or hides them, has none.
fn libraries(link: &mut Link) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
    let reply = link.ask_if_allowed(&["FUNCTION", "LIST", "WITHCODE"])?.unwrap_or(Value::Null);
    let field = |library: &Value, name| Some(library.field(name)?.as_bytes()?.to_vec());
    let all = reply.as_array().unwrap_or_default().iter();
    Ok(all.filter_map(|it| field(it, "library_name").zip(field(it, "library_code"))).collect())
}

/// A warning if the login may not read the libraries of the source.
pub fn hidden_functions(source: &mut Link) -> Result<Option<Finding>> {
    let is_denied = source.try_ask(&["FUNCTION", "LIST"])?.as_error().is_some_and(|it| it.starts_with(b"NOPERM"));
    let remedy = "if the application uses FCALL, load its libraries into the target after the cut-over";
    Ok(is_denied.then(|| Finding::warning("the source does not show its function libraries", "", remedy)))
}
