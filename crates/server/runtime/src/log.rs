//! The log.
//!
//! ```text
//!   4711:M 21 Nov 2026 01:02:03.456 * Ready to accept connections tcp
//!   pid  role  date                 level  text
//! ```
//!
//! Roles: `X` Sentinel, `C` a short-lived helper, `S` replica, `M` primary. Levels: `.` debug, `-` verbose, `*` notice, `#` warning.
//! The file is opened for every line, so that it may be moved or truncated at any time; each line is one write. Behind a line
//! that a full disk has cut short the next one begins at the beginning of a line.
//!
//! Lines may be logged from any thread at any time. Settings and role are the process's: one server is one process.
//! A running server writes them on a thread of their own (`log/queue.rs`).
//! The signal handler's way to the log is [`from_handler`], which neither allocates nor takes a lock.

mod queue;

use core::fmt::NumBuffer;
use std::ffi::CString;
use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU8, Ordering};

use chrono::{DateTime, Local, SecondsFormat};
use newtypes::LogLevel;
use parking_lot::RwLock;
use serde_json::json;

use crate::{clock, daemon};
use queue::Queue;

/// Who speaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Role {
    /// A Sentinel.
    Sentinel = 0,
    /// A helper that works on files (the peers' forked child).
    Child = 1,
    /// A replica.
    Replica = 2,
    /// A primary.
    Primary = 3,
}

/// `log-format`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Format {
    /// As in the picture above.
    #[default]
    Legacy,
    /// `pid=4711 role=primary timestamp="…" level=notice message="…"`
    Logfmt,
    /// One JSON object per line.
    Json,
}

/// `log-timestamp-format`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Timestamp {
    /// `21 Nov 2026 01:02:03.456`, local time.
    #[default]
    Legacy,
    /// `2026-11-21T01:02:03.456+01:00`, local time.
    Iso8601,
    /// Milliseconds since the Unix epoch.
    Milliseconds,
}

/// `syslog-ident` and `syslog-facility`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Syslog {
    /// The program's name there.
    pub ident: String,
    /// The facility: `user`, or `local0` to `local7`.
    pub facility: String,
}

/// Where lines go and what they look like.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Settings {
    /// Lines below this are not written.
    pub level: LogLevel,
    /// The file; `None` is standard output.
    pub file: Option<PathBuf>,
    /// Whether lines go to syslog as well.
    pub syslog: Option<Syslog>,
    /// What a line looks like.
    pub format: Format,
    /// What its time looks like.
    pub timestamp: Timestamp,
    /// `hide-user-data-from-log`.
    pub hides_user_data: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            level: LogLevel::Notice,
            file: None,
            syslog: None,
            format: Format::Legacy,
            timestamp: Timestamp::Legacy,
            hides_user_data: true,
        }
    }
}

static SETTINGS: RwLock<Option<Settings>> = RwLock::new(None);
static THRESHOLD: AtomicU8 = AtomicU8::new(LogLevel::Notice as u8);
static ROLE: AtomicU8 = AtomicU8::new(Role::Primary as u8);
/// The end of the last line could not be written.
static IS_CUT: AtomicBool = AtomicBool::new(false);
static HIDES: AtomicBool = AtomicBool::new(true);
/// The file's path for the signal handler; null is standard output. Never freed: settings change a few times in a life.
static HANDLER_PATH: AtomicPtr<libc::c_char> = AtomicPtr::new(std::ptr::null_mut());

static QUEUE: LazyLock<Queue> = LazyLock::new(Queue::new);
static IS_QUEUED: AtomicBool = AtomicBool::new(false);

/// From now on a slow log delays no thread that logs. The process must not fork afterwards, and calls [`finish`] before it ends.
pub fn write_in_background() {
    IS_QUEUED.store(true, Ordering::Relaxed);
}

/// Waits a few seconds at most for queued lines. Later lines are written directly.
pub fn finish() {
    if IS_QUEUED.swap(false, Ordering::Relaxed) {
        QUEUE.drain();
    }
}

/// Changes where lines go, from the next one on.
pub fn set(settings: Settings) {
    let path = match &settings.file {
        Some(path) => CString::new(path.as_os_str().as_bytes()).map_or(std::ptr::null_mut(), CString::into_raw),
        None => std::ptr::null_mut(),
    };
    HANDLER_PATH.store(path, Ordering::Release);
    THRESHOLD.store(settings.level as u8, Ordering::Relaxed);
    HIDES.store(settings.hides_user_data, Ordering::Relaxed);
    let mut current = SETTINGS.write();
    let old = current.as_ref().and_then(|s| s.syslog.as_ref());
    if old != settings.syslog.as_ref() {
        syslog::switch(settings.syslog.as_ref());
    }
    *current = Some(settings);
}

/// Changes who speaks.
pub fn set_role(role: Role) {
    ROLE.store(role as u8, Ordering::Relaxed);
}

/// Whether a line of this level would be written; to be asked before an expensive line is put together.
pub fn is_on(level: LogLevel) -> bool {
    level as u8 >= THRESHOLD.load(Ordering::Relaxed)
}

/// Whether keys, values and arguments are to be left out of lines.
pub fn hides_user_data() -> bool {
    HIDES.load(Ordering::Relaxed)
}

/// Writes a line.
pub fn line(level: LogLevel, text: impl Display) {
    if level == LogLevel::Warning {
        daemon::report_warning(&text.to_string());
    }
    if is_on(level) {
        write(level, &text.to_string(), false);
    }
}

/// `line` at debug level.
pub fn debug(text: impl Display) {
    line(LogLevel::Debug, text);
}

/// `line` at verbose level.
pub fn verbose(text: impl Display) {
    line(LogLevel::Verbose, text);
}

/// `line` at notice level.
pub fn notice(text: impl Display) {
    line(LogLevel::Notice, text);
}

/// `line` at warning level.
pub fn warning(text: impl Display) {
    line(LogLevel::Warning, text);
}

/// Writes text as it is, without pid, date and line end.
pub fn raw(level: LogLevel, text: &str) {
    if is_on(level) {
        write(level, text, true);
    }
}

fn write(level: LogLevel, text: &str, raw: bool) {
    let settings = SETTINGS.read().clone().unwrap_or_default();
    let (role, unix_us) = (ROLE.load(Ordering::Relaxed).into(), clock::unix_us());
    // Formatting may read the time zone's file, so it is left to the log thread.
    let emit = move |level, text: &str, raw| {
        let bytes = if raw { text.to_owned() } else { encode(&settings, role, level, text, unix_us) };
        output(&settings, level, text, bytes);
    };
    if !IS_QUEUED.load(Ordering::Relaxed) {
        return emit(level, text, raw);
    }
    let text = text.to_owned();
    QUEUE.push(size_of_val(&emit) + size_of_val(&text) + text.len(), move |dropped| {
        if dropped > 0 {
            emit(LogLevel::Warning, &format!("{dropped} log lines were dropped because the log is too slow"), false);
        }
        emit(level, &text, raw);
    });
}

fn output(settings: &Settings, level: LogLevel, text: &str, bytes: String) {
    match &settings.file {
        None => {
            let mut out = std::io::stdout().lock();
            // A log that cannot be written must not end the server.
            let _ = out.write_all(bytes.as_bytes()).and_then(|()| out.flush());
        }
        Some(path) => {
            if let Ok(mut file) = OpenOptions::new().append(true).create(true).open(path) {
                append(&mut file, bytes);
            }
        }
    }
    if settings.syslog.is_some() {
        syslog::write(level, text);
    }
}

/// Appends a line, or as much of it as fits.
fn append(file: &mut impl Write, mut line: String) {
    if IS_CUT.load(Ordering::Relaxed) {
        line.insert(0, '\n');
    }
    let mut left = line.as_bytes();
    while !left.is_empty() {
        match file.write(left) {
            Ok(n) if n > 0 => left = &left[n..],
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            _ => break,
        }
    }
    // Of a line of which nothing was written there is nothing to be ended.
    if left.len() < line.len() {
        IS_CUT.store(!left.is_empty(), Ordering::Relaxed);
    }
}

/// Whether lines can be written to a log file, which is made if it is not there. An empty path is standard output.
pub fn check(file: &Path) -> io::Result<()> {
    if file.as_os_str().is_empty() {
        return Ok(());
    }
    OpenOptions::new().append(true).create(true).open(file).map(drop)
}

fn encode(settings: &Settings, role: usize, level: LogLevel, text: &str, unix_us: i64) -> String {
    let pid = std::process::id();
    let time = timestamp(settings.timestamp, unix_us);
    let name = ["debug", "verbose", "notice", "warning", "nothing"][level as usize];
    // The peer's structured formats call the second level `info`.
    let name = if name == "verbose" { "info" } else { name };
    let role_name = ["sentinel", "RDB/AOF", "replica", "primary"][role];
    match settings.format {
        Format::Legacy => {
            let role = ['X', 'C', 'S', 'M'][role];
            let level = ['.', '-', '*', '#', '#'][level as usize];
            format!("{pid}:{role} {time} {level} {text}\n")
        }
        Format::Logfmt => {
            let text = text.replace('"', "'").replace(['\r', '\n'], " ");
            format!("pid={pid} role={role_name} timestamp=\"{time}\" level={name} message=\"{text}\"\n")
        }
        Format::Json => {
            let line = json!({ "pid": pid, "role": role_name, "timestamp": time, "level": name, "message": text });
            plaintext::json::printable(&line.to_string()) + "\n"
        }
    }
}

fn timestamp(format: Timestamp, unix_us: i64) -> String {
    let local = || DateTime::from_timestamp_micros(unix_us).unwrap_or_default().with_timezone(&Local);
    match format {
        Timestamp::Legacy => local().format("%d %b %Y %T%.3f").to_string(),
        Timestamp::Iso8601 => local().to_rfc3339_opts(SecondsFormat::Millis, false),
        Timestamp::Milliseconds => (unix_us / 1000).to_string(),
    }
}

/// Writes a line from a signal handler, as the peers do: `4711:signal-handler (1795222923) text`.
pub fn from_handler(text: &str) {
    if !is_on(LogLevel::Warning) {
        return;
    }
    let mut line = [0u8; 256];
    let mut at = 0;
    let mut put = |bytes: &[u8]| {
        let n = bytes.len().min(line.len() - 1 - at);
        line[at..at + n].copy_from_slice(&bytes[..n]);
        at += n;
    };
    put(std::process::id().format_into(&mut NumBuffer::new()).as_bytes());
    put(b":signal-handler (");
    // SAFETY: with a null pointer the call only returns the time.
    let now = unsafe { libc::time(std::ptr::null_mut()) };
    put(now.format_into(&mut NumBuffer::new()).as_bytes());
    put(b") ");
    put(text.as_bytes());
    line[at] = b'\n';
    with_handler_file(|fd| write_all(fd, &line[..=at]));
}

/// Gives a descriptor of the log to `f`; neither allocates nor takes a lock.
pub(crate) fn with_handler_file(f: impl FnOnce(i32)) {
    let path = HANDLER_PATH.load(Ordering::Acquire);
    if path.is_null() {
        return f(libc::STDOUT_FILENO);
    }
    // SAFETY: the path is a C string that is never freed.
    let fd = unsafe { libc::open(path, libc::O_APPEND | libc::O_CREAT | libc::O_WRONLY | libc::O_CLOEXEC, 0o644) };
    if fd >= 0 {
        f(fd);
        // SAFETY: the descriptor was opened above and nobody else knows it.
        unsafe { libc::close(fd) };
    }
}

/// Writes everything, or as much as can be; callable from a signal handler.
pub(crate) fn write_all(fd: i32, mut bytes: &[u8]) {
    while !bytes.is_empty() {
        // SAFETY: the slice is readable for its length.
        let n = unsafe { libc::write(fd, bytes.as_ptr().cast(), bytes.len()) };
        if n <= 0 {
            return;
        }
        bytes = &bytes[n as usize..];
    }
}

mod syslog {
    //! The system's log, beside ours.

    use std::ffi::CString;

    use super::{LogLevel, Syslog};

    pub(super) fn switch(to: Option<&Syslog>) {
        // SAFETY: closing a log that is not open does nothing.
        unsafe { libc::closelog() };
        let Some(to) = to else { return };
        let facility = match to.facility.to_ascii_lowercase().as_str() {
            "user" => libc::LOG_USER,
            "local1" => libc::LOG_LOCAL1,
            "local2" => libc::LOG_LOCAL2,
            "local3" => libc::LOG_LOCAL3,
            "local4" => libc::LOG_LOCAL4,
            "local5" => libc::LOG_LOCAL5,
            "local6" => libc::LOG_LOCAL6,
            "local7" => libc::LOG_LOCAL7,
            _ => libc::LOG_LOCAL0,
        };
        let ident = CString::new(to.ident.replace('\0', "")).unwrap_or_default();
        // The library keeps the pointer, so the name must live for ever.
        let ident: &'static std::ffi::CStr = Box::leak(ident.into_boxed_c_str());
        // SAFETY: the name is a C string that lives for ever.
        unsafe { libc::openlog(ident.as_ptr(), libc::LOG_PID | libc::LOG_NDELAY | libc::LOG_NOWAIT, facility) };
    }

    pub(super) fn write(level: LogLevel, text: &str) {
        let priority = match level {
            LogLevel::Debug => libc::LOG_DEBUG,
            LogLevel::Verbose => libc::LOG_INFO,
            LogLevel::Notice => libc::LOG_NOTICE,
            LogLevel::Warning | LogLevel::Nothing => libc::LOG_WARNING,
        };
        let text = CString::new(text.replace('\0', " ")).unwrap_or_default();
        // SAFETY: the format takes one C string, and is given one.
        unsafe { libc::syslog(priority, c"%s".as_ptr(), text.as_ptr()) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: usize = Role::Primary as usize;
    const NOON: i64 = 1_795_262_523_456_789;

    fn with(format: Format, timestamp: Timestamp) -> Settings {
        Settings { format, timestamp, ..Settings::default() }
    }

    #[test]
    fn a_line_looks_like_the_peers() {
        let line = encode(
            &with(Format::Legacy, Timestamp::Legacy),
            PRIMARY,
            LogLevel::Notice,
            "Ready to accept connections tcp",
            NOON,
        );
        let pid = std::process::id();
        let rest = line.strip_prefix(&format!("{pid}:M ")).unwrap();
        let (date, text) = rest.split_at("21 Nov 2026 01:02:03.456".len());
        assert_eq!(text, " * Ready to accept connections tcp\n");
        assert_eq!(&date[2..12], " Nov 2026 ");
        assert_eq!(&date[20..], ".456");
    }

    #[test]
    fn timestamps_have_three_forms() {
        assert_eq!(timestamp(Timestamp::Milliseconds, NOON), "1795262523456");
        let iso = timestamp(Timestamp::Iso8601, NOON);
        assert_eq!(iso.len(), "2026-11-21T12:02:03.456+00:00".len());
        assert_eq!((&iso[..8], &iso[10..11], &iso[19..23]), ("2026-11-", "T", ".456"));
    }

    #[test]
    fn structured_lines_stay_in_one_piece() {
        let line = encode(
            &with(Format::Logfmt, Timestamp::Milliseconds),
            PRIMARY,
            LogLevel::Warning,
            "say \"hi\"\nplease",
            NOON,
        );
        let pid = std::process::id();
        assert_eq!(
            line,
            format!("pid={pid} role=primary timestamp=\"1795262523456\" level=warning message=\"say 'hi' please\"\n")
        );
        let line = encode(
            &with(Format::Json, Timestamp::Milliseconds),
            PRIMARY,
            LogLevel::Verbose,
            "a\"b\\c\td\r\u{8}\u{c}\u{1}",
            NOON,
        );
        assert!(line.ends_with("\"level\":\"info\",\"message\":\"a\\\"b\\\\c\\td\\r\\b\\f\\u0001\"}\n"), "{line}");
    }

    #[test]
    fn behind_a_line_that_was_cut_short_the_next_one_begins_anew() {
        /// A disk with room for so many bytes.
        struct Disk(Vec<u8>, usize);
        impl Write for Disk {
            fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
                let taken = bytes.len().min(self.1 - self.0.len());
                self.0.extend_from_slice(&bytes[..taken]);
                if taken == 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(taken) }
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        let mut disk = Disk(Vec::new(), 8);
        for (room, line) in [(8, "first\n"), (8, "second\n"), (8, "third\n"), (100, "fourth\n"), (100, "fifth\n")] {
            disk.1 = room;
            append(&mut disk, line.to_owned());
        }
        assert_eq!(disk.0, b"first\nse\nfourth\nfifth\n");
    }
}
