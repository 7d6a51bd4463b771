//! The directives of active-active replication.

use super::Config;
use crate::kind::{Peer, YES_NO, anything, check_site_name, int, memory, optional_text, peers};
use crate::reason::Reason;

/// The databases above this number hold a site's metadata.
const MAX_DATABASES: u32 = 0x4000;

section! {
    /// Active-active replication.
    Site in site;

    /// Makes this server a node of the active-active site with this name. Every node of a site has the same name.
    name: Option<Vec<u8>> = None => "site-name", optional_text(check_site_name), [immutable, restatable];
    /// Every other site, each as `name=host:port[,host:port...]`. List all servers of a Sentinel group, and some nodes of a
    /// cluster.
    peers: Vec<Peer> = Vec::new() => "site-peers", peers();
    /// The ACL user that logs in at the peers. Links use TLS if `tls-replication` is on.
    user: Option<Vec<u8>> = None => "site-user", optional_text(anything), [sensitive];
    /// The password of `site-user`, or of the peers' default user.
    auth: Option<Vec<u8>> = None => "site-auth", optional_text(anything), [sensitive];
    /// Seconds for which delivered changes and tombstones are kept, so that they can be sent again after a failover.
    settle_time: u32 = 10 => "site-settle-time", int(0, 86_400 * 365), [shared];
    /// Memory for the changes and tombstones that a peer has not received; at most a tenth of `maxmemory`. A peer that falls
    /// further behind catches up by a full exchange.
    backlog_size: u64 = 256 << 20 => "site-backlog-size", memory(1024, i64::MAX as u64), [shared];
    /// Whether a site that has started serves clients before it has caught up with its peers.
    serve_stale_data: bool = false => "site-serve-stale-data", YES_NO, [shared];
    /// Whether an edited JSON document is stored once.
    json_folding: bool = true => "site-json-folding", YES_NO, accepted "Edited documents are always stored once.";
}

impl Config {
    /// Checks the directives that must fit `site-name`. The error names the one at fault.
    pub(crate) fn check_site(&self) -> Result<(), (&'static str, Reason)> {
        let refuse = |directive, text| Err((directive, Reason::fixed(text)));
        let Some(name) = &self.site.name else {
            return if self.site.peers.is_empty() {
                Ok(())
            } else {
                refuse("site-peers", "site-peers needs site-name")
            };
        };
        if self.site.peers.iter().any(|peer| peer.name.as_bytes() == name) {
            return refuse("site-peers", "duplicate site name: site-peers must not contain this site's own site-name");
        }
        if !self.cluster.enabled && self.general.databases > MAX_DATABASES {
            return refuse("databases", "'databases' is not supported on an active-active site above 16384");
        }
        Ok(())
    }
}
