//! One client as a line of CLIENT LIST.
//!
//! Everything is read from its [`ClientInfo`], so the line of a client of another thread costs that thread nothing. The
//! fields, their names and their order are those of Valkey 9.1; tools split the line at spaces.

use std::borrow::Cow;
use std::sync::atomic::{AtomicU64, Ordering};

use command::registry::Registry;
use session::{ClientInfo, Flag, Label};

use crate::clients::memory;
use crate::clients::memory::STATIC_OUTPUT;

/// The letters of CLIENT LIST's flags, in their order. A monitor's `O` stands for both of its facts.
const LETTERS: [(Flag, char); 19] = [
    (Flag::Monitor, 'O'),
    (Flag::Replica, 'S'),
    (Flag::Primary, 'M'),
    (Flag::PubSub, 'P'),
    (Flag::Multi, 'x'),
    (Flag::Blocked, 'b'),
    (Flag::Tracking, 't'),
    (Flag::BrokenRedirect, 'R'),
    (Flag::Broadcast, 'B'),
    (Flag::Dirty, 'd'),
    (Flag::CloseAfterReply, 'c'),
    (Flag::CloseAsap, 'A'),
    (Flag::Unix, 'U'),
    (Flag::ReadOnly, 'r'),
    (Flag::NoEvict, 'e'),
    (Flag::NoTouch, 'T'),
    (Flag::ImportSource, 'I'),
    (Flag::SlotImport, 'i'),
    (Flag::SlotExport, 'E'),
];

/// The letters of a client's flags; `N` when there is none.
pub fn flags(info: &ClientInfo) -> String {
    let mut letters = String::new();
    add_flags(&mut letters, info);
    letters
}

fn add_flags(line: &mut String, info: &ClientInfo) {
    let before = line.len();
    line.extend(LETTERS.iter().filter(|(flag, _)| info.is(*flag)).map(|(_, letter)| *letter));
    if line.len() == before {
        line.push('N');
    }
}

/// The letters of what a client has claimed by CLIENT CAPA.
pub fn capa(info: &ClientInfo) -> &'static str {
    if info.is(Flag::CapaRedirect) { "r" } else { "" }
}

/// Appends a client's line, without its end. `now` is in milliseconds.
pub fn add_line(to: &mut String, registry: &Registry, now: i64, info: &ClientInfo, hide_user_data: bool) {
    let n = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let texts = info.texts.lock();
    let text = String::from_utf8_lossy;
    let (name, user) = match hide_user_data {
        true => (Cow::from("*redacted*"), Cow::from("*redacted*")),
        false => (text(texts.label(Label::Name)), text(&texts.user)),
    };
    let seconds = |since: i64| (now - since).max(0) / 1000;
    let sub = |kind: usize| info.subscriptions[kind].load(Ordering::Relaxed);
    let last = info.last_command.load(Ordering::Relaxed) as usize;
    let command = match last < registry.id_count() {
        true => registry.row(command::registry::RowId(last as u16)).fullname,
        false => "NULL",
    };
    // The output buffer is one piece; it is told as the peers' fixed part and what goes beyond it.
    let output = n(&info.output) as usize;
    let beyond = output.saturating_sub(STATIC_OUTPUT);
    let pieces = beyond.div_ceil(STATIC_OUTPUT);
    let (query, query_free) = (n(&info.query_used), n(&info.query_free));
    let args = n(&info.args_bytes);
    let multi = n(&info.multi_bytes);
    let total = memory::of(info);
    let redirect = if info.is(Flag::Tracking) { n(&info.redirect) as i64 } else { -1 };
    to.push_str("id=");
    to.push_str(itoa::Buffer::new().format(info.id));
    let mut line = Line(to);
    line.text(" addr=", &info.address());
    line.text(" laddr=", &info.local_address());
    line.number(" fd=", info.fd);
    line.text(" name=", &name);
    line.number(" age=", seconds(info.created));
    line.number(" idle=", seconds(info.last_seen.load(Ordering::Relaxed)));
    line.text(" flags=", "");
    add_flags(line.0, info);
    line.text(" capa=", capa(info));
    line.number(" db=", info.db.load(Ordering::Relaxed));
    line.number(" sub=", sub(0));
    line.number(" psub=", sub(1));
    line.number(" ssub=", sub(2));
    line.number(" multi=", info.multi.load(Ordering::Relaxed));
    line.number(" watch=", info.watched.load(Ordering::Relaxed));
    line.number(" qbuf=", query);
    line.number(" qbuf-free=", query_free);
    line.number(" argv-mem=", args);
    line.number(" multi-mem=", multi);
    line.number(" rbs=", STATIC_OUTPUT);
    line.number(" rbp=", output.min(STATIC_OUTPUT));
    line.number(" obl=", output.min(STATIC_OUTPUT));
    line.number(" oll=", pieces);
    line.number(" omem=", beyond);
    line.number(" tot-mem=", total);
    line.text(" events=", if output > 0 { "rw" } else { "r" });
    line.text(" cmd=", command);
    line.text(" user=", &user);
    line.number(" redir=", redirect);
    line.number(" resp=", info.resp.load(Ordering::Relaxed));
    line.text(" lib-name=", &text(texts.label(Label::LibName)));
    line.text(" lib-ver=", &text(texts.label(Label::LibVersion)));
    line.number(" tot-net-in=", n(&info.bytes_in));
    line.number(" tot-net-out=", n(&info.bytes_out) + info.line.sent_by_others());
    line.number(" tot-cmds=", n(&info.commands));
}

/// A line that has begun: `name=value name=value …`.
struct Line<'t>(&'t mut String);

// A label includes its space and its `=`, which halves the number of appends.
impl Line<'_> {
    fn text(&mut self, label: &str, value: &str) {
        self.0.push_str(label);
        self.0.push_str(value);
    }

    fn number(&mut self, label: &str, value: impl itoa::Integer) {
        self.text(label, itoa::Buffer::new().format(value));
    }
}
