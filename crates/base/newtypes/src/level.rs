//! How grave a line of a log is.

/// The levels, from the least grave on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[repr(u8)]
pub enum LogLevel {
    /// For developers (`.`).
    Debug,
    /// Much that is rarely of use (`-`).
    Verbose,
    /// What an administrator wants to see (`*`).
    Notice,
    /// What an administrator must see (`#`).
    Warning,
    /// No line's: as a threshold it lets none through.
    Nothing,
}

impl LogLevel {
    /// All of them.
    pub const ALL: [LogLevel; 5] =
        [LogLevel::Debug, LogLevel::Verbose, LogLevel::Notice, LogLevel::Warning, LogLevel::Nothing];

    /// Its name in configuration files.
    pub const fn name(self) -> &'static str {
        match self {
            LogLevel::Debug => "debug",
            LogLevel::Verbose => "verbose",
            LogLevel::Notice => "notice",
            LogLevel::Warning => "warning",
            LogLevel::Nothing => "nothing",
        }
    }

    /// The level of this name, in any case.
    pub fn parse(name: &[u8]) -> Option<LogLevel> {
        Self::ALL.into_iter().find(|level| level.name().as_bytes().eq_ignore_ascii_case(name))
    }
}
