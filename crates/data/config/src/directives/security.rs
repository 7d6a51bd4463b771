//! Who may connect, and what may be changed from afar.

use super::{Config, LONG_MAX};
use crate::kind::{YES_NO, anything, choice, int, optional_text, passwords, text};
use crate::member_password;

choice! {
    /// Whether, and to whom, something dangerous is allowed.
    ProtectedAction {
        No = "no",
        Yes = "yes",
        /// To connections from this host.
        Local = "local",
    }
}

impl ProtectedAction {
    /// Whether a client may; `local` says that it connects from this host.
    pub fn allows(self, local: bool) -> bool {
        match self {
            ProtectedAction::No => false,
            ProtectedAction::Yes => true,
            ProtectedAction::Local => local,
        }
    }
}

choice! {
    /// Who may use which parts of `DEBUG`.
    DebugCommand {
        No = "no",
        Yes = "yes",
        /// All of it to connections from this host.
        Local = "local",
        /// SLEEP, SEGFAULT and what only reads, to connections from this host.
        Restricted = "restricted",
    }
}

choice! {
    /// Channels that a new user may use.
    PubsubDefault {
        AllChannels = "allchannels",
        ResetChannels = "resetchannels",
    }
}

section! {
    /// Access.
    Security in security;

    /// Password of the default user.
    requirepass: Option<Vec<u8>> = None => "requirepass", optional_text(anything), [sensitive],
        takes Password;
    /// Password of the user `_member`, as which replicas, cluster nodes and Sentinels log in. During a rotation, the
    /// previous password follows as a second word.
    member_password: Option<Vec<u8>> = None => "member-password", passwords(), [sensitive], takes MemberPassword;
    /// Whether ACL users and shared directives belong to the deployment, so that a change on one node applies to all.
    shared_config: bool = false => "shared-config", YES_NO, [immutable, restatable];
    /// File that defines ACL users. It cannot be combined with `user` directives.
    aclfile: Vec<u8> = Vec::new() => "aclfile", text(anything), [immutable, per_process];
    /// Maximum entries in `ACL LOG`.
    acllog_max_len: u64 = 128 => "acllog-max-len", int(0, LONG_MAX), [shared];
    /// Default Pub/Sub channel permissions of new users.
    acl_pubsub_default: PubsubDefault = PubsubDefault::ResetChannels => "acl-pubsub-default", choice(), [shared];
    /// Which clients may set protected directives, such as `dir` and `dbfilename`, at run time.
    enable_protected_configs: ProtectedAction = ProtectedAction::No => "enable-protected-configs",
        choice(), [immutable];
    /// Which clients may use `DEBUG`. `restricted` allows local clients `SLEEP`, `SEGFAULT` and the read-only subcommands.
    enable_debug_command: DebugCommand = DebugCommand::Restricted => "enable-debug-command", choice(), [immutable];
    /// Which clients may use `MODULE`.
    enable_module_command: ProtectedAction = ProtectedAction::No => "enable-module-command", choice(), [immutable],
        accepted "Modules cannot be loaded.";
}

/// The user that `member-password` defines.
pub const MEMBER_USER: &[u8] = b"_member";

impl Config {
    /// Whether a file or flag gives `member-password` two words that may be one passphrase.
    pub fn has_member_passphrase(&self) -> bool {
        let is_stated = self.sources.names(member_password::NAME) && !self.sources.named.has_saved_rotation;
        is_stated && self.security.member_password.as_deref().is_some_and(member_password::may_be_passphrase)
    }

    /// What the log is to say while `member-password` has two words.
    pub fn member_password_warning(&self) -> Option<&'static str> {
        self.security.member_password.as_ref().filter(|passwords| passwords.contains(&b' ')).map(|_| {
            "member-password has two words, and both are valid passwords of _member. Remove the second when all nodes \
             have the first"
        })
    }

    /// The arguments of `AUTH` with which this server may log in to another node, the preferred ones first: those of
    /// `member-password`, then those of `primaryuser` and `primaryauth`.
    pub fn peer_logins(&self) -> impl Iterator<Item = Vec<Vec<u8>>> {
        let (member, it) = (&self.security.member_password, &self.replication);
        let member = member.iter().map(|passwords| vec![MEMBER_USER.to_vec(), passwords.clone()]);
        member.chain(it.primaryauth.iter().map(|password| it.primaryuser.iter().chain([password]).cloned().collect()))
    }

    /// The same, and then an empty login if there is only that of `_member`: a peer without it may need no password.
    pub fn peer_logins_or_none(&self) -> Vec<Vec<Vec<u8>>> {
        let has_only_member = self.security.member_password.is_some() && self.replication.primaryauth.is_none();
        self.peer_logins().chain(has_only_member.then(Vec::new)).collect()
    }

    /// Whether the administrator admits servers that lack the challenge, by spelling out their login in `primaryuser` and
    /// `primaryauth`. Only a user who knows `member-password` can do that. Without one there is no secret to protect, and any
    /// `primaryuser` counts: the operator sets its own, and names a cluster one pod at a time.
    pub fn is_challenge_optional(&self) -> bool {
        let password = self.security.member_password.as_deref().and_then(|both| challenge::passwords(both).next());
        let (user, auth) = (self.replication.primaryuser.as_deref(), self.replication.primaryauth.as_deref());
        if password.is_some() { user == Some(MEMBER_USER) && auth == password } else { user.is_some() }
    }

    /// For the logins of [`Config::peer_logins`].
    pub fn login_context(&self) -> challenge::Context {
        self.challenges.with_fallback(self.is_challenge_optional())
    }
}
