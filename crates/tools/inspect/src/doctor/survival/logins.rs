//! Which logins would fail if they were made now, as they are after a failover.
//!
//! ```text
//!   source: user, password fingerprints ─┐
//!   the commands that its link needs ────┼─► Refusal
//!   target: ACL LIST, renamed commands ──┘
//! ```
//!
//! Nothing is tried, so the check leaves no trace, and covers links that do not exist yet: each server is checked at
//! every other that may become its primary. It does not cover firewalls and certificates.

use std::collections::BTreeSet;

use command::registry::Mode;
use discovery::sentinel::{HELLO_CHANNEL, SwitchMaster};

use crate::acl::User;
use crate::durability;
use crate::login::{Link, Login};
use crate::picture::{Picture, Server};

/// The user that `member-password` defines. `ACL LIST` does not show it.
pub const MEMBER: &str = "_member";

type Commands = &'static [&'static [&'static str]];

const REPLICATION: Commands = &[&["REPLCONF", "capa", "eof"], &["PSYNC", "?", "-1"]];
/// A server shows the shared configuration only to a user with this right. With `member-password`, it also takes the
/// address of a replica or the hello message of a Sentinel from no other.
const ADMINISTRATION: Commands = &[&["ACL", "SETUSER", "x"]];
const MONITORING: Commands = &[&["PING"], &["INFO"], &["SUBSCRIBE", HELLO_CHANNEL], &["PUBLISH", HELLO_CHANNEL, "x"]];
const WITNESSING: Commands = &[&["DURABILITY", "WITNESS", "x", "1", "x"]];
const VOTING: Commands = &[&["PING"], &["SENTINEL", "IS-MASTER-DOWN-BY-ADDR", "x", "1", "1", "x"]];
const PROXY_AT_NODE: Commands = &[&["CLUSTER", "NODES"]];
const PROXY_AT_SENTINEL: Commands = &[
    &["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "x"],
    &["SENTINEL", "MASTER", "x"],
    &["SUBSCRIBE", SwitchMaster::CHANNEL],
];

/// The commands with which a Sentinel changes a server's role. Those of Redis and Valkey need every command of their
/// transaction (`needs_all`). Rubellite's sends them one by one if the transaction is refused.
pub fn promotion(needs_all: bool) -> Commands {
    const ALL: Commands = &[
        &["SLAVEOF", "NO", "ONE"],
        &["MULTI"],
        &["CONFIG", "REWRITE"],
        &["CLIENT", "KILL", "TYPE", "normal"],
        &["EXEC"],
    ];
    if needs_all { ALL } else { &ALL[..1] }
}

/// A login of `source` that would not work at `target`.
pub struct Refusal<'p> {
    pub source: &'p Server,
    pub target: &'p Server,
    pub login: Login,
    pub problem: Problem,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    NoPassword,
    /// A replica gives up if its `AUTH` is refused, even by a primary that needs none.
    UnwantedPassword,
    WrongPassword,
    NoUser,
    DisabledUser,
    /// The user, who may be the default user after a refused login, lacks these ACL rules.
    Forbidden {
        user: String,
        rules: Vec<String>,
    },
    /// The target does not know these commands by the names that the source uses.
    UnknownCommands(Vec<String>),
}

pub fn refusals(picture: &Picture) -> Vec<Refusal<'_>> {
    let refusal = |(source, link, group, target)| {
        // The first login that the target accepts is used.
        let logins = logins(source, link, group, target);
        let accepted = logins.iter().find(|login| admission(source, login, target).is_ok());
        // A replica goes on without a login only after its last one.
        let refused = if open_default(target).is_some() { logins.last() } else { logins.first() };
        let login = accepted.or(refused)?.clone();
        let problem = problem(source, &login, target)?;
        Some(Refusal { source, target, login, problem })
    };
    links(picture).into_iter().filter_map(refusal).collect()
}

/// The Sentinels whose password is unknown, although one is needed.
pub fn unknown_passwords(picture: &Picture) -> BTreeSet<String> {
    let is_unknown = |(source, link, group, target): &(&Server, Link, &str, &Server)| {
        matches!(link, Link::Servers | Link::Sentinels)
            && !target.users.is_empty()
            && !hides_member_password(source)
            && open_default(target).is_none()
            && logins(source, *link, group, target).iter().all(|login| login.passwords.is_none())
    };
    links(picture).into_iter().filter(is_unknown).map(|(source, ..)| source.address.to_string()).collect()
}

/// Whether `ACL LOGINS` has withheld the fingerprints of `member-password`.
pub fn hides_member_password(server: &Server) -> bool {
    server.logins.iter().any(|login| login.user == MEMBER && login.passwords.is_none())
}

/// The Sentinels that log in as another user than `_member` at a server that, after a restart, admits no other.
pub fn refused_after_restart(picture: &Picture) -> Vec<&Server> {
    let is_refused = |(source, link, group, target): &(&Server, Link, &str, &Server)| {
        *link == Link::Servers
            && target.shares_config()
            && target.has_member_password()
            && logins(source, *link, group, target).iter().any(|login| login.user_name() != MEMBER)
    };
    links(picture).into_iter().filter(is_refused).map(|(source, ..)| source).collect()
}

/// The users as whom Sentinels are connected to a server.
pub fn sentinel_users(server: &Server) -> BTreeSet<&str> {
    let sentinels = server.clients.iter().filter(|client| client.text("name").starts_with("sentinel-"));
    sentinels.filter_map(|client| client.get("user")).collect()
}

/// Every link that exists, or may after a failover: its source, its kind, the Sentinels' name of the group, its target.
fn links(picture: &Picture) -> Vec<(&Server, Link, &str, &Server)> {
    let mut links = Vec::new();
    for head in picture.data() {
        let members: Vec<&Server> = [head].into_iter().chain(picture.replicas_of(head)).collect();
        // The replica of a replica stays where it is.
        let leaders = if head.is_replica() { &members[..1] } else { &members[..] };
        for &target in
            leaders.iter().filter(|it| it.address == head.address || it.may_lead() && !picture.is_standby(it))
        {
            links.extend(members.iter().map(|&source| (source, Link::Primary, "", target)));
        }
        let monitors: Vec<_> = picture.monitors(head).collect();
        for &(source, entry) in &monitors {
            let group = entry.text("name");
            links.extend(members.iter().map(|&target| (source, Link::Servers, group, target)));
            links.extend(monitors.iter().map(|&(target, _)| (source, Link::Sentinels, group, target)));
        }
    }
    for proxy in picture.servers.iter().filter(|server| server.info.is_proxy()) {
        let targets = proxy.info.upstreams().filter_map(|address| picture.find(&address));
        links.extend(targets.map(|target| (proxy, Link::Upstream, "", target)));
    }
    links.retain(|(source, _, _, target)| source.address != target.address && !target.info.is_empty());
    links
}

fn logins(source: &Server, link: Link, group: &str, target: &Server) -> Vec<Login> {
    let applies = |it: &&Login| it.link == link && (it.group.is_empty() || it.group == group);
    let mut logins: Vec<Login> = source.logins.iter().filter(applies).cloned().collect();
    if logins.is_empty() && link == Link::Servers {
        // Other Sentinels do not show their login, but their connections show the user.
        let users = sentinel_users(target);
        logins.extend(users.first().filter(|_| users.len() == 1).map(|user| Login::new(link, user)));
    }
    logins
}

fn problem(source: &Server, login: &Login, target: &Server) -> Option<Problem> {
    let commands = commands(source, login.link, target);
    let user = match admission(source, login, target) {
        Ok(user) => user,
        // The link may have logged in with its certificate.
        Err(Problem::NoPassword) if target.config.get("tls-auth-clients-user").is_some_and(|it| it != "off") => None,
        // Sentinels, proxies and members go on as the default user.
        Err(problem) => match open_default(target).filter(|_| login.link != Link::Primary || login.user == MEMBER) {
            Some(user) => Some(user),
            None => return Some(problem),
        },
    };
    let mode = if target.is_sentinel() { Mode::Sentinel } else { Mode::Server };
    let forbidden = user.map(|user| (user.name.to_owned(), user.missing_rules(mode, &commands)));
    let forbidden = forbidden.filter(|(_, rules)| !rules.is_empty());
    forbidden
        .map(|(user, rules)| Problem::Forbidden { user, rules })
        .or_else(|| unknown_commands(login, target, &commands))
}

/// What a link cannot do without.
fn commands(source: &Server, link: Link, target: &Server) -> Vec<&'static [&'static str]> {
    let is_ours = source.program().0 == "Rubellite";
    let parts: &[(Commands, bool)] = &match link {
        Link::Primary => {
            let shares = source.shares_config() && target.shares_config();
            vec![(REPLICATION, true), (ADMINISTRATION, shares || target.has_member_password())]
        }
        Link::Servers => {
            vec![
                (MONITORING, true),
                (ADMINISTRATION, target.has_member_password()),
                (promotion(!is_ours), true),
                (WITNESSING, is_ours && durability::is_on(&target.info)),
            ]
        }
        Link::Sentinels => vec![(VOTING, true)],
        Link::Upstream => vec![(PROXY_AT_NODE, target.is_in_cluster()), (PROXY_AT_SENTINEL, target.is_sentinel())],
    };
    parts.iter().filter(|(_, applies)| *applies).flat_map(|(commands, _)| commands.iter().copied()).collect()
}

fn open_default(server: &Server) -> Option<User<'_>> {
    server.acl_users().find(|user| user.name == "default" && user.is_on && user.is_nopass)
}

/// The user that the login becomes; `None` if its rules are unknown or do not limit it.
fn admission<'t>(source: &Server, login: &Login, target: &'t Server) -> Result<Option<User<'t>>, Problem> {
    let mut refusers = source.info.text("proxy_login_refused").split(',');
    let was_refused = refusers.any(|refuser| target.addresses().any(|address| address.to_string() == refuser));
    let accepts = |hashes: &[&str]| {
        let is_among = |fingerprint: &String| hashes.iter().any(|hash| hash.starts_with(fingerprint));
        !was_refused && login.passwords.as_ref().is_none_or(|own| own.iter().any(is_among))
    };
    let name = login.user_name();
    match target.acl_users().find(|user| user.name == name) {
        None if name == MEMBER && !target.logins.is_empty() && !hides_member_password(target) => {
            // A process accepts the passwords that it uses itself.
            let own = target.logins.iter().filter(|it| it.user == MEMBER).flat_map(|it| it.passwords.iter().flatten());
            match &own.map(String::as_str).collect::<Vec<_>>()[..] {
                [] => Err(Problem::NoUser),
                own if accepts(own) => Ok(None),
                _ => Err(Problem::WrongPassword),
            }
        }
        None if name == MEMBER || target.users.is_empty() => {
            if was_refused {
                Err(Problem::WrongPassword)
            } else {
                Ok(None)
            }
        }
        _ if login.has_no_password() => open_default(target).map(Some).ok_or(Problem::NoPassword),
        None => Err(Problem::NoUser),
        Some(user) if !user.is_on => Err(Problem::DisabledUser),
        Some(user) if user.is_nopass && login.user.is_empty() => Err(Problem::UnwantedPassword),
        Some(user) if user.is_nopass || accepts(&Vec::from_iter(user.passwords.iter().copied())) => Ok(Some(user)),
        Some(_) => Err(Problem::WrongPassword),
    }
}

/// New names are secrets, so a command that both sides rename counts as known.
fn unknown_commands(login: &Login, target: &Server, commands: &[&[&str]]) -> Option<Problem> {
    let hidden = target.hidden.as_ref()?;
    let auth = (!login.has_no_password() && login.passwords.is_some()).then_some("AUTH");
    let is_unknown = |name: &&str| {
        let name = name.to_lowercase();
        let is_renamed = login.renamed.as_ref().map(|renamed| renamed.contains(&name));
        hidden.disabled.contains(&name) || is_renamed.is_some_and(|it| it != hidden.renamed.contains(&name))
    };
    let names: BTreeSet<&str> = commands.iter().map(|words| words[0]).chain(auth).filter(is_unknown).collect();
    (!names.is_empty()).then(|| Problem::UnknownCommands(names.into_iter().map(str::to_owned).collect()))
}
