//! What an upgrade does besides its steps: settings that a restart loses, files that are rewritten, commands that it needs.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use acl::{Declared, Kind, Users, Vocabulary};
use cluster_admin::capacity::Memory;
use cluster_admin::order::{Members, Part, Step, Way};
use command::registry::{Mode as CommandMode, Registry};
use config::{Config, Directive, Effect, Included, Mode, Reason, Surroundings, directives};
use discovery::Fields;
use inspect::compare::has_new_default;
use inspect::picture::Server;
use inspect::text::{bytes, shown, shown_bytes};

use super::fleet::Fleet;
use super::members::without_spare;
use crate::config_file::quoted;
use crate::error::{Error, Result};
use crate::renames;
use crate::settings::{self, Told};

/// Settings that a server works out for itself, or that the upgrade restores.
const DERIVED: [&str; 5] = ["dir", "extended-redis-compatibility", "replicaof", "rdb-compatible-with", "threads"];

/// The lines below the plan.
pub fn describe(fleet: &Fleet, servers: &[Server], members: &Members, steps: &[Step]) -> Result<String> {
    let mut text = String::new();
    let files = rewritten(servers, members, steps);
    if !files.is_empty() {
        text.push_str("\nFiles that are rewritten with the new roles:\n");
        text.extend(files.iter().map(|file| format!("  {}\n", shown(file))));
    }
    text.push_str(
        "\nIf a host reboots meanwhile, its servers start from their configuration files with the binary that is installed there. \
         Rerun this command to resume.\n",
    );
    text.extend(without_spare(&fleet.names, servers).iter().map(|warning| format!("\n{warning}")));
    for step in steps {
        let (Step::Restart(at) | Step::Pause(at)) = *step else { continue };
        if members.0[at].part == Part::Sentinel {
            continue;
        }
        // A server that refuses CONFIG GET has nothing to compare.
        let Ok(mut told) = settings::ask(&mut fleet.connect(at)?, servers[at].is_here()) else { continue };
        let mut file = servers[at].info.text("config_file").to_owned();
        let can_read = servers[at].is_here() && told.file.unreadable.is_empty();
        // The profile is a copy of the files that cannot be read here.
        let copy = fleet.profile().filter(|_| !can_read && !file.is_empty() && !is_standby(&servers[at]));
        let (has_lines, is_copy) = (can_read || copy.is_some(), copy.is_some());
        if let Some((path, lines)) = copy {
            (file, told.file) = (path.display().to_string(), lines);
        }
        let is_kept = |item: &str| match item {
            _ if has_former_default(&servers[at].info, &told, item) => true,
            // A member does not start without its line.
            "group" if can_read && servers[at].is_member() => told.file.arguments("group").next().is_some(),
            // The profile does not have the lines of each host.
            _ if is_copy && directives::find(item.as_bytes()).is_some_and(|it| it.flags.per_host) => true,
            // It is in `nodes.conf`.
            "cluster-announce-hostname" if servers[at].info.get("cluster_name").is_some() => {
                told.file.arguments(item).next().is_none()
            }
            // This default is in `group.state`.
            "save"
                if told.setting(item) == Some(b"")
                    && servers[at].info.text("group_report").contains(",no-save-points=1") =>
            {
                told.file.arguments(item).next().is_none()
            }
            _ => {
                let is_argument = servers[at].info.text("config_arguments").split(',').any(|it| it == item);
                servers[at].shares(item) || (is_argument || !can_read) && !may_have_changed(&servers[at], item)
            }
        };
        let ignored = Vec::from_iter(servers[at].info.text("config_ignored").split(','));
        let unsaved = unsaved(&told, &ignored, is_kept).join(", ");
        let now = Memory::of(&servers[at].info);
        let compresses = now.compresses && !(can_read && unsaved.contains("value-compression"));
        if let Some(needed) = now.outgrows(Memory { compresses, ..now }, now.limit) {
            text.push_str(&format!(
                "\nWarning: {} holds compressed values. After a restart without value-compression it needs {} instead of {}.\n",
                members.0[at].name,
                bytes(needed as i64),
                bytes(now.used as i64)
            ));
        }
        if told.ignores_requirepass() {
            text.push_str(&format!(
                "\nWarning: {} ignores its requirepass now, and will require it after a restart. Remove it, or first give it to all \
                 clients, replicas and Sentinels.\n",
                members.0[at].name
            ));
        }
        if unsaved.is_empty() {
            continue;
        }
        let what = match (file.as_str(), has_lines) {
            ("", _) => "has no configuration file, and these are not at their defaults".to_owned(),
            (_, true) => format!("runs with other values than {} gives", shown(&file)),
            (_, false) => format!(
                "has a configuration that cannot be read here ({}), and these are not at their defaults",
                shown(&file)
            ),
        };
        text.push_str(&format!(
            "\nWarning: {} {what}: {unsaved}.\n  The restart keeps only what is in its files or on its command line. \
             CONFIG REWRITE and ACL SAVE store the rest.\n",
            members.0[at].name
        ));
    }
    Ok(text)
}

/// Whether a directive that no file sets is at the default of the server's earlier release.
fn has_former_default(info: &Fields, told: &Told, name: &str) -> bool {
    let is_unset = |it: &Directive| it.names().all(|name| told.file.arguments(name).next().is_none());
    info.former_default(name).is_some_and(|value| told.setting(name) == Some(value.as_bytes()))
        && directives::find(name.as_bytes()).is_some_and(is_unset)
}

/// It has a file of its own, which the profile does not describe.
pub fn is_standby(server: &Server) -> bool {
    server.is_replica() && !server.is_member() && !server.is_in_cluster()
}

/// The chosen directives to which the profile gives another value than a server has from its own files.
pub fn unlike_profile(fleet: &Fleet, server: &Server, is_chosen: impl Fn(&Directive) -> bool) -> Vec<String> {
    let Some((_, file)) = fleet.profile() else { return Vec::new() };
    let list = |field| Vec::from_iter(server.info.text(field).split(','));
    // A reading has only digests of secrets.
    let named = file.lines.iter().filter_map(|words| directives::find(&words[0])).filter(|it| !it.flags.sensitive);
    let named = named.filter(|it| is_chosen(it) && !list("config_arguments").contains(&it.name));
    let settings = named.filter_map(|it| Some((it.name.to_owned(), server.config.get(it.name)?.into()))).collect();
    unsaved(&Told { settings, file, ..Told::default() }, &list("config_ignored"), |_| false)
}

/// The settings and certificates that differ between two readings of a server.
pub fn changes(before: &Server, after: &Server) -> Vec<String> {
    let settings = directives::all().map(|it| it.name).filter(|name| !DERIVED.contains(name));
    let settings = settings.filter(|name| !has_new_default(name, before, after));
    let settings = settings.filter(|name| before.config.get(name).is_some_and(|it| !after.config.is(name, it)));
    let is_new = |(name, value): (&str, &str)| name.ends_with("_cert_serial") && !after.info.is(name, value);
    settings.chain(before.info.iter().any(is_new).then_some("a certificate")).map(str::to_owned).collect()
}

/// Whether a directive, or `users`, may have been changed on this server alone since its start.
fn may_have_changed(server: &Server, item: &str) -> bool {
    let Some(directive) = directives::find(item.as_bytes()) else {
        return !server.info.is("acl_unsaved", "0") || !server.shares_config() && has_run_config_set(server);
    };
    match directive.flags.shared && server.shares_config() {
        true => server.info.text("shared_config_local").split(',').any(|name| name == item),
        false => !directive.flags.immutable && has_run_config_set(server),
    }
}

fn has_run_config_set(server: &Server) -> bool {
    ["set", "setlocal", "resetstat"].iter().any(|name| server.info.get(&format!("cmdstat_config|{name}")).is_some())
}

/// The files that the failovers rewrite.
fn rewritten(servers: &[Server], members: &Members, steps: &[Step]) -> BTreeSet<String> {
    let mut files = BTreeSet::new();
    for step in steps {
        let Step::HandOver { from, to } = *step else { continue };
        if servers[from].is_member() {
            continue;
        }
        let way = &members.0[from].way;
        for (at, (server, member)) in servers.iter().zip(&members.0).enumerate() {
            let file = match way {
                Way::Cluster => Path::new(server.config.text("dir")).join(server.config.text("cluster-config-file")),
                Way::Alone if at != from && at != to => continue,
                Way::Sentinels(_) if member.way != *way && member.part != Part::Sentinel => continue,
                _ => server.info.text("config_file").into(),
            };
            if !file.as_os_str().is_empty() {
                files.insert(format!("{}: {}", member.name, file.display()));
            }
        }
    }
    files
}

/// An error for each command that a failover needs and that is renamed or disabled.
pub fn missing_commands(fleet: &Fleet, members: &Members, steps: &[Step]) -> Result<Vec<Error>> {
    let mut missing = BTreeSet::new();
    for step in steps {
        let Step::HandOver { from, to } = *step else { continue };
        let needs: [(usize, &[&str]); 2] = match members.0[from].way {
            Way::Alone => [(from, &["failover", "config"]), (to, &["config"])],
            Way::Sentinels(_) => [(from, &["config"]), (to, &["config"])],
            Way::Cluster => [(from, &["cluster"]), (to, &["cluster"])],
        };
        for (at, names) in needs {
            for name in renames::missing(&mut fleet.connect(at)?, names)? {
                missing.insert((members.0[at].name.clone(), name.to_uppercase()));
            }
        }
    }
    Ok(missing.into_iter().map(|(server, command)| Error::MissingCommand { server, command }).collect())
}

/// The configuration is read with its includes already expanded, and changes no directory.
struct Expanded;

impl Surroundings for Expanded {
    fn include(&mut self, _: &[u8]) -> Result<Vec<Included>, Reason> {
        Ok(Vec::new())
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
        Ok(path.to_vec())
    }
}

/// The settings and users of a server that differ from what its files give. A shared item survives the restart.
/// The server has `ignored` the stock lines of these directives.
fn unsaved(told: &Told, ignored: &[&str], is_shared: impl Fn(&str) -> bool) -> Vec<String> {
    let line = |words: &Vec<Vec<u8>>| words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ") + "\n";
    let text: String = told.file.lines.iter().map(line).collect();
    let mut stored = match config::load(text.as_bytes(), Mode::Server, &mut Expanded) {
        Ok(loaded) => loaded.config,
        Err(_) => return vec!["all of them (this version refuses the file)".to_owned()],
    };
    stored.ignore_stock_lines(ignored);
    if stored.group.list.is_some() {
        stored.apply_group_defaults(&[]);
        stored.replication.durability = directives::replication::Durability::Replicated;
    }
    let differs = |(name, value): &(String, Vec<u8>)| {
        let directive = directives::find(name.as_bytes()).filter(|directive| !DERIVED.contains(&directive.name))?;
        let item = if directive.effect == Effect::Password { "users" } else { directive.name };
        (directive.show(&stored) != *value && !is_shared(item)).then(|| directive.name.to_owned())
    };
    let mut names: Vec<String> =
        told.settings.iter().filter_map(differs).collect::<BTreeSet<_>>().into_iter().collect();
    let users = unsaved_users(told, &stored).filter(|_| !is_shared("users"));
    names.extend(users.unwrap_or_default().iter().map(|name| format!("user {name}")));
    names
}

/// `None` if the users cannot be compared.
fn unsaved_users(told: &Told, stored: &Config) -> Option<BTreeSet<String>> {
    let registry = Registry::new(CommandMode::Server);
    let all_channels = told.setting("acl-pubsub-default") == Some(b"allchannels");
    let known = Vocabulary { registry: &registry, all_channels };
    let parse = |kind: Kind| told.file.arguments(kind.keyword()).map(move |words| Declared::parse(kind, words, known));
    let declared: Result<Vec<_>, _> = parse(Kind::Role).chain(parse(Kind::User)).collect();
    let users = Users::with_password(stored.security.requirepass.as_deref().unwrap_or_default());
    let mut users = users.declare(&declared.ok()?, known).ok()?;
    if !stored.security.aclfile.is_empty() {
        let path = told.dir().join(OsStr::from_bytes(&stored.security.aclfile));
        users = users.load(&std::fs::read(path).ok()?, b"", known).ok()?;
    }
    let users = users.requiring(stored.security.requirepass.as_deref());
    let stored: BTreeSet<Vec<u8>> = users.entries().map(|user| user.acl_line()).collect();
    let running: BTreeSet<Vec<u8>> = told.users.iter().cloned().collect();
    let name = |line: &Vec<u8>| Some(shown_bytes(line.split(|byte| *byte == b' ').nth(1)?));
    (!running.is_empty()).then(|| stored.symmetric_difference(&running).filter_map(name).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_file::{ConfigFile, split};

    #[test]
    fn settings_and_users_that_are_in_no_file_are_named() {
        let settings = [("maxmemory", "1048576"), ("appendonly", "yes"), ("timeout", "0"), ("dir", "/data")];
        let default = Users::default().default_user().acl_line();
        let told = Told {
            settings: settings.map(|(name, value)| (name.to_owned(), value.as_bytes().to_vec())).to_vec(),
            users: vec![default, b"user app on nopass ~* +get".to_vec()],
            file: ConfigFile { lines: split(b"maxmemory 1mb\n"), ..ConfigFile::default() },
            ..Told::default()
        };
        assert_eq!(unsaved(&told, &[], |_| false), ["appendonly", "user app"]);
        assert_eq!(unsaved(&told, &[], |item| item == "users"), ["appendonly"]);
        let lines = split(b"maxmemory 1mb\nappendonly no\ngroup shop a:1 b:1 c:1\n");
        let member = Told { file: ConfigFile { lines, ..ConfigFile::default() }, ..told };
        assert_eq!(unsaved(&member, &[], |_| false), ["appendonly", "user app"]);
        assert_eq!(unsaved(&member, &["appendonly"], |_| false), ["user app"]);
    }

    #[test]
    fn without_its_files_only_what_may_have_changed_on_a_server_is_named() {
        let changed = |info: &str| {
            let info = Fields::of_lines(&info.replace(' ', "\n"));
            let server = Server { info, ..Server::new(client::Address::tcp("h", 1), String::new()) };
            let items = ["users", "databases", "maxmemory", "timeout", "tls-cert-file"].into_iter();
            Vec::from_iter(items.filter(|item| may_have_changed(&server, item))).join(" ")
        };
        assert_eq!(changed("acl_unsaved:0"), "");
        assert_eq!(changed("acl_unsaved:1"), "users");
        assert_eq!(changed("acl_unsaved:0 cmdstat_config|set:calls=1"), "users maxmemory timeout tls-cert-file");
        let sharing = "acl_unsaved:0 cmdstat_config|set:calls=1 shared_config_version:3 shared_config_local:timeout";
        assert_eq!(changed(sharing), "timeout tls-cert-file");
    }

    #[test]
    fn the_default_of_an_earlier_release_is_no_unsaved_setting() {
        let named = |info: &str, value: &str, file: &str| {
            let told = Told {
                settings: ["search-max-prefix-expansions", "search-max-expansions"]
                    .map(|it| (it.to_owned(), value.into()))
                    .to_vec(),
                file: ConfigFile { lines: split(file.as_bytes()), ..ConfigFile::default() },
                ..Told::default()
            };
            unsaved(&told, &[], |item| has_former_default(&Fields::of_lines(info), &told, item)).len()
        };
        assert_eq!(named("rubellite_version:0.9.0", "200", ""), 0);
        assert_eq!(named("rubellite_version:0.9.0", "300", ""), 1);
        assert_eq!(named("rubellite_version:0.9.0", "200", "search-max-expansions 300\n"), 1);
        assert_eq!(named("rubellite_version:0.9.0\nrecovery_log_state:off", "200", ""), 1);
    }
}
