//! CONFIG: what is configured, at run time.
//!
//! CONFIG SET makes a whole new [`Config`], lets it take effect outside (sockets, log, limits of the
//! process: [`Process::config_changed`](platform::Process::config_changed)), and publishes it while nothing else runs. When
//! any of its directives fails, the former value simply stays: either all are set or none.

use config::directives::replication::Durability;
use config::directives::security::MEMBER_USER;
use config::{Config, Domain, Effect, Origin, Reason, Refusal, SetError, member_password};
use keyspace::UnixMillis;
use node::control::Control;
use node::persistence::{config_file, moves};
use node::run::admission::login;
use node::server::{LogLevel, Server};
use resp::error;
use session::Flag;

use super::{Call, ControlBinding, Done, free, global};
use crate::revocations::Revocations;
use crate::shared::{self, Edit, SharedConfig};
use crate::{reconfigure, restart};

pub(super) const TABLE: &[ControlBinding] = &[
    free("config|check", check),
    free("config|get", get),
    free("config|info", info),
    global("config|set", set),
    global("config|setlocal", set_local),
    global("config|unshare", unshare),
    global("syncconfig", shared::serve_offer),
    free("config|rewrite", rewrite),
    free("config|resetstat", resetstat),
    free("config|help", super::help::help),
];

fn check(call: &mut Call<'_, '_>) -> Done {
    let has_details = call.args.len() == 3 && call.args.at(2).eq_ignore_ascii_case(b"details");
    if call.args.len() > 2 && !has_details {
        return Err(error::common::SYNTAX);
    }
    restart::check(call, move |report, reply| {
        if !has_details {
            return report.require().map(|()| reply.ok());
        }
        let fields = [
            ("result", report.result),
            ("code", report.code),
            ("reason", report.reason),
            ("rubellite_version", report.version),
            ("rubellite_source_id", report.source),
            ("redis_build_id", report.build),
        ];
        reply.map(fields.len());
        for (name, value) in fields {
            reply.bulk(name.as_bytes());
            reply.bulk(value.as_bytes());
        }
        Ok(())
    })
}

fn get(call: &mut Call<'_, '_>) -> Done {
    let patterns: Vec<&[u8]> = call.args.from(2).iter().collect();
    let control = call.executor.control();
    let mut shown = values(call.executor.server, &control, &patterns);
    if login::check_admin(call.executor.server, &control, call.client).is_err() {
        shown.retain(|(name, value)| value.is_empty() || !config::change::is_sensitive(name));
    }
    call.client.out.map(shown.len());
    for (name, value) in shown {
        call.client.out.bulk(&name);
        call.client.out.bulk(&value);
    }
    Ok(())
}

fn info(call: &mut Call<'_, '_>) -> Done {
    let (found, out) = (config::query::matching(&Vec::from_iter(call.args.from(2).iter())), &mut call.client.out);
    out.array(found.len());
    for (name, directive) in found {
        let name = directive.names().find(|it| it.as_bytes().eq_ignore_ascii_case(name)).unwrap_or(directive.name);
        let (kind, details) = match directive.domain() {
            Domain::Bool => ("bool", None),
            Domain::Range(low, high) => ("numeric", Some(("range", vec![low.to_string(), high.to_string()]))),
            Domain::Text => ("string", None),
            Domain::Words(words) => ("enum", Some(("values", words.into_iter().map(str::to_owned).collect()))),
            Domain::Special => ("special", None),
        };
        let (has, alias) = (directive.flags, directive.names().find(|other| *other != name));
        let flags = [
            (has.immutable, "immutable"),
            (has.sensitive, "sensitive"),
            (directive.takes_words(), "multi-arg"),
            (has.hidden, "hidden"),
            (has.protected, "protected"),
            (has.denied_while_loading, "deny-loading"),
            (name != directive.name, "alias"),
            (has.volatile, "volatile"),
        ];
        let flags = Vec::from_iter(flags.into_iter().filter(|(is_set, _)| *is_set));
        out.map(3 + usize::from(alias.is_some()) + usize::from(details.is_some()));
        ["name", name, "type", kind, "flags"].iter().for_each(|word| out.bulk(word.as_bytes()));
        out.array(flags.len());
        flags.iter().for_each(|(_, flag)| out.bulk(flag.as_bytes()));
        alias.into_iter().flat_map(|alias| ["alias", alias]).for_each(|word| out.bulk(word.as_bytes()));
        if let Some((field, values)) = details {
            out.bulk(field.as_bytes());
            out.array(values.len());
            values.iter().for_each(|value| out.bulk(value.as_bytes()));
        }
    }
    Ok(())
}

/// The names and values that an administrator gets.
pub(super) fn values(server: &Server, control: &Control, patterns: &[&[u8]]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut shown = config::get(&control.config, patterns);
    if SharedConfig::has_value(server) && shared::has_revoked_password(&control.config, &control.users) {
        let is_password = |name: &[u8]| config::directives::find(name).is_some_and(|it| it.effect == Effect::Password);
        shown.iter_mut().filter(|(name, _)| is_password(name)).for_each(|(_, value)| *value = Default::default());
    }
    shown
}

pub(super) fn is_member_password(name: &[u8]) -> bool {
    config::directives::find(name).is_some_and(|directive| directive.effect == Effect::MemberPassword)
}

fn set_local(call: &mut Call<'_, '_>) -> Done {
    if shared::applies(call) { shared::set_local(call) } else { Err(error::config::shared::OFF) }
}

fn unshare(call: &mut Call<'_, '_>) -> Done {
    if shared::applies(call) { shared::change(call, Edit::Unshare) } else { Err(error::config::shared::OFF) }
}

fn set(call: &mut Call<'_, '_>) -> Done {
    if call.args.len() % 2 == 1 {
        return Err(error::common::SYNTAX);
    }
    let control = call.executor.control();
    let pairs: Vec<(&[u8], &[u8])> =
        (2..call.args.len()).step_by(2).map(|at| (call.args.at(at), call.args.at(at + 1))).collect();
    let is_guarded =
        |name| config::directives::find(name).is_some_and(|it| it.effect == Effect::Password || it.flags.announces);
    if !call.is_resumed() && pairs.iter().any(|(name, _)| is_guarded(name)) {
        login::protect_member(call.executor.server, &control, call.client)?;
    }
    if shared::applies(call) && shared::concerns(pairs.iter().map(|(name, _)| *name))? {
        return shared::change(call, Edit::Set);
    }
    if call.client.info.is(Flag::GroupPort)
        && let Some(local) =
            pairs.iter().filter_map(|(name, _)| config::directives::find(name)).find(|it| !shared::is_shared(it))
    {
        return Err(error::group::one_member_only(local.name));
    }
    let origin = Origin {
        local: call.client.info.is_local(),
        loading: control.loading || control.async_loading || control.is_damaged,
    };
    let mut update = config::set(&control.config, &pairs, origin).map_err(|e| match e {
        SetError::Loading => error::common::loading(node::control::PRODUCT),
        SetError::Refused(refusal) => refusal.error(),
    })?;
    let server = call.executor.server;
    // Also for an unchanged password, or the reply would confirm a guess. An absent one may be restated.
    let has_password = [&*control.config, &update.config].iter().any(|it| it.security.member_password.is_some());
    if has_password && pairs.iter().any(|(name, _)| is_member_password(name)) {
        login::check_admin(server, &control, call.client)?;
        if update.config.security.member_password.is_some() && control.users.knows(MEMBER_USER) {
            return Err(error::config::shared::RESERVED_USER);
        }
        let [present, next] = [&*control.config, &update.config].map(|it| it.security.member_password.as_deref());
        if !member_password::may_follow(present.unwrap_or_default(), next.unwrap_or_default()) {
            return Err(error::config::set_failed(b"member-password", member_password::PASSPHRASE));
        }
    }
    let enters_group = update.touches("group") && update.config.group.list.is_some();
    if enters_group {
        shared::check_entry(server, &control, &update.config)?;
    } else if update.touches("member-password") && update.config.membership.is_some() {
        let checked = group::driver::check_member(&update.config, &control.users, &server.registry);
        checked.map_err(|why| error::group::refused(&why))?;
    } else if update.touches("member-password") {
        let checked = crate::named_cluster::check_login(&update.config, &control.users);
        checked.map_err(|why| error::config::set_failed(b"member-password", why))?;
    }
    let switches_off = update.config.replication.durability == Durability::Async
        && pairs.iter().any(|(name, _)| name.eq_ignore_ascii_case(b"durability"));
    let wait_ms = if switches_off {
        crate::durability::takeover::check_switch_off(server, call.executor.in_exec())?
    } else {
        None
    };
    let checked = call.file_input().map(drop).map_err(|why| Reason::new(String::from_utf8_lossy_owned(why)));
    let _blocking = update.touches("dir").then(|| moves::leave_directory(server));
    let mut changed = server.host.config_changed(&control.config, &mut update.config, &update.changed);
    if changed.is_ok()
        && let Err((name, reason)) = moves::follow(server, &control.config, &update.config, checked)
    {
        // It was in effect a moment ago.
        let _ = server.host.config_changed(&update.config, &mut Config::clone(&control.config), &update.changed);
        let directive = update.changed.iter().find(|directive| directive.name == name);
        changed = Err((directive.expect("it was changed"), reason));
    }
    if let Err((directive, reason)) = changed {
        server.host.log(LogLevel::Warning, &log_text::config::set_failed(directive.name));
        return Err(Refusal::to_apply(directive, reason).error());
    }
    let in_vain: Vec<&str> =
        update.changed.iter().filter(|directive| matches!(directive.effect, Effect::None(_))).map(|d| d.name).collect();
    if !in_vain.is_empty() {
        server.host.log(LogLevel::Notice, &log_text::config::in_vain(&in_vain));
    }
    let mut pending = config::pending_restart(&server.startup_config, &update.config);
    pending.retain(|name| update.touches(name));
    if !pending.is_empty() {
        server.host.log(LogLevel::Warning, &log_text::config::needs_restart(&pending));
    }
    if switches_off {
        server.durability.with(|state, _| state.member.expect_switch_off());
    }
    reconfigure::publish(call.executor, update);
    if enters_group {
        crate::group::enter(call.executor, true);
        call.executor.await_files(server.files.thread.request());
    }
    match wait_ms {
        Some(ms) => {
            let deadline = Some(UnixMillis(server.engine.now().0 + ms));
            call.client.suspend(node::replication::wait::until(deadline, crate::durability::takeover::poll_switch_off));
        }
        None if enters_group => call.reply_after(crate::group::save_entry),
        None => call.client.out.ok(),
    }
    Ok(())
}

fn rewrite(call: &mut Call<'_, '_>) -> Done {
    rewrite_file(call, false)
}

/// Writes the configuration into its file; what has its default only where the file names it already, or `every` directive.
pub(super) fn rewrite_file(call: &mut Call<'_, '_>, every: bool) -> Done {
    let (server, control) = (call.executor.server, Control::clone(&call.executor.control()));
    if server.host.process().config_file.is_none() {
        return Err(error::config::NO_FILE);
    }
    server.durability.with(|state, _| state.rewrites_config = state.member.is_taking_over());
    call.reply_after(move |server| {
        config_file::rewrite(server, &control, every)?;
        shared::stock::note_rewritten(server, &control.lasting_config());
        SharedConfig::note_written(server);
        let _ = Revocations::update(server);
        crate::group::config_rewritten(server, &control.config);
        Ok(())
    });
    Ok(())
}

fn resetstat(call: &mut Call<'_, '_>) -> Done {
    call.executor.server.reset_stats();
    call.client.out.ok();
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::testing::{CONFIG_FILE, Node};

    #[test]
    fn what_is_set_is_shown() {
        let mut node = Node::start("");
        let a = node.connect();
        assert_eq!(node.say(a, "CONFIG GET hz"), "*2\r\n$2\r\nhz\r\n$2\r\n10\r\n");
        assert_eq!(node.say(a, "CONFIG SET hz 20 maxmemory 100mb"), "+OK\r\n");
        assert_eq!(node.say(a, "CONFIG GET maxmemory"), "*2\r\n$9\r\nmaxmemory\r\n$9\r\n104857600\r\n");
        assert_eq!(node.say(a, "CONFIG SET hz"), "-ERR wrong number of arguments for 'config|set' command\r\n");
        assert_eq!(node.say(a, "CONFIG SET hz 10 maxmemory"), "-ERR syntax error\r\n");
        assert!(node.say(a, "CONFIG SET nope 1").starts_with("-ERR Unknown option or number of arguments"));
        assert_eq!(node.say(a, "CONFIG GET hz"), "*2\r\n$2\r\nhz\r\n$2\r\n20\r\n");
    }

    #[test]
    fn only_an_administrator_reads_secrets() {
        let names = ["requirepass", "masterauth", "primaryauth", "site-auth", "tls-key-file-pass", "member-password"];
        let mut node = Node::start(&names.map(|name| format!("{name} secret\n")).concat());
        let (admin, watcher) = (node.connect(), node.connect());
        node.say(admin, "AUTH secret\r\nACL SETUSER watcher on nopass +@all -acl|setuser");
        assert_eq!(node.say(watcher, "AUTH watcher x"), "+OK\r\n");
        for pattern in names.into_iter().chain(["*", "MASTERAUTH"]) {
            let shows = [admin, watcher].map(|it| node.say(it, &format!("CONFIG GET {pattern}")).contains("secret"));
            assert_eq!(shows, [true, false], "{pattern}");
        }
        assert_eq!(node.say(watcher, "CONFIG GET site-user"), "*2\r\n$9\r\nsite-user\r\n$0\r\n\r\n");
        let fingerprints = node.say(watcher, "ACL LOGINS SECRETS");
        assert!(fingerprints.contains("site-auth\r\n$4\r\n2bb8") && !fingerprints.contains("member"), "{fingerprints}");
    }

    #[test]
    fn a_change_that_needs_a_restart_is_logged_and_listed() {
        let mut node = Node::start("threads 1");
        let a = node.connect();
        for (change, pending, lines) in [
            ("hz 20", "", 0),
            ("threads 4", "threads", 1),
            ("io-threads 2", "threads,io-threads", 2),
            ("threads 1", "io-threads", 2),
        ] {
            assert_eq!(node.say(a, &format!("CONFIG SET {change}")), "+OK\r\n");
            assert!(
                node.say(a, "INFO server").contains(&format!("\r\nconfig_pending_restart:{pending}\r\n")),
                "{change}"
            );
            assert_eq!(node.notes.log.lock().iter().filter(|line| line.contains("after a restart")).count(), lines);
        }
    }

    #[test]
    fn what_cannot_take_effect_is_not_set() {
        let mut node = Node::start("");
        let a = node.connect();
        *node.notes.refuse.lock() = Some("port");
        assert_eq!(
            node.say(a, "CONFIG SET hz 20 port 1"),
            "-ERR CONFIG SET failed (possibly related to argument 'port') - Unable to listen on this port. Check server \
             logs.\r\n"
        );
        assert_eq!(node.say(a, "CONFIG GET hz"), "*2\r\n$2\r\nhz\r\n$2\r\n10\r\n");
    }

    #[test]
    fn a_password_shuts_out_who_comes_later() {
        let mut node = Node::start("");
        let a = node.connect();
        assert_eq!(node.say(a, "CONFIG SET requirepass sesame"), "+OK\r\n");
        assert_eq!(node.say(a, "PING"), "+PONG\r\n", "who was in stays in");
        let b = node.connect();
        assert_eq!(node.say(b, "PING"), "-NOAUTH Authentication required.\r\n");
        assert_eq!(node.say(b, "AUTH sesame"), "+OK\r\n");
        assert_eq!(node.say(b, "PING"), "+PONG\r\n");
    }

    #[test]
    fn the_file_is_written_again() {
        let mut node = Node::start("");
        let a = node.connect();
        assert_eq!(node.say(a, "CONFIG REWRITE"), "-ERR The server is running without a config file\r\n");
        node.disk.put(CONFIG_FILE, b"hz 10\n");
        node.say(a, "CONFIG SET hz 30");
        assert_eq!(node.say(a, "CONFIG REWRITE"), "+OK\r\n");
        assert!(node.disk.get(CONFIG_FILE).unwrap().starts_with(b"hz 30\n"));
    }

    #[test]
    fn an_idle_client_is_closed_when_a_timeout_is_set() {
        let mut node = Node::start("");
        let (a, b) = (node.connect(), node.connect());
        node.say(b, "SUBSCRIBE news");
        let c = node.connect();
        node.pass(10_000);
        node.say(c, "CONFIG SET timeout 5");
        node.pass(100);
        assert!(node.is_closing(a));
        assert!(!node.is_closing(b), "a subscriber may be silent");
        assert!(!node.is_closing(c));
    }

    #[test]
    fn statistics_begin_anew() {
        let mut node = Node::start("");
        let a = node.connect();
        node.say(a, "GET");
        assert_eq!(node.server.stats.totals().errors, 1);
        node.say(a, "CONFIG RESETSTAT");
        assert_eq!(node.server.stats.totals().errors, 0);
        assert!(node.server.stats.error_codes().is_empty());
    }
}
