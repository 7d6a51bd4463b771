//! Why a server refuses to restart: the field `code` in the reply to `CONFIG CHECK DETAILS`.

/// A kind of refusal. Its code never changes, because the server and the tool may be different releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The start would fail on its configuration, or the check cannot run.
    Start,
    /// The configuration comes from a pipe.
    Pipe,
    /// The start would fail on the state of the group, the cluster or the shared configuration.
    State,
    /// The start would miss data, or have no room for them.
    Data,
    /// The server would lose its place among the others, or the replicas that its writes need.
    Replication,
    /// A replica would start as a primary.
    NoReplicaof,
    /// The server would admit more clients than now without a login.
    Open,
    /// Connected clients could not connect again.
    Clients,
}

impl Refusal {
    pub fn code(self) -> &'static str {
        match self {
            Refusal::Start => "start",
            Refusal::Pipe => "pipe",
            Refusal::State => "state",
            Refusal::Data => "data",
            Refusal::Replication => "replication",
            Refusal::NoReplicaof => "no-replicaof",
            Refusal::Open => "open",
            Refusal::Clients => "clients",
        }
    }

    /// For `map_err`.
    pub fn with(self) -> impl Fn(String) -> (Refusal, String) {
        move |reason| (self, reason)
    }
}
