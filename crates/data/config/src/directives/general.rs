//! What every server has: databases, a log, a pid file, a place in the file system.

use newtypes::LogLevel;

use super::INT_MAX;
use crate::kind::{YES_NO, anything, choice, directory, hertz, int, optional_text, text};

choice! {
    /// How a log line is laid out.
    LogFormat {
        /// `pid:role date level text`
        Legacy = "legacy",
        /// `key=value` pairs
        Logfmt = "logfmt",
        /// One object a line.
        Json = "json",
    }
}

choice! {
    /// How a log line tells the time.
    LogTimestampFormat {
        /// `01 Jan 2030 00:00:00.000`
        Legacy = "legacy",
        Iso8601 = "iso8601",
        /// Since 1970.
        Milliseconds = "milliseconds",
    }
}

choice! {
    /// The syslog facility.
    SyslogFacility {
        User = "user",
        Local0 = "local0",
        Local1 = "local1",
        Local2 = "local2",
        Local3 = "local3",
        Local4 = "local4",
        Local5 = "local5",
        Local6 = "local6",
        Local7 = "local7",
    }
}

section! {
    /// Databases, log, place.
    General in general;

    /// Number of databases.
    databases: u32 = 16 => "databases", int(1, INT_MAX), [immutable];
    /// Working directory, which holds the RDB file, the AOF and the cluster configuration file.
    dir: Vec<u8> = b".".to_vec() => "dir", directory(), [protected, denied_while_loading, per_process], takes Directory;
    /// File that holds the process ID while the server runs.
    pidfile: Option<Vec<u8>> = None => "pidfile", optional_text(anything), [immutable, per_process];
    /// Minimum severity of logged messages.
    loglevel: LogLevel = LogLevel::Notice => "loglevel", choice(), [per_host], takes Log;
    /// Log file; empty logs to standard output.
    logfile: Vec<u8> = Vec::new() => "logfile", text(anything), [immutable, per_process], takes Log;
    /// Format of log lines.
    log_format: LogFormat = LogFormat::Legacy => "log-format", choice(), [per_host], takes Log;
    /// Format of timestamps in the log.
    log_timestamp_format: LogTimestampFormat = LogTimestampFormat::Legacy => "log-timestamp-format", choice(),
        [per_host],
        takes Log;
    /// Keep keys and values out of log lines.
    hide_user_data_from_log: bool = true => "hide-user-data-from-log", YES_NO, takes Log;
    /// Log to syslog as well.
    syslog_enabled: bool = false => "syslog-enabled", YES_NO, [immutable, per_host], accepted NO_SYSLOG;
    /// Program name in syslog.
    syslog_ident: Vec<u8> = b"rubellite".to_vec() => "syslog-ident", text(anything), [immutable, per_host],
        accepted NO_SYSLOG;
    /// Syslog facility.
    syslog_facility: SyslogFacility = SyslogFacility::Local0 => "syslog-facility", choice(), [immutable, per_host],
        accepted NO_SYSLOG;
    /// Print the logo even when the log is not a terminal.
    always_show_logo: bool = false => "always-show-logo", YES_NO, [immutable, per_host];
    /// Frequency of background tasks such as active expiration, per second.
    hz: u32 = 10 => "hz", hertz(), [shared];
    /// Raise `hz` with the number of clients.
    dynamic_hz: bool = true => "dynamic-hz", YES_NO,
        accepted "Per-client work does not depend on a timer.";
    /// Locale for comparisons in `SORT ALPHA`.
    locale_collate: Vec<u8> = Vec::new() => "locale-collate", text(anything),
        accepted "Strings are compared as bytes, so that the order is the same on every host.";
    /// Report the server name as `redis` in `HELLO` and `LOLWUT`, for clients that check it. The default is `yes` when the
    /// program is started as `redis-server` or `redis-sentinel`.
    extended_redis_compatibility: bool = false => "extended-redis-compatibility", YES_NO, [shared];
    /// Make `CONFIG REWRITE` consider where a setting came from.
    config_rewrite_source_aware: bool = false => "config-rewrite-source-aware", YES_NO, [immutable, hidden],
        accepted "`CONFIG REWRITE` never copies unchanged settings from included files.";
    /// Let commands that visit arbitrary keys delete expired ones inside a transaction or script.
    lazyexpire_nested_arbitrary_keys: bool = true => "lazyexpire-nested-arbitrary-keys", YES_NO, [hidden],
        accepted "Lazy expiration has no settings.";
}

const NO_SYSLOG: &str = "Syslog is not supported; log to a file or to standard output.";
