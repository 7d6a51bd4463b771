//! What a client has said about the copies that it keeps of keys (CLIENT TRACKING).

use std::collections::BTreeSet;
use std::sync::Arc;

/// Which of the keys that it reads a client wants to hear of.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Choice {
    /// All of them.
    #[default]
    All,
    /// Those of the command or transaction behind CLIENT CACHING YES.
    Named,
    /// All but those of the command or transaction behind CLIENT CACHING NO.
    NotNamed,
}

/// The state of a client that keeps copies. What its messages depend on is in its info, where other threads see it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Tracks {
    /// OPTIN and OPTOUT.
    pub choice: Choice,
    /// CLIENT CACHING was said for the next command.
    pub caching: bool,
    /// It hears of every key with one of these prefixes, whether or not it has read it (BCAST).
    pub prefixes: Option<BTreeSet<Arc<[u8]>>>,
}

impl Tracks {
    /// Whether the keys that the command in progress reads are to be remembered.
    pub fn remembers(&self) -> bool {
        self.prefixes.is_none()
            && match self.choice {
                Choice::All => true,
                Choice::Named => self.caching,
                Choice::NotNamed => !self.caching,
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caching_is_said_for_or_against() {
        for (choice, without, with) in
            [(Choice::All, true, true), (Choice::Named, false, true), (Choice::NotNamed, true, false)]
        {
            for (caching, expect) in [(false, without), (true, with)] {
                let mut tracks = Tracks { choice, caching, prefixes: None };
                assert_eq!(tracks.remembers(), expect, "{choice:?} {caching}");
                tracks.prefixes = Some(BTreeSet::new());
                assert!(!tracks.remembers(), "who hears of all keys has none remembered");
            }
        }
    }
}
