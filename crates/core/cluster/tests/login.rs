//! The challenge on a named cluster's bus. A node without a [`Login`] stands for one of 0.9.0.

use cluster::{Action, Config, Event, LinkId, Login, Outbox};

use crate::net::{Net, TIMEOUT};

fn login(name: &str, passwords: &str) -> Option<Login> {
    let passwords = (!passwords.is_empty()).then(|| passwords.into());
    Some(Login { name: name.into(), passwords, ..Login::default() })
}

fn formed(login: Option<Login>) -> Net {
    Net::form_with(3, 3, 1, Config { node_timeout_ms: TIMEOUT as u64, login, ..Config::default() })
}

fn add(net: &mut Net, login: Option<Login>) -> usize {
    net.config.login = login;
    net.add()
}

fn configure(net: &mut Net, at: usize, login: Option<Login>) {
    net.ask(at, |cluster, now, out| cluster.configure(now, Config { login, ..cluster.config().clone() }, out));
}

fn restart(net: &mut Net, at: usize, login: Option<Login>) {
    net.kill(at);
    let (now, cluster) = (net.clocks(), &mut net.nodes[at].cluster);
    cluster.configure(now, Config { login, ..cluster.config().clone() }, &mut Outbox::new());
    net.restart(at, None);
}

/// Whether the first three nodes receive each other's messages, once failures have had time to show.
fn is_whole(net: &mut Net) -> bool {
    net.run(3 * TIMEOUT);
    net.nodes.iter_mut().for_each(|node| node.messages.clear());
    (0..3).for_each(|at| net.ask(at, |cluster, now, out| cluster.publish(now, b"orders", b"card", false, out)));
    net.run(100);
    net.nodes[..3].iter().all(|node| node.messages.len() == 2 && !node.text().contains("fail"))
}

/// Whether a new node gets in, or learns of the cluster, when it meets the last of the three nodes or is met by it.
fn admits(net: &mut Net, login: Option<Login>) -> bool {
    let new = add(net, login);
    net.meet(new, 2);
    net.meet(2, new);
    net.run(3 * TIMEOUT);
    net.nodes[2].text().contains(net.id(new).as_str()) || net.nodes[new].text().lines().count() > 1
}

fn levels(net: &Net) -> Vec<Option<&'static str>> {
    net.nodes[..3].iter().map(|node| node.cluster.required_login()).collect()
}

#[test]
fn only_the_same_name_and_password_are_admitted() {
    for own in ["secret", ""] {
        let mut net = formed(login("shop", own));
        let other = if own.is_empty() { "secret" } else { "" };
        for stranger in [None, login("staging", own), login("shop", "other"), login("shop", other)] {
            assert!(!admits(&mut net, stranger.clone()), "{stranger:?}");
        }
        assert!(net.nodes[2].has_logged("it has another cluster name or member-password"));
        assert!(admits(&mut net, login("shop", own)) && is_whole(&mut net));
    }
}

#[test]
fn a_node_refuses_its_own_challenge_when_that_is_echoed() {
    let mut net = formed(login("shop", "secret"));
    let (now, peer, mut out) = (net.clocks(), "10.9.9.9".parse().unwrap(), Outbox::new());
    let later = cluster::Now { monotonic: now.monotonic + 100, ..now };
    let node = &mut net.nodes[0].cluster;
    node.meet(now, b"10.9.9.9", 6379, 16379, &mut out).unwrap();
    node.handle(later, Event::Timer, &mut out);
    let dialled = out.drain().find_map(|action| match action {
        Action::Connect { link, host, .. } if host == "10.9.9.9" => Some(link),
        _ => None,
    });
    let link: LinkId = dialled.unwrap();
    node.handle(later, Event::LinkUp { link, peer, local: None }, &mut out);
    for step in ["nonce", "proof"] {
        let sent = Vec::from_iter(out.drain().filter(|action| matches!(action, Action::Send { .. })));
        let [Action::Send { bytes, .. }] = &sent[..] else { panic!("{step}: {sent:?}") };
        node.handle(later, Event::Received { link, bytes }, &mut out);
    }
    let actions = Vec::from_iter(out.drain().filter(|action| !matches!(action, Action::Log { .. })));
    assert_eq!(actions, [Action::Close { link }]);
}

#[test]
fn links_reconnect_at_every_step_of_setting_and_rotating_the_password() {
    let mut net = formed(login("shop", ""));
    for passwords in ["old", "new old", "new"] {
        for at in 0..3 {
            configure(&mut net, at, login("shop", passwords));
            assert!(is_whole(&mut net), "{passwords} on {at}");
            if at < 2 {
                restart(&mut net, at, login("shop", passwords));
                assert!(is_whole(&mut net), "{passwords} on {at}, after a restart");
            }
        }
        assert_eq!(levels(&net), [Some("password"); 3]);
    }
    assert!(!admits(&mut net, login("shop", "")) && !admits(&mut net, login("shop", "old")));
}

#[test]
fn an_upgrade_can_be_undone_until_its_last_node_and_then_only_by_the_administrator() {
    let (mut net, new) = (formed(None), || login("shop", "secret"));
    for (at, login) in [(2, new()), (1, new()), (1, None), (0, new())] {
        restart(&mut net, at, login);
        assert!(is_whole(&mut net));
    }
    assert_eq!(levels(&net), [Some("optional"), None, Some("optional")]);
    for stranger in [None, login("staging", "secret"), login("shop", "")] {
        assert!(!admits(&mut net, stranger.clone()), "{stranger:?}");
    }
    restart(&mut net, 1, new());
    assert!(is_whole(&mut net));
    assert_eq!(levels(&net), [Some("password"); 3]);

    for (at, login) in [(1, None), (0, new()), (2, new())] {
        restart(&mut net, at, login);
    }
    assert!(!is_whole(&mut net) && net.nodes[1].messages.is_empty());
    assert_eq!(levels(&net), [Some("password"), None, Some("password")]);

    [0, 2].into_iter().for_each(|at| configure(&mut net, at, new().map(|it| Login { is_optional: true, ..it })));
    net.run(5 * TIMEOUT);
    assert!(is_whole(&mut net));
}

#[test]
fn protected_mode_keeps_a_bus_without_a_password_on_its_host() {
    for (own, is_open) in [(None, false), (login("shop", ""), false), (login("shop", "secret"), true)] {
        let mut net = formed(own.clone());
        net.nodes[2].cluster.set_protected(true);
        assert_eq!(admits(&mut net, own), is_open);
        assert_eq!(net.nodes[2].has_logged("protected mode admits no other host"), !is_open);
        for (number, peer) in [(1000, "127.0.0.2".parse().unwrap()), (1001, net.nodes[2].ip)] {
            let (now, local, mut out) = (net.clocks(), net.nodes[2].ip, Outbox::new());
            net.nodes[2].cluster.handle(now, Event::Accepted { link: LinkId::inbound(number), peer, local }, &mut out);
            assert!(!out.drain().any(|action| matches!(action, Action::Close { .. })), "{peer}");
        }
    }
}

#[test]
fn a_caller_that_proves_nothing_is_disconnected() {
    let mut net = formed(login("shop", "secret"));
    let (now, node, link) = (net.clocks(), &mut net.nodes[2], LinkId::inbound(1000));
    let mut out = Outbox::new();
    node.cluster.handle(now, Event::Accepted { link, peer: node.ip, local: node.ip }, &mut out);
    let closes = (1..3 * TIMEOUT / 100).any(|tick| {
        node.cluster.handle(cluster::Now { monotonic: now.monotonic + tick * 100, ..now }, Event::Timer, &mut out);
        out.drain().any(|action| action == Action::Close { link })
    });
    assert!(closes);
}
