//! The deployments are those of `survival/tests.rs`. A password is its own fingerprint.

use crate::doctor::checks::survival::tests::{CLUSTER, SENTINEL, changed};
use crate::doctor::checks::{Remedy, examine};
use crate::doctor::survival::{self, group::Group};
use crate::login::{Link, Login};
use crate::picture::{Picture, Server};
use crate::renames::Hidden;

fn login(link: Link, user: &str, passwords: &[&str]) -> Login {
    let passwords = Some(passwords.iter().map(|it| format!("#{it}")).collect());
    Login { passwords, renamed: Some(Vec::new()), group: String::new(), ..Login::new(link, user) }
}

/// A deployment in which every process logs in as `peer`.
fn secured(text: &str, change: impl FnOnce(&mut [Server])) -> Picture {
    changed(text, |servers| {
        for server in servers.iter_mut() {
            server.info.set("rubellite_version", 1);
            server.hidden = Some(Hidden::default());
            server.users = Vec::from(["default", "peer"].map(|name| format!("user {name} on #1 ~* &* +@all")));
            let links: &[Link] =
                if server.is_sentinel() { &[Link::Servers, Link::Sentinels] } else { &[Link::Primary] };
            server.logins = links.iter().map(|link| login(*link, "peer", &["1"])).collect();
        }
        change(servers);
    })
}

pub fn example() -> Picture {
    secured(SENTINEL, |it| it[1].logins[0] = login(Link::Primary, "peer", &["0"]))
}

/// With `texts`, there is one finding with one case, which has them all. Without, there is none.
#[track_caller]
fn check(picture: &Picture, texts: &[&str]) {
    let mut findings = examine(picture);
    // Each shard of these clusters has one slot.
    findings.retain(|finding| finding.check.name != "slots-uncovered");
    let cases = findings.iter().flat_map(|finding| finding.cases.iter().map(|case| (finding.check.name, case)));
    let lines = cases.map(|(name, case)| {
        let remedies = case.remedies.iter().map(|(Remedy::Run(text) | Remedy::Say(text))| format!("; {text}"));
        format!("{name} {}{}", case.fact, remedies.collect::<String>())
    });
    let lines: Vec<String> = lines.collect();
    assert_eq!(lines.len(), usize::from(!texts.is_empty()), "{lines:#?}");
    assert!(texts.iter().all(|text| lines[0].starts_with("login-fails") && lines[0].contains(text)), "{lines:#?}");
}

fn fatal(picture: &Picture) -> usize {
    survival::single_points_of_failure(&Group::all(picture)).len()
}

fn set_peer(servers: &mut [Server], rules: &str) {
    servers.iter_mut().for_each(|server| server.users[1] = format!("user peer {rules}"));
}

#[test]
fn working_logins_have_no_finding() {
    check(&secured(SENTINEL, |_| ()), &[]);
    check(&secured(CLUSTER, |_| ()), &[]);
    check(&secured(SENTINEL, |it| it[2].logins[0] = login(Link::Servers, "peer", &["2", "1"])), &[]);
}

#[test]
fn a_replica_and_a_primary_need_a_password_that_the_other_accepts() {
    check(
        &example(),
        &["of b:7001 at a:7000, for replication: primaryauth is not a password of the user peer", "-p 7001 CONFIG SET"],
    );
    let primary = |login| secured(CLUSTER, |it| it[2].logins[0] = login);
    check(&primary(login(Link::Primary, "peer", &["0"])), &["of b:7002 at c:7003,"]);
    check(&primary(login(Link::Primary, "peer", &[])), &["primaryauth is not set"]);
    check(&primary(login(Link::Primary, "gone", &["1"])), &["the user gone is missing"]);
    check(&secured(CLUSTER, |it| set_peer(it, "on #1 -@all +psync")), &["lacks +replconf", "and 2 others"]);
    let never_promoted = secured("a b c + a b c", |it| {
        it[2].config.set("replica-priority", 0);
        it[2].users[1] = "user peer on #1 &* +@all -psync".to_owned();
    });
    check(&never_promoted, &[]);
}

#[test]
fn the_symptoms_of_a_refused_login_are_not_findings() {
    let mut picture = example();
    picture.servers[1].info.set("master_link_status", "down");
    picture.servers[0].info.set("acl_access_denied_auth", 500);
    check(&picture, &["(link-down)", "(no-successor)", "(wrong-passwords)"]);

    let has_few_sentinels = |flags| {
        let picture = secured("a b + c", |it| {
            it[2].logins[0] = login(Link::Servers, "peer", &["0"]);
            it[2].watched[0].set("flags", flags);
        });
        examine(&picture).iter().any(|finding| finding.check.name == "few-sentinels")
    };
    assert_eq!(["master", "master,auth_error"].map(has_few_sentinels), [true, false]);
}

#[test]
fn sentinels_need_their_logins_and_commands() {
    let stale =
        secured(SENTINEL, |it| it[2..].iter_mut().for_each(|it| it.logins[0].passwords = Some(vec!["#0".into()])));
    check(&stale, &["of a:7002, b:7003, c:7004 at a:7000, b:7001, for monitoring: auth-pass is not"]);
    let mute = secured(SENTINEL, |it| set_peer(&mut it[2..], "on #1 -@all +ping +sentinel|master"));
    check(&mute, &["for votes", "lacks +sentinel|is-master-down-by-addr"]);
    assert_eq!([fatal(&stale), fatal(&mute)], [1, 1]);
    let deaf = secured(SENTINEL, |it| set_peer(&mut it[..2], "on #1 resetchannels +@all"));
    check(&deaf, &["SETUSER peer '&__sentinel__:hello'"]);
}

#[test]
fn both_sides_must_rename_a_command() {
    let with = |renamed: &[&str], disabled: &[&str], by_sentinels: &[&str]| {
        let names = |names: &[&str]| Vec::from_iter(names.iter().map(|name| (*name).to_owned()));
        let [renamed, disabled] = [renamed, disabled].map(|it| names(it).into_iter().collect());
        let hidden = Hidden { renamed, disabled };
        secured(SENTINEL, |it| {
            it[..2].iter_mut().for_each(|it| it.hidden = Some(hidden.clone()));
            it[2..].iter_mut().for_each(|it| it.logins[0].renamed = Some(names(by_sentinels)));
        })
    };
    check(&with(&["slaveof"], &["replicaof", "config"], &["slaveof"]), &[]);
    for picture in [with(&["slaveof"], &[], &[]), with(&[], &["slaveof"], &["slaveof"]), with(&[], &[], &["slaveof"])] {
        check(&picture, &["SLAVEOF"]);
    }
    check(&with(&["psync"], &[], &[]), &["for replication", "PSYNC"]);
}

#[test]
fn members_accept_the_passwords_that_they_use() {
    let with = |first: &[&str], second: &[&str]| {
        secured("a b | b c | c a", |it| {
            it[0].logins[0] = login(Link::Primary, "_member", first);
            it[1].logins[0] = login(Link::Primary, "_member", second);
            it[0].config.set("member-password", first.join(" "));
            it[1].config.set("member-password", second.join(" "));
        })
    };
    let rotating = examine(&with(&["new", "old"], &["old"]));
    let names = rotating.iter().map(|it| it.check.name).filter(|name| *name != "slots-uncovered");
    assert_eq!(Vec::from_iter(names), ["two-member-passwords"]);
    check(&with(&["new"], &["old"]), &["member-password is not a password of the user _member"]);
    let partly = secured(CLUSTER, |it| it[0].logins.insert(0, login(Link::Primary, "_member", &["new"])));
    check(&partly, &[]);
}

#[test]
fn member_passwords_that_are_withheld_are_listed_as_not_checked() {
    let hidden = crate::login::Login::new(Link::Primary, "_member");
    let picture = secured(CLUSTER, |it| it.iter_mut().for_each(|it| it.logins[0] = hidden.clone()));
    check(&picture, &[]);
    assert!(survival::unchecked(&picture, &Group::all(&picture)).iter().any(|line| line.contains("member-password")));
}

/// Turns `shared-config` on. Without a `member_password`, `CONFIG GET` hides it.
fn share(servers: &mut [Server], member_password: Option<&str>) {
    for server in servers {
        server.info.set("shared_config_version", 1);
        server.config.set("shared-config", "yes");
        if let Some(password) = member_password {
            server.config.set("member-password", password);
        }
    }
}

#[test]
fn sentinels_of_servers_that_share_must_be_members() {
    let with = |member_password, user| {
        secured(SENTINEL, |it| {
            share(&mut it[..2], member_password);
            it[..2].iter_mut().for_each(|it| it.logins.insert(0, login(Link::Primary, "_member", &["m"])));
            it[2..].iter_mut().for_each(|it| it.logins[0] = login(Link::Servers, "_member", &["m"]));
            it[3].logins[0] = login(Link::Servers, user, &["m", "1"]);
        })
    };
    check(&with(Some("m"), "_member"), &[]);
    check(&with(Some(""), "peer"), &[]);
    for member_password in [Some("m"), None] {
        check(&with(member_password, "peer"), &["the login of b:7003, for monitoring", "admits only _member"]);
    }
}

#[test]
fn a_replica_that_shares_needs_the_right_to_read_the_users() {
    let picture = secured(CLUSTER, |it| {
        share(it, Some(""));
        set_peer(it, "on #1 -@all +psync +replconf");
    });
    check(&picture, &["lacks +acl|setuser"]);
}

#[test]
fn with_a_member_password_only_an_administrator_can_announce_a_replica() {
    let picture = secured(CLUSTER, |it| {
        for server in it.iter_mut() {
            server.config.set("shared-config", "no");
            server.config.set("member-password", "m");
        }
        set_peer(it, "on #1 -@all +psync +replconf");
    });
    check(&picture, &["lacks +acl|setuser"]);
}

#[test]
fn a_hidden_member_password_counts_as_a_way_back() {
    let has_password = |member_password| {
        let picture = changed(SENTINEL, |it| share(&mut it[..2], member_password));
        picture.servers[0].has_primary_password()
    };
    assert_eq!([None, Some("m"), Some("")].map(has_password), [true, true, false]);
}

#[test]
fn a_proxy_reports_its_own_refusals() {
    let with = |user: &str, refused: &str| {
        let mut picture = secured(CLUSTER, |it| set_peer(it, "on #1 -@all +psync +replconf"));
        let mut proxy = Server::new(client::Address::tcp("p", 1), String::new());
        proxy.info = discovery::Fields::of_lines(&format!(
            "proxy_version:1\nproxy_upstream0:host=a,port=7000\nproxy_login_user:{user}\nproxy_login_refused:{refused}"
        ));
        proxy.logins.extend(Login::of_proxy(&proxy.info));
        picture.servers.push(proxy);
        picture
    };
    check(&with("default", ""), &[]);
    check(&with("default", "a:7000"), &["of p:1 at a:7000, for the topology: upstream-password is not"]);
    check(&with("", ""), &["upstream-password is not set"]);
    check(&with("peer", ""), &["lacks +cluster|nodes"]);
}
