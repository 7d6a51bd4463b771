//! Until when a server of a group may send `member-password` to a member that lacks the [challenge](challenge::login).
//!
//! A member whose `group.state` is from 0.9.0 may, until all members have the challenge at the same time. The file records that. A
//! new member never may, nor does a standby, which has no such file.

use config::{Config, Endpoint};
use platform::sockets::PeerReply;

use super::{Group, Inner};

impl Inner {
    /// Reads `group_login` in a server's `INFO group`. Release 0.9.0 lacks that field.
    pub(super) fn note_login(&mut self, address: &Endpoint, reply: &PeerReply) {
        let info = reply.as_ref().ok().and_then(|info| info.as_bytes()).unwrap_or_default();
        let login = authority::dataset::fields(info).find(|(name, _)| *name == b"group_login");
        self.upgraded.retain(|known| !known.is(address));
        self.upgraded.extend(login.map(|_| address.clone()));
    }
}

impl Group {
    /// Allows or ends the fallback for all logins of this process.
    pub fn update_fallback(&self, config: &Config) {
        let Some(list) = &config.group.list else { return };
        let inner = &mut *self.inner.lock();
        let has_ended = list.members.iter().all(|member| inner.upgraded.iter().any(|known| known.is(member)));
        config.challenges.set_upgrading(inner.member.stored.as_mut().is_some_and(|stored| {
            stored.requires_challenge = (stored.requires_challenge || has_ended) && !config.is_challenge_optional();
            !stored.requires_challenge
        }));
    }
}
