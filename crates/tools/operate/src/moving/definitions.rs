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

/// The commands that give the target the settings and users of the source.
#[derive(Default)]
pub struct Changes {
    settings: Vec<Words>,
    users: Vec<Words>,
    pub findings: Vec<Finding>,
}

impl Changes {
    /// Only Rubellite gets any, because the others may not know a setting or an ACL rule.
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
                    if options.inherits && old.shares(directive.name)
                        || is_ours && is_unset && affects_replies(directive)
                    {
                        changes.settings.push(["CONFIG", "SET", directive.name, &wanted].map(Vec::from).to_vec());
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
                        changes.users.push(user_command(&lines, noun, name));
                        copied.insert(format!("the {noun} {name}"));
                    } else if drift != Drift::Revoked || has_user(&old, name) {
                        kept.insert(format!("the {noun} {name}"));
                    }
                }
                _ => {}
            }
        }
        changes.findings = findings(&old, copied, kept);
        changes.findings.extend(refused.into_iter().filter(|_| !changes.users.is_empty()));
        Ok(changes)
    }

    /// The users wait until the target is about to open, or it would keep passwords that the source revokes later.
    /// Returns whether the changes will outlast a restart.
    pub fn apply(&self, target: &mut Side, with_users: bool) -> Result<bool> {
        let commands = Vec::from_iter(self.settings.iter().chain(self.users.iter().filter(|_| with_users)));
        let (is_saved, link) = (shares(target.topology.info()) || commands.is_empty(), target.link(0));
        commands.iter().try_for_each(|words| link.ask(words).map(drop))?;
        let has_no_acl_file = |link: &mut Link| link.setting("aclfile").map(|it| it.is_none_or(|it| it.is_empty()));
        Ok(is_saved
            || link.is_allowed(&["CONFIG", "REWRITE"])?
                && (has_no_acl_file(link)? || link.is_allowed(&["ACL", "SAVE"])?))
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
            || matches!(directive.name, "maxmemory-policy" | "proto-max-bulk-len"))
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
        for link in target.links() {
            let present = libraries(link)?;
            for name in present.keys().filter(|name| self.0.contains(*name) && !wanted.contains_key(*name)) {
                link.ask(&[&b"FUNCTION"[..], b"DELETE", name])?;
            }
            for (_, code) in wanted.iter().filter(|(name, code)| present.get(*name) != Some(code)) {
                link.ask(&[&b"FUNCTION"[..], b"LOAD", b"REPLACE", code])?;
            }
        }
        self.0.extend(wanted.into_keys());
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
