//! What the authority publishes: a verdict, and the reason for it.

/// What becomes of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Verdict {
    /// It runs.
    #[default]
    Open,
    /// It waits, because the doubt is usually settled soon.
    Hold(Reason),
    /// It gets an error.
    Refuse(Reason),
}

/// Why a server does not serve.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    Loading,
    /// `sentinel-guard-ms` after a start.
    RestartGuard,
    /// A primary has restarted or stalled, or a hello has named another primary.
    AwaitingSentinels,
    /// A replica has reported that it has data which this primary lacks.
    StaleData,
    /// A primary has lost contact with most of its Sentinels and all replicas that can be promoted.
    Isolated,
    /// A primary's writes wait for a disk call that does not return.
    DiskStalled,
    /// A restarted cluster primary has yet to compare its data with those of its replicas.
    ClusterRecovering,
    /// Slots are not covered, or this node is in a minority. So is a node that has joined no cluster.
    ClusterDown,
    /// A cluster primary has not heard from a majority for the node timeout.
    LeaseExpired,
    /// A primary waits for the witnesses to make it the leader, or to be made a replica.
    AwaitingWitnesses,
    /// The leader, or a candidate, has committed nothing for three timeouts.
    CannotCommit(roster::Reason),
    /// A primary that the roster does not let lead.
    CannotLead(roster::Reason),
    /// An active-active site was emptied or restored, or cannot tell yet.
    SiteRefilling,
    /// A member of a group has neither led nor synced, or is no longer listed.
    GroupWaiting,
}

impl Verdict {
    /// `serving_state` in INFO.
    pub fn name(self) -> &'static str {
        match self {
            Verdict::Open => "open",
            Verdict::Hold(_) => "hold",
            Verdict::Refuse(_) => "refuse",
        }
    }

    pub fn reason(self) -> Option<Reason> {
        match self {
            Verdict::Open => None,
            Verdict::Hold(reason) | Verdict::Refuse(reason) => Some(reason),
        }
    }
}

impl Reason {
    /// `serving_reason` in INFO.
    pub fn name(self) -> &'static str {
        match self {
            Reason::Loading => "loading",
            Reason::SiteRefilling => "site-refilling",
            Reason::GroupWaiting => "group-waiting",
            Reason::RestartGuard => "restart-guard",
            Reason::AwaitingSentinels => "awaiting-sentinels",
            Reason::StaleData => "stale-data",
            Reason::Isolated => "isolated",
            Reason::DiskStalled => "disk-stalled",
            Reason::ClusterRecovering => "cluster-recovering",
            Reason::ClusterDown => "cluster-down",
            Reason::LeaseExpired => "lease-expired",
            Reason::AwaitingWitnesses => "awaiting-witnesses",
            Reason::CannotCommit(reason) | Reason::CannotLead(reason) => reason.name(),
        }
    }

    /// The explanation in `/readyz`.
    pub fn text(self) -> &'static str {
        match self {
            Reason::Loading => "loading the dataset",
            Reason::SiteRefilling => "this site has not received its data from a peer yet; see INFO sites",
            Reason::GroupWaiting => "this server is waiting to join its group; see INFO group",
            Reason::RestartGuard => "this primary has just started, and sentinel-guard-ms has not passed",
            Reason::AwaitingSentinels => "waiting for the Sentinels to confirm that this server is the primary",
            Reason::StaleData => "a replica has data that this primary lacks",
            Reason::Isolated => "this primary is cut off from its Sentinels and replicas",
            Reason::DiskStalled => "writes are waiting for a disk that does not respond",
            Reason::ClusterRecovering => "this primary has restarted, and a replica may have newer data",
            Reason::ClusterDown => "this node has not joined a cluster, or the cluster is down",
            Reason::LeaseExpired => "no majority of the primaries has answered within cluster-node-timeout",
            Reason::AwaitingWitnesses => "waiting for the witnesses to decide which server is the primary",
            Reason::CannotCommit(reason) | Reason::CannotLead(reason) => reason.text(),
        }
    }

    /// Whether the server's role and data are beyond doubt, so that it still answers reads of committed data and counts as ready.
    pub fn allows_committed_reads(self) -> bool {
        self == Reason::CannotCommit(roster::Reason::TooFewCopies)
    }
}
