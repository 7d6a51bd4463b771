//! ACL LOGINS: as whom this process would log in at its peers now.
//!
//! An open link keeps working after its password has been revoked. `rubellite doctor` compares this reply with the
//! users of each peer, so it finds such a link without a connection or a failed `AUTH`.

use ::acl::PasswordHash;
use config::directives::security::MEMBER_USER;
use resp::reply::Reply;
use sentinel::driver::SentinelHost;

use crate::commands::{Call, Done};

pub(super) fn logins(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let out = &mut call.client.out;
    if let Some(sentinel) = call.executor.server.features.get::<SentinelHost>() {
        let logins = sentinel.logins();
        out.array(logins.len());
        for login in logins {
            let link = if login.is_for_sentinels { "sentinels" } else { "servers" };
            entry(out, link, &login.group, login.user.as_deref(), &login.passwords, &login.renamed);
        }
    } else {
        let mut logins: Vec<_> = control.config.peer_logins().collect();
        // Without a password it connects as the default user.
        logins.resize(logins.len().max(1), Vec::new());
        out.array(logins.len());
        for mut words in logins {
            let password = words.pop();
            entry(out, "primary", b"", words.first().map(Vec::as_slice), password.as_slice(), &[]);
        }
    }
    Ok(())
}

fn entry(out: &mut Reply, link: &str, group: &[u8], user: Option<&[u8]>, passwords: &[Vec<u8>], renamed: &[Vec<u8>]) {
    out.map(5);
    for (name, value) in [("link", link.as_bytes()), ("group", group), ("user", user.unwrap_or_default())] {
        out.bulk(name.as_bytes());
        out.bulk(value);
    }
    // `member-password` has two words during a rotation.
    let is_separator = |byte: &u8| *byte == b' ' && user == Some(MEMBER_USER);
    let passwords: Vec<&[u8]> = passwords.iter().flat_map(|password| password.split(is_separator)).collect();
    out.bulk(b"fingerprints");
    out.array(passwords.len());
    passwords.iter().for_each(|password| out.bulk(&PasswordHash::of(password).fingerprint()));
    out.bulk(b"renamed");
    out.array(renamed.len());
    renamed.iter().for_each(|command| out.bulk(command));
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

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
