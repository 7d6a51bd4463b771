//! As whom a process logs in at its peers. Passwords are kept as masked fingerprints.

use ::acl::PasswordHash;
use client::Value;
use discovery::Fields;

use crate::acl::mask_fingerprint;

/// Who logs in where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// A server at its primary.
    Primary,
    /// A Sentinel at the servers of a group.
    Servers,
    /// A Sentinel at the other Sentinels of a group.
    Sentinels,
    /// A proxy at its servers and Sentinels.
    Upstream,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    pub link: Link,
    /// The name under which a Sentinel monitors the primary; empty for all of them, and for other processes.
    pub group: String,
    /// Empty if `AUTH` names none.
    pub user: String,
    /// Each is tried. Empty if no `AUTH` is sent, and `None` if they are unknown.
    pub passwords: Option<Vec<String>>,
    /// The commands that it sends under other names, in lower case. `None` if they are unknown.
    pub renamed: Option<Vec<String>>,
}

impl Login {
    /// A login of which only the user is known.
    pub fn new(link: Link, user: &str) -> Login {
        let renamed = (link != Link::Servers).then(Vec::new);
        Login { link, group: String::new(), user: user.to_owned(), passwords: None, renamed }
    }

    /// From the settings of a process that does not have `ACL LOGINS`.
    pub(crate) fn with_password(link: Link, user: &str, password: &str) -> Login {
        let fingerprint = mask_fingerprint(&PasswordHash::of(password.as_bytes()).fingerprint());
        let passwords = Vec::from_iter((!password.is_empty()).then_some(fingerprint));
        Login { passwords: Some(passwords), ..Login::new(link, user) }
    }

    /// An entry of `ACL LOGINS`.
    pub(crate) fn parse(entry: &Value) -> Option<Login> {
        let fields = Fields::of_reply(entry);
        let link = match fields.text("link") {
            "primary" => Link::Primary,
            "servers" => Link::Servers,
            "sentinels" => Link::Sentinels,
            _ => return None,
        };
        let list = |name: &str| Some(entry.field(name)?.as_array()?.iter().filter_map(Value::as_str));
        Some(Login {
            group: fields.text("group").to_owned(),
            passwords: list("fingerprints").map(|all| all.map(|it| mask_fingerprint(it.as_bytes())).collect()),
            renamed: Some(list("renamed")?.map(str::to_lowercase).collect()),
            ..Login::new(link, fields.text("user"))
        })
    }

    /// A proxy's, from its `INFO`. It tries its password itself.
    pub(crate) fn of_proxy(info: &Fields) -> Option<Login> {
        let user = info.get("proxy_login_user")?;
        Some(Login { passwords: user.is_empty().then(Vec::new), ..Login::new(Link::Upstream, user) })
    }

    /// The ACL user that it becomes.
    pub fn user_name(&self) -> &str {
        if self.user.is_empty() || self.has_no_password() { "default" } else { &self.user }
    }

    pub fn has_no_password(&self) -> bool {
        self.passwords.as_ref().is_some_and(Vec::is_empty)
    }
}
