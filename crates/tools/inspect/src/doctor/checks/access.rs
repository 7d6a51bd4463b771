//! Who may come in.

use super::Gravity::{Advice, Danger, Warning};
use super::{Case, Check, Look};
use crate::doctor::survival::logins::MEMBER;
use crate::login::Login;
use crate::picture::{Picture, Server};
use crate::text::{listed, shown, span};

/// A certificate alarms in the last tenth of its lifetime, but not earlier than this before its end.
const SOON: i64 = 30 * 86_400;

pub const CHECKS: &[Check] = &[
    Check {
        name: "open-to-all",
        gravity: Danger,
        title: "The server is exposed without authentication",
        why: "It listens on a non-loopback address and requires no password. Anyone who can connect can read and \
              delete all data.",
        look: Look::Data(|server| {
            let is_open = has_open_default(server)? && server.config.is("protected-mode", "no");
            let bind = server.config.get("bind")?;
            (is_open && !is_local(bind)).then(|| {
                let addresses = if bind.is_empty() { "all addresses".to_owned() } else { shown(bind) };
                Case::new(format!("it listens on {addresses}"))
                    .tell(server, "CONFIG SET requirepass <password>")
                    .tell(server, "CONFIG SET protected-mode yes")
            })
        }),
    },
    Check {
        name: "certificate-expires",
        gravity: Danger,
        title: "A TLS certificate has expired or expires soon",
        why: "Clients that verify certificates cannot connect after it expires.",
        look: Look::Data(|server| {
            let names = [("server", "tls_server_cert"), ("client", "tls_client_cert"), ("CA", "tls_ca_cert")];
            names.into_iter().find_map(|(whose, field)| {
                let has = server.info.get(&format!("{field}_serial"))? != "none";
                let left = server.info.int(&format!("{field}_expires_in_seconds"))?;
                let lifetime = server.info.int(&format!("{field}_lifetime_seconds"));
                (has && left <= lifetime.map_or(SOON, |lifetime| (lifetime / 10).clamp(0, SOON))).then(|| {
                    let when = if left <= 0 { "has expired".to_owned() } else { format!("expires in {}", span(left)) };
                    Case::new(format!("the {whose} certificate {when}"))
                        .say("Replace the certificate file, then reload it:")
                        .tell(server, &format!("CONFIG SET tls-cert-file {}", file(server)))
                })
            })
        }),
    },
    Check {
        name: "certificate-refused",
        gravity: Warning,
        title: "A server has refused new TLS files",
        why: "It still uses the previous ones, which will expire. A restart would meet the refused files.",
        look: Look::Data(|server| {
            let case = Case::new(shown(server.info.text("tls_last_reload_error")));
            server.info.is("tls_last_reload_status", "err").then(|| {
                case.say("Correct the files, then reload them:")
                    .tell(server, &format!("CONFIG SET tls-cert-file {}", file(server)))
            })
        }),
    },
    Check {
        name: "wrong-passwords",
        gravity: Warning,
        title: "Many authentication attempts failed",
        why: "This may be a brute-force attack, or an application with an outdated password.",
        look: Look::Data(|server| {
            let times = server.info.int("acl_access_denied_auth").filter(|times| *times >= 100)?;
            Some(Case::new(format!("{times} times since startup")).tell(server, "ACL LOG"))
        }),
    },
    Check {
        name: "two-member-passwords",
        gravity: Advice,
        title: "Two member passwords are valid",
        why: "Each word of member-password is a password of _member, who has all rights. Only a rotation needs two.",
        look: Look::All(two_member_passwords),
    },
    Check {
        name: "debug-allowed",
        gravity: Advice,
        title: "DEBUG is enabled for all connections",
        why: "DEBUG can block or crash the server.",
        look: Look::Data(|server| {
            server.config.is("enable-debug-command", "yes").then(|| {
                Case::new("enable-debug-command is yes").say("Remove it from the configuration file and restart.")
            })
        }),
    },
];

/// A node accepts the passwords that it offers as `_member`. A Sentinel's second one is only a former `auth-pass`.
fn two_member_passwords(picture: &Picture) -> Option<Case> {
    let has_two = |login: &Login| login.user == MEMBER && login.passwords.as_ref().is_some_and(|all| all.len() > 1);
    let servers = picture.data().filter(|server| server.logins.iter().any(has_two));
    let names = Vec::from_iter(servers.map(|server| server.address.to_string()));
    (!names.is_empty()).then(|| {
        Case::new(format!("member-password has two words on {}", listed(&names)))
            .say("When all nodes have the first, remove the second from their files and with CONFIG SET.")
    })
}

/// Whether it listens for clients on other hosts, and protected mode refuses them.
pub fn is_protected(server: &Server) -> bool {
    let is_exposed = server.config.get("bind").is_some_and(|bind| !is_local(bind));
    is_exposed && server.config.is("protected-mode", "yes") && has_open_default(server) == Some(true)
}

/// Whether the default user needs no password. `None` when that cannot be seen.
pub fn has_open_default(server: &Server) -> Option<bool> {
    match server.acl_users().find(|user| user.name == "default") {
        Some(user) => Some(user.is_on && user.is_nopass),
        None => server.config.get("requirepass").map(str::is_empty),
    }
}

fn is_local(bind: &str) -> bool {
    let mut addresses = bind.split_whitespace().map(|address| address.trim_start_matches('-')).peekable();
    addresses.peek().is_some()
        && addresses.all(|address| address.starts_with("127.") || matches!(address, "::1" | "localhost"))
}

fn file(server: &Server) -> String {
    crate::text::shell_word(server.config.get("tls-cert-file").unwrap_or("<file>"))
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("open-to-all", "bind=* -::*; protected-mode=no; user default on nopass ~* +@all"),
    ("open-to-all", "bind=; protected-mode=no; user default on nopass ~* +@all"),
    ("certificate-expires", "tls_server_cert_serial:1f; tls_server_cert_expires_in_seconds:90000"),
    ("certificate-expires", "tls_ca_cert_serial:1f; tls_ca_cert_expires_in_seconds:0"),
    ("certificate-refused", "tls_last_reload_status:err"),
    ("wrong-passwords", "acl_access_denied_auth:5000"),
    ("two-member-passwords", "login _member #1 #2"),
    ("debug-allowed", "enable-debug-command=yes"),
];
