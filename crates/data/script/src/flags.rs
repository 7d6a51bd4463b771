//! What a script says about itself: the flags of its first line (`#!lua flags=no-writes`) or of a function's registration.

use crate::first_line;

/// What a script has declared. One without a first line has declared nothing: [`Flags::is_declared`] tells the two apart,
/// because such old scripts are judged command by command.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Flags(u8);

/// The flags in the order in which they are listed.
const NAMES: [(&str, Flags); 5] = [
    ("no-writes", Flags::NO_WRITES),
    ("allow-oom", Flags::ALLOW_OOM),
    ("allow-stale", Flags::ALLOW_STALE),
    ("no-cluster", Flags::NO_CLUSTER),
    ("allow-cross-slot-keys", Flags::ALLOW_CROSS_SLOT_KEYS),
];

impl Flags {
    /// It writes nothing: it may run on replicas, and writes in it are errors.
    pub const NO_WRITES: Flags = Flags(1);
    /// It may run while memory is short.
    pub const ALLOW_OOM: Flags = Flags(2);
    /// It may run on a replica that has lost its primary.
    pub const ALLOW_STALE: Flags = Flags(4);
    /// It refuses to run in a cluster.
    pub const NO_CLUSTER: Flags = Flags(8);
    /// Its keys may be of several slots.
    pub const ALLOW_CROSS_SLOT_KEYS: Flags = Flags(16);
    /// There is a first line, or it is a function: no flag in particular.
    pub const DECLARED: Flags = Flags(32);

    /// What the first line of a script declares: nothing, if there is none or if it makes no sense.
    pub fn of_script(body: &[u8]) -> Flags {
        first_line::of_script(body).map_or(Flags::default(), |(flags, _)| flags)
    }

    /// Whether all of these are set.
    pub fn has(self, flags: Flags) -> bool {
        self.0 & flags.0 == flags.0
    }

    pub fn with(self, flags: Flags) -> Flags {
        Flags(self.0 | flags.0)
    }

    /// Whether the script speaks for itself. If not, it may do what the command that runs it may.
    pub fn is_declared(self) -> bool {
        self.has(Flags::DECLARED)
    }

    /// Whether it may begin to write.
    pub fn may_write(self) -> bool {
        !self.has(Flags::NO_WRITES)
    }

    /// Whether it may begin while memory is short; what writes nothing may.
    pub fn may_begin_when_full(self) -> bool {
        self.has(Flags::ALLOW_OOM) || self.has(Flags::NO_WRITES)
    }

    /// The flag of this name, exactly as the first line has it.
    pub fn named(name: &[u8]) -> Option<Flags> {
        NAMES.iter().find(|(known, _)| known.as_bytes() == name).map(|(_, flag)| *flag)
    }

    /// The same whatever the letters' case, as functions are registered.
    pub fn named_in_any_case(name: &[u8]) -> Option<Flags> {
        NAMES.iter().find(|(known, _)| known.as_bytes().eq_ignore_ascii_case(name)).map(|(_, flag)| *flag)
    }

    /// The names of all that are set.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        NAMES.iter().filter(move |(_, flag)| self.has(*flag)).map(|(name, _)| *name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_listed_in_one_order() {
        let flags = Flags::named_in_any_case(b"ALLOW-OOM").unwrap().with(Flags::named(b"no-writes").unwrap());
        assert_eq!(flags.names().collect::<Vec<_>>(), ["no-writes", "allow-oom"]);
        assert!(!flags.is_declared() && flags.may_begin_when_full() && !flags.may_write());
        assert_eq!(Flags::named(b"ALLOW-OOM"), None);
        assert_eq!(Flags::DECLARED.names().count(), 0);
    }
}
