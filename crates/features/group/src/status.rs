//! What a member reports to operators.

use config::Endpoint;

/// `group_state`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum State {
    /// It knows no leader.
    #[default]
    Waiting,
    /// All members agree on a founder, and there is no roster yet.
    Founding,
    /// It has a leader, and lacks its copy or its seat, or the Sentinels are not yet ready for a failover with it.
    Joining,
    Member,
    /// The list omits it, and it works as a member until the listed ones have taken its place in the roster.
    Leaving,
    Removed,
    Dissolving,
    /// It has the list from the shared configuration, and is no member.
    Unlisted,
}

/// `group_reason`. The earlier ones take precedence, because they need an operator.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Reason {
    BadConfig,
    CopiedDirectory,
    ListedTwice,
    NotListed,
    OtherData,
    SeveralWithData,
    OldRelease,
    LoginRefused,
    ListsDiffer,
    Damaged,
    Unreachable,
    Loading,
    NoSentinel,
    NoPrimary,
    NoGroupPort,
    Impaired,
}

/// A member's state, and what it waits for.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Status {
    pub state: State,
    pub reason: Option<Reason>,
    /// The addresses that the reason concerns.
    pub concerned: Vec<Endpoint>,
    pub primary: Option<Endpoint>,
}

impl State {
    pub fn name(self) -> &'static str {
        match self {
            State::Waiting => "waiting",
            State::Founding => "founding",
            State::Joining => "joining",
            State::Member => "member",
            State::Leaving => "leaving",
            State::Removed => "removed",
            State::Dissolving => "dissolving",
            State::Unlisted => "unlisted",
        }
    }
}

impl Reason {
    pub fn name(self) -> &'static str {
        self.words().0
    }

    /// The explanation in the log, with the remedy.
    pub fn text(self) -> String {
        match self {
            Reason::OldRelease => format!("{}. {}", self.words().1, discovery::release::advice()),
            _ => self.words().1.to_owned(),
        }
    }

    fn words(self) -> (&'static str, &'static str) {
        match self {
            Reason::BadConfig => ("bad-config", "This server is listed, but its configuration rules out a membership"),
            Reason::CopiedDirectory => (
                "copied-directory",
                "This directory belongs to the member at that address. Stop this server, and run rubellite \
                 reset-identity on its directory",
            ),
            Reason::ListedTwice => ("listed-twice", "These addresses lead to the same server"),
            Reason::NotListed => ("not-listed", "No address of the list leads to this server, or the others omit it"),
            Reason::OtherData => (
                "other-data",
                "That server has data or a roster from elsewhere. To discard them, empty its directory. To found a new \
                 group with the data of a replica, run REPLICAOF NO ONE on it",
            ),
            Reason::SeveralWithData => {
                ("several-with-data", "Only one server may bring data into a group. Empty the other directories")
            }
            Reason::OldRelease => ("old-release", "That server runs a release that is too old for this one"),
            Reason::LoginRefused => {
                ("login-refused", "Give all members the same member-password. Without one, protected-mode refuses them")
            }
            Reason::ListsDiffer => ("lists-differ", "That server has another group directive, or none"),
            Reason::Damaged => (
                "damaged",
                "That server has a damaged file, and refills once another member leads. If none can, see its log",
            ),
            Reason::Unreachable => ("unreachable", "That server cannot be reached"),
            Reason::Loading => ("loading", "That server is loading its data"),
            Reason::NoSentinel => ("no-sentinel", "The Sentinel of that server is not running, or cannot be reached"),
            Reason::NoPrimary => ("no-primary", "No member is the primary; see INFO durability"),
            Reason::Impaired => ("impaired", "That server has a bad disk, link or clock; see INFO durability"),
            Reason::NoGroupPort => {
                ("no-group-port", "The group port of that server cannot be reached, so this member has closed its own")
            }
        }
    }
}

impl Status {
    /// Notes a reason, unless a more urgent one applies.
    pub(crate) fn note(&mut self, reason: Reason, concerned: impl IntoIterator<Item = Endpoint>) {
        if self.reason.is_none_or(|known| reason < known) {
            (self.reason, self.concerned) = (Some(reason), Vec::new());
        }
        if self.reason == Some(reason) {
            self.concerned.extend(concerned);
        }
    }
}
