//! Which members of a group may still run 0.9.0.
//!
//! That release lacks the [challenge](challenge::login). A member whose `group.state` is from 0.9.0 may send `member-password` itself,
//! until all members have the challenge at the same time. The file records that. A new member never may, nor does a standby, which has
//! no such file.

use config::{Config, Endpoint};
use platform::sockets::PeerReply;

use super::Group;

/// What each address has shown since this process started.
#[derive(Default)]
pub(super) struct Releases(Vec<Seen>);

struct Seen {
    address: Endpoint,
    is_upgraded: bool,
    /// That was its latest answer.
    is_current: bool,
}

impl Releases {
    /// Reads a server's `INFO group`. Release 0.9.0 lacks the field `group_login`.
    pub fn note(&mut self, address: &Endpoint, reply: &PeerReply) {
        let info = reply.as_ref().ok().and_then(|info| info.as_bytes()).unwrap_or_default();
        let has = |field: &[u8]| authority::dataset::fields(info).any(|(name, _)| name == field);
        if has(b"group_report") {
            self.0.retain(|seen| !seen.address.is(address));
            self.0.push(Seen { address: address.clone(), is_upgraded: has(b"group_login"), is_current: true });
        } else {
            self.0.iter_mut().filter(|seen| seen.address.is(address)).for_each(|seen| seen.is_current = false);
        }
    }

    fn of(&self, address: &Endpoint) -> Option<&Seen> {
        self.0.iter().find(|seen| seen.address.is(address))
    }

    /// A member that ran 0.9.0 when it last answered. While the group `is_upgrading`, so may one that has never answered.
    fn older<'m>(&self, members: &'m [Endpoint], is_upgrading: bool) -> Option<&'m Endpoint> {
        members.iter().find(|member| self.of(member).map_or(is_upgrading, |seen| !seen.is_upgraded))
    }
}

impl Group {
    /// Allows or ends the fallback for all logins of this process, and notes a member that may be older.
    pub fn update_fallback(&self, config: &Config) {
        let inner = &mut *self.inner.lock();
        inner.older = None;
        let Some(list) = &config.group.list else { return };
        let is_upgraded = |member| inner.releases.of(member).is_some_and(|seen| seen.is_upgraded && seen.is_current);
        let (has_ended, is_optional) = (list.members.iter().all(is_upgraded), config.is_challenge_optional());
        let falls_back = inner.member.stored.as_mut().is_some_and(|stored| {
            stored.requires_challenge = (stored.requires_challenge || has_ended) && !is_optional;
            !stored.requires_challenge
        });
        config.challenges.set_upgrading(falls_back);
        // A challenge that is optional for good does not show an upgrade.
        inner.older = inner.releases.older(&list.members, falls_back && !is_optional).cloned();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_is_down_counts_as_it_was_last_seen() {
        let (members, mut releases) = ([Endpoint::parse("a:1").unwrap()], Releases::default());
        let info = |text: &'static str| Ok(resp::Value::Bulk(text.as_bytes().into()));
        let down = || Err(std::io::ErrorKind::ConnectionRefused.into());
        for (reply, is_older) in [
            (down(), [false, true]),
            (info("group_report:\r\n"), [true, true]),
            (down(), [true, true]),
            (info("group_login:optional\r\ngroup_report:\r\n"), [false, false]),
            (down(), [false, false]),
        ] {
            releases.note(&members[0], &reply);
            assert_eq!([false, true].map(|is_upgrading| releases.older(&members, is_upgrading).is_some()), is_older);
        }
    }
}
