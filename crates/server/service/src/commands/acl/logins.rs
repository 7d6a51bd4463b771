//! ACL LOGINS: as whom this process would log in at its peers now.
//!
//! An open link keeps working after its password has been revoked. `rubellite doctor` compares this reply with the
//! users of each peer, so it finds such a link without a connection or a failed `AUTH`.

use ::acl::PasswordHash;
use config::directives::security::MEMBER_USER;
use node::run::admission::login::check_admin;
use resp::reply::Reply;
use sentinel::driver::SentinelHost;

use crate::commands::config::{is_member_password, values};
use crate::commands::{Call, Done};

pub(super) fn logins(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let is_admin = check_admin(call.executor.server, &control, call.client).is_ok();
    match call.args.get(2) {
        None => {}
        Some(word) if call.args.len() == 3 && word.eq_ignore_ascii_case(b"secrets") => {
            secrets(call, is_admin);
            return Ok(());
        }
        Some(_) => return Err(resp::error::common::SYNTAX),
    }
    let may_show = |user: Option<&[u8]>| is_admin || user != Some(MEMBER_USER);
    let out = &mut call.client.out;
    if let Some(sentinel) = call.executor.server.features.get::<SentinelHost>() {
        let logins = sentinel.logins();
        out.array(logins.len());
        for login in logins {
            let link = if login.is_for_sentinels { "sentinels" } else { "servers" };
            let user = login.user.as_deref();
            entry(out, link, &login.group, user, may_show(user).then_some(&login.passwords[..]), &login.renamed);
        }
    } else {
        let mut logins: Vec<_> = control.config.peer_logins().collect();
        // Without a password it connects as the default user.
        logins.resize(logins.len().max(1), Vec::new());
        out.array(logins.len());
        for mut words in logins {
            let password = words.pop();
            let user = words.first().map(Vec::as_slice);
            entry(out, "primary", b"", user, may_show(user).then_some(password.as_slice()), &[]);
        }
    }
    Ok(())
}

/// The fingerprints of the sensitive directives that are set, for a client from which `CONFIG GET` withholds them.
fn secrets(call: &mut Call<'_, '_>, is_admin: bool) {
    let names = config::directives::all().filter(|it| it.flags.sensitive).flat_map(|it| it.names());
    let mut all = values(call.executor.server, &call.executor.control(), &Vec::from_iter(names.map(str::as_bytes)));
    all.retain(|(name, value)| !value.is_empty() && (is_admin || !is_member_password(name)));
    call.client.out.map(all.len());
    for (name, value) in all {
        call.client.out.bulk(&name);
        call.client.out.bulk(&PasswordHash::of(&value).fingerprint());
    }
}

/// `passwords` is `None` if the client may not see their fingerprints.
fn entry(
    out: &mut Reply,
    link: &str,
    group: &[u8],
    user: Option<&[u8]>,
    passwords: Option<&[Vec<u8>]>,
    renamed: &[Vec<u8>],
) {
    out.map(5);
    for (name, value) in [("link", link.as_bytes()), ("group", group), ("user", user.unwrap_or_default())] {
        out.bulk(name.as_bytes());
        out.bulk(value);
    }
    // `member-password` has two words during a rotation.
    let is_separator = |byte: &u8| *byte == b' ' && user == Some(MEMBER_USER);
    out.bulk(b"fingerprints");
    if let Some(passwords) = passwords {
        let passwords: Vec<&[u8]> = passwords.iter().flat_map(|password| password.split(is_separator)).collect();
        out.array(passwords.len());
        passwords.iter().for_each(|password| out.bulk(&PasswordHash::of(password).fingerprint()));
    } else {
        out.null();
    }
    out.bulk(b"renamed");
    out.array(renamed.len());
    renamed.iter().for_each(|command| out.bulk(command));
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn only_an_administrator_sees_the_fingerprint_of_the_member_password() {
        let mut node = Node::start("member-password secret");
        let a = node.connect();
        assert!(node.say(a, "ACL LOGINS").contains("2bb8"));
        assert_eq!(node.say(a, "ACL SETUSER watcher on nopass +acl|logins\r\nAUTH watcher x"), "+OK\r\n+OK\r\n");
        assert!(node.say(a, "ACL LOGINS").contains("_member\r\n$12\r\nfingerprints\r\n$-1\r\n"));
    }

    #[test]
    fn the_login_of_a_replica_is_shown_without_its_password() {
        let mut node = Node::start("primaryuser copier\nprimaryauth secret");
        let a = node.connect();
        let reply = node.say(a, "ACL LOGINS");
        // The SHA-256 of the password begins with 2bb8.
        assert!(reply.contains("copier\r\n$12\r\nfingerprints\r\n*1\r\n$4\r\n2bb8\r\n"), "{reply}");
        node.say(a, "CONFIG SET primaryauth \"\"");
        assert!(node.say(a, "ACL LOGINS").contains("fingerprints\r\n*0\r\n"));
    }
}
