//! As whom the links of this Sentinel would log in now, for `ACL LOGINS`.

use crate::instance::{Group, InstanceId};
use crate::machine::Sentinel;

/// The login at the servers of one group, or at its other Sentinels.
pub struct Login {
    pub group: Vec<u8>,
    pub is_for_sentinels: bool,
    pub user: Option<Vec<u8>>,
    /// Each is tried.
    pub passwords: Vec<Vec<u8>>,
    /// The commands that are sent under another name.
    pub renamed: Vec<Vec<u8>>,
}

impl Sentinel {
    pub(crate) fn logins(&self) -> Vec<Login> {
        let groups = self.group_ids().into_iter().map(|id| self.group(id));
        let of_group = |group: &Group| {
            let peers = [group.primary].into_iter().chain(group.sentinels.values().next().copied());
            peers.map(|peer| self.login(group, peer)).collect::<Vec<_>>()
        };
        groups.flat_map(of_group).collect()
    }

    fn login(&self, group: &Group, peer: InstanceId) -> Login {
        let (credentials, is_for_sentinels) = (self.credentials(peer), self.instance(peer).is_sentinel());
        Login {
            group: group.name.clone(),
            is_for_sentinels,
            user: credentials.user,
            passwords: credentials.password.into_iter().chain(credentials.former).collect(),
            renamed: group.renamed.keys().filter(|_| !is_for_sentinels).cloned().collect(),
        }
    }
}
