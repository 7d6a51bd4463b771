//! ACL LOG: what was denied of late, newest first.

use acl::{AclLog, Entry};
use config::redact::REDACTED;
use node::run::admission::login::check_admin;
use resp::{Reply, error};
use structures::number;

use crate::commands::{Call, Done};

/// How many entries are shown when nothing is said.
const SHOWN: usize = 10;

pub(super) fn log(call: &mut Call<'_, '_>) -> Done {
    let mut shown = SHOWN;
    match call.args.get(2) {
        None => {}
        Some(_) if call.args.len() > 3 => return Err(error::common::subcommand_syntax(b"ACL", call.args.at(1))),
        Some(word) if word.eq_ignore_ascii_case(b"reset") => {
            call.executor.server.clients.with_acl_log(|log| log.clear());
            call.client.out.ok();
            return Ok(());
        }
        Some(count) => {
            let count = number::parse_i64(count).ok_or(error::common::NOT_INTEGER)?;
            shown = usize::try_from(count).unwrap_or(0);
        }
    }
    let now = call.executor.server.engine.now().0;
    let control = call.executor.control();
    let (users, is_admin) = (&control.users, check_admin(call.executor.server, &control, call.client).is_ok());
    // The name of a failed login may be a password that was typed in its place.
    let is_secret = |entry: &Entry| {
        entry.reason == "auth"
            && users.id_of_login(&entry.user).is_none()
            && (!is_admin || users.has_password(&entry.user))
    };
    call.executor.server.clients.with_acl_log(|log| show(&mut call.client.out, log, shown, now, is_secret));
    Ok(())
}

fn show(out: &mut Reply, log: &AclLog, shown: usize, now: i64, is_secret: impl Fn(&Entry) -> bool) {
    out.array(log.entries().len().min(shown));
    for entry in log.entries().take(shown) {
        out.map(10);
        out.bulk(b"count");
        out.integer(entry.count as i64);
        out.bulk(b"reason");
        out.bulk(entry.reason.as_bytes());
        out.bulk(b"context");
        out.bulk(entry.place.name().as_bytes());
        out.bulk(b"object");
        out.bulk(&entry.object);
        out.bulk(b"username");
        out.bulk(if is_secret(entry) { REDACTED } else { &entry.user });
        out.bulk(b"age-seconds");
        out.double((now - entry.updated) as f64 / 1000.0);
        out.bulk(b"client-info");
        out.bulk(&entry.client);
        out.bulk(b"entry-id");
        out.integer(entry.id as i64);
        out.bulk(b"timestamp-created");
        out.integer(entry.created);
        out.bulk(b"timestamp-last-updated");
        out.integer(entry.updated);
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn a_password_in_the_place_of_a_name_is_hidden() {
        let mut node = Node::start("");
        let (admin, watcher) = (node.connect(), node.connect());
        node.say(admin, "ACL SETUSER app on >hunter2\r\nACL SETUSER watcher on nopass +acl|log");
        node.say(watcher, "AUTH hunter2 app\r\nAUTH stranger x\r\nAUTH app x\r\nAUTH watcher x");
        for (who, expected) in [(admin, [false, true, true]), (watcher, [false, false, true])] {
            let log = node.say(who, "ACL LOG");
            assert_eq!(["hunter2", "stranger", "\napp\r"].map(|name| log.contains(name)), expected, "{log}");
        }
    }
}
