//! What a directive does when it gets its value.
//!
//! Most values are read where they are needed, from the configuration that was published last; nothing has to happen when
//! they change. Some are held by somebody else: the operating system, a thread, the journal. For those the row names an
//! [`Effect`], and who holds them has one function that matches on it without a catch-all, for the start as well as for
//! CONFIG SET: an effect that is forgotten there does not compile.

/// What happens when a directive gets its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing has to happen: it is read where it is needed.
    Read,
    /// Nothing ever does, for this reason. It is checked, shown and kept; the log says at the start that it was set in vain.
    None(&'static str),
    /// The value is stored, and takes effect at the next start. `CONFIG SET` logs that, and `INFO` lists the directive.
    Restart,
    /// Addresses and ports that the server listens on.
    Listeners,
    /// Certificates, keys and ciphers of TLS, and who speaks it.
    Tls,
    /// When silent connections are probed.
    Keepalive,
    /// Whether large values are sent without a copy.
    ZeroCopy,
    /// How many files the process may open.
    Descriptors,
    /// The working directory.
    Directory,
    /// Where the log goes, what is in it and how it looks.
    Log,
    /// Whether a crash is reported.
    CrashReports,
    /// The watchdog starts, stops or changes its period.
    Watchdog,
    /// What the list of processes shows.
    Title,
    /// The append-only file begins or ends.
    AppendOnly,
    /// Files of the append-only file that are not needed any more are kept, or not.
    AofGarbage,
    /// The password of the default user.
    Password,
    /// The passwords of the user `_member`.
    MemberPassword,
    /// How much of the stream is kept for replicas that come back.
    Backlog,
    /// Whether a primary refuses writes until it is told its role.
    Guard,
}
