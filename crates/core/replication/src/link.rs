//! The conversation of a replica with its primary.
//!
//! ```text
//!   connected ─► PING ─► AUTH ─► REPLCONF … ─► PSYNC id offset ─┬─ +CONTINUE ───────────────────────────► stream
//!               (only with a password)                         └─ +FULLRESYNC ─► $n or $EOF:… ─► payload ─► stream
//! ```
//!
//! After `+DUALCHANNELSYNC` the link waits for [`Link::resume_at`]. The snapshot comes over [`Link::channel`], which ends its handshake
//! with `SYNC`, and gets `$ENDOFF` in place of `+FULLRESYNC`.
//!
//! With [`Settings::probes`] the link sends those commands before PSYNC, reports their replies and waits for [`Link::proceed`].
//! That is how a replica verifies which server it has reached before that server starts a snapshot.
//!
//! A replica declares its [`History`] as a capability. A primary that knows this sends `+HISTORY` with its own before it
//! answers PSYNC.
//!
//! Bytes go in, [`Action`]s come out, in order. Empty lines between replies are a primary's sign of life while it prepares
//! its snapshot.

use challenge::login::{self, Attempt, Step};
use journal::{History, ReplId, ReplOffset};
use rdb::envelope::Codec;
use resp::error::proxy::is_connection_limit;
use resp::{Value, encode};

/// The longest line of a primary.
const MAX_LINE: usize = 64 * 1024;
/// The longest reply to a probe.
const MAX_PROBE_REPLY: usize = 1 << 20;
/// The length of the mark at the end of a payload of unknown length.
const MARK: usize = 40;

/// What a replica says about itself.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The arguments of `AUTH`, as [`config::Config::peer_logins`] gives them. Each is tried if the last is refused.
    pub logins: Vec<Vec<Vec<u8>>>,
    /// For a login as `_member`.
    pub context: challenge::Context,
    /// The port that clients of this replica use.
    pub port: u16,
    /// The address to announce, if it is not the connection's.
    pub ip: Option<Vec<u8>>,
    /// The newest version whose data can be read.
    pub version: String,
    /// Its name in its cluster, if it is a node of one.
    pub node_id: Option<Vec<u8>>,
    /// The primary is a replica of ours so far, and is to take over.
    pub take_over: bool,
    /// It offers a dual-channel sync.
    pub dual_channel: bool,
    /// The best codec that it accepts.
    pub codec: Option<Codec>,
    /// It has `shared-config yes`.
    pub shares_config: bool,
    /// The handshake omits PING, because a primary at `maxclients` takes that for an application's command.
    pub skips_ping: bool,
    /// The history that is here already, and up to where.
    pub resume: Option<(ReplId, ReplOffset)>,
    /// The chain of its replication IDs.
    pub history: Option<History>,
    /// Commands to send before PSYNC. Each must reply with a bulk string or a single line.
    pub probes: Vec<Vec<String>>,
}

/// What whoever drives the link is to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Send this to the primary.
    Send(Vec<u8>),
    /// Write this log line.
    Log(String),
    /// The replies to [`Settings::probes`], in order; `None` for an error. The driver calls [`Link::proceed`] or ends the link.
    Probed(Vec<Option<Vec<u8>>>),
    /// The primary's history, which precedes its answer to PSYNC.
    History(Box<History>),
    /// The data will be replaced by a snapshot of this position.
    Full(ReplId, ReplOffset),
    /// The primary asks for a second connection.
    OpenChannel,
    /// On that connection: the position of the snapshot, and the connection's client ID at the primary.
    EndOffset(ReplId, ReplOffset, u64),
    /// The snapshot comes now: so many bytes, or an unknown number.
    Head(Option<u64>),
    /// Bytes of the snapshot.
    Payload(Vec<u8>),
    /// The snapshot is complete.
    Loaded,
    /// The stream goes on where it was cut, from now on under this id, if it is told.
    Continue(Option<ReplId>),
    /// The primary was asked to take over, and has not.
    NotTaken,
    /// Bytes of the stream.
    Stream(Vec<u8>),
    /// The connection is of no use; the reason is for the log.
    Fail(String),
    /// The same, because the primary has too many clients. The next attempt should set [`Settings::skips_ping`].
    Crowded(String),
}

#[derive(Debug)]
enum State {
    Ping,
    /// The position of the login that was sent, and whether the primary has answered `PING` without one.
    Auth {
        at: usize,
        is_open: bool,
        attempt: Box<Attempt>,
    },
    /// So many replies to REPLCONF are to come.
    Conf(usize),
    /// The first line of a probe's reply is awaited.
    Probe,
    /// This many bytes of a probe's bulk string are still to come.
    ProbeBody(usize),
    /// The driver has yet to call [`Link::proceed`].
    Probed,
    Psync,
    /// The driver has yet to call [`Link::resume_at`].
    Parked,
    EndOffset,
    /// The head of the payload is awaited.
    Head,
    Sized(u64),
    /// A payload that ends with this mark; what may be its beginning is kept back.
    Marked([u8; MARK], Vec<u8>),
    Stream,
    Over,
}

/// See the head of this file.
#[derive(Debug)]
pub struct Link {
    settings: Settings,
    is_channel: bool,
    state: State,
    line: Vec<u8>,
    replies: Vec<Option<Vec<u8>>>,
}

impl Link {
    /// The connection stands.
    pub fn connected(settings: Settings, out: &mut Vec<Action>) -> Self {
        Link::begin(settings, false, out)
    }

    fn begin(settings: Settings, is_channel: bool, out: &mut Vec<Action>) -> Self {
        let mut link = Link { settings, is_channel, state: State::Ping, line: Vec::new(), replies: Vec::new() };
        if link.settings.skips_ping {
            link.log_in(0, false, out);
        } else {
            send(out, &[b"PING"]);
        }
        link
    }

    /// The second connection of this link stands.
    pub fn channel(&self, out: &mut Vec<Action>) -> Self {
        let settings = Settings { probes: Vec::new(), history: None, ..self.settings.clone() };
        Link::begin(settings, true, out)
    }

    /// Asks for the stream that follows the snapshot of [`Action::EndOffset`].
    pub fn resume_at(&mut self, id: ReplId, offset: ReplOffset, client: u64, out: &mut Vec<Action>) {
        send(out, &[b"REPLCONF", b"set-rdb-client-id", client.to_string().as_bytes()]);
        self.settings = Settings { resume: Some((id, offset)), ..Settings::default() };
        self.state = State::Conf(1);
    }

    /// Sends PSYNC after [`Action::Probed`].
    pub fn proceed(&mut self, out: &mut Vec<Action>) {
        if matches!(self.state, State::Probed) {
            self.ask(out);
        }
    }

    /// Whether the stream has begun.
    pub fn is_streaming(&self) -> bool {
        matches!(self.state, State::Stream)
    }

    /// Takes bytes of the primary.
    pub fn handle(&mut self, mut bytes: &[u8], out: &mut Vec<Action>) {
        while !bytes.is_empty() {
            match &mut self.state {
                State::Over => return,
                State::Stream => {
                    out.push(Action::Stream(bytes.to_vec()));
                    return;
                }
                State::ProbeBody(left) => {
                    let (now, rest) = bytes.split_at(bytes.len().min(*left));
                    *left -= now.len();
                    let done = *left == 0;
                    if let Some(Some(reply)) = self.replies.last_mut() {
                        reply.extend_from_slice(now);
                    }
                    bytes = rest;
                    if done {
                        self.next_probe(out);
                    }
                }
                State::Sized(left) => {
                    let take = usize::try_from(*left).unwrap_or(usize::MAX).min(bytes.len());
                    let (now, rest) = bytes.split_at(take);
                    *left -= take as u64;
                    let done = *left == 0;
                    out.push(Action::Payload(now.to_vec()));
                    bytes = rest;
                    if done {
                        self.loaded(out);
                    }
                }
                State::Marked(mark, kept) => {
                    kept.extend_from_slice(bytes);
                    if let Some(at) = memchr::memmem::find(kept, mark.as_slice()) {
                        let rest = kept.split_off(at + MARK);
                        kept.truncate(at);
                        out.push(Action::Payload(std::mem::take(kept)));
                        self.loaded(out);
                        if !rest.is_empty() {
                            out.push(Action::Stream(rest));
                        }
                        return;
                    }
                    let sure = kept.len().saturating_sub(MARK - 1);
                    if sure > 0 {
                        let later = kept.split_off(sure);
                        out.push(Action::Payload(std::mem::replace(kept, later)));
                    }
                    return;
                }
                _ => {
                    let end = memchr::memchr(b'\n', bytes);
                    let (now, rest) = bytes.split_at(end.map_or(bytes.len(), |at| at + 1));
                    self.line.extend_from_slice(now);
                    bytes = rest;
                    if end.is_some() {
                        let mut line = std::mem::take(&mut self.line);
                        while line.last().is_some_and(|b| matches!(b, b'\n' | b'\r')) {
                            line.pop();
                        }
                        if !line.is_empty() {
                            self.reply(&line, out);
                        }
                    } else if self.line.len() > MAX_LINE {
                        return self.fail("the primary sends a line without an end".to_owned(), out);
                    }
                }
            }
        }
    }

    fn loaded(&mut self, out: &mut Vec<Action>) {
        out.push(Action::Loaded);
        self.state = State::Stream;
    }

    fn fail(&mut self, why: String, out: &mut Vec<Action>) {
        self.state = State::Over;
        out.push(Action::Fail(why));
    }

    fn reply(&mut self, line: &[u8], out: &mut Vec<Action>) {
        let text = String::from_utf8_lossy(line).into_owned();
        let refused = line.first() == Some(&b'-');
        match &mut self.state {
            State::Ping | State::Auth { .. } | State::Conf(_) if refused && is_connection_limit(&line[1..]) => {
                self.state = State::Over;
                out.push(Action::Crowded(log_text::replica::ping_refused(&text)));
            }
            State::Ping => {
                let to_log_in = ["-NOAUTH", "-NOPERM", "-ERR operation not permitted"];
                // A primary that admits only `_member` so far says that it is loading, or in protected mode.
                let is_protected = &line[usize::from(refused)..] == resp::error::config::shared::MEMBER_ONLY.text();
                let may_be_gated = self.is_member_login(0) && (text.starts_with("-LOADING") || is_protected);
                if refused && !may_be_gated && !to_log_in.iter().any(|start| text.starts_with(start)) {
                    return self.fail(log_text::replica::ping_refused(&text), out);
                }
                out.push(Action::Log(log_text::replica::PONG.to_owned()));
                self.log_in(0, !refused, out);
            }
            State::Auth { at, is_open, attempt } => {
                let (at, is_open, body) = (*at, *is_open, line[1..].to_vec());
                let text = match attempt.answer(if refused { Value::Error(body) } else { Value::Simple(body) }) {
                    Step::Send(command) => return send(out, &Vec::from_iter(command.iter().map(Vec::as_slice))),
                    Step::Done(Value::Error(why)) => format!("-{}", String::from_utf8_lossy(&why)),
                    Step::Done(_) => return self.introduce(out),
                };
                // Redis and Valkey do not know `_member`, and may need no login.
                match self.is_member_login(at) {
                    is_member if at + 1 < self.settings.logins.len() || is_member && is_open => {
                        self.log_in(at + 1, is_open, out);
                    }
                    true => self.fail(log_text::replica::member_refused(&text), out),
                    false => self.fail(log_text::replica::auth_refused(&text), out),
                }
            }
            // Who does not know an option does without it.
            State::Conf(left) => {
                *left -= 1;
                if *left == 0 {
                    self.probe(out);
                }
            }
            State::Probe => self.probe_answered(line, &text, out),
            State::EndOffset => self.end_offset(line, &text, out),
            State::Probed | State::Parked => self.fail(log_text::replica::unexpected_reply(&text), out),
            State::Psync => self.answered(line, &text, out),
            State::Head => self.head(line, &text, out),
            State::ProbeBody(_) | State::Sized(_) | State::Marked(..) | State::Stream | State::Over => {}
        }
    }

    fn log_in(&mut self, at: usize, is_open: bool, out: &mut Vec<Action>) {
        let Some(login) = self.settings.logins.get(at) else { return self.introduce(out) };
        let (attempt, command) = Attempt::begin(&self.settings.context, login);
        send(out, &Vec::from_iter(command.iter().map(Vec::as_slice)));
        self.state = State::Auth { at, is_open, attempt: Box::new(attempt) };
    }

    fn is_member_login(&self, at: usize) -> bool {
        self.settings.logins.get(at).is_some_and(|login| login::is_member(login))
    }

    fn introduce(&mut self, out: &mut Vec<Action>) {
        let port = self.settings.port.to_string();
        let mut replies = 3;
        send(out, &[b"REPLCONF", b"listening-port", port.as_bytes()]);
        if let Some(ip) = &self.settings.ip {
            send(out, &[b"REPLCONF", b"ip-address", ip]);
            replies += 1;
        }
        let mut capabilities = vec![&b"eof"[..], b"psync2"];
        capabilities.extend(keyspace::RdbFeatures::EXTENSIONS.types().map(|known| known.capability.as_bytes()));
        if command::family::all().any(|family| !family.aux.is_empty()) {
            capabilities.extend(crate::announced::CATALOGS.map(|(_, word, _)| word));
        }
        capabilities.dedup();
        capabilities.push(keyspace::RdbFeatures::MEMBER_TIMES_CAPABILITY.as_bytes());
        capabilities.push(b"verifies-primary");
        let release = [crate::announced::RELEASE, env!("CARGO_PKG_VERSION")].concat();
        capabilities.extend([crate::announced::SITE_SPLICES, release.as_bytes()]);
        capabilities.extend(self.settings.shares_config.then_some(crate::announced::SHARED_CONFIG));
        capabilities.extend(crate::compression::capabilities(self.settings.codec).into_iter().map(str::as_bytes));
        let history = self.settings.history.map(|history| format!("{}{history}", crate::announced::HISTORY));
        capabilities.extend(history.as_ref().map(String::as_bytes));
        let dual = (self.settings.dual_channel && !self.is_channel).then_some(&b"dual-channel"[..]);
        let words = capabilities.into_iter().chain(dual).flat_map(|name| [&b"capa"[..], name]);
        let words = words.chain([&b"rdb-only"[..], b"1", b"rdb-channel", b"1"].into_iter().filter(|_| self.is_channel));
        send(out, &[&b"REPLCONF"[..]].into_iter().chain(words).collect::<Vec<_>>());
        send(out, &[b"REPLCONF", b"version", self.settings.version.as_bytes()]);
        if let Some(id) = &self.settings.node_id {
            send(out, &[b"REPLCONF", b"set-cluster-node-id", id]);
            replies += 1;
        }
        self.state = State::Conf(replies);
    }

    fn probe(&mut self, out: &mut Vec<Action>) {
        if self.settings.probes.is_empty() {
            return self.ask(out);
        }
        for probe in &self.settings.probes {
            send(out, &probe.iter().map(|word| word.as_bytes()).collect::<Vec<_>>());
        }
        self.state = State::Probe;
    }

    fn probe_answered(&mut self, line: &[u8], text: &str, out: &mut Vec<Action>) {
        let length = line.strip_prefix(b"$").and_then(resp::integer::parse).and_then(|n| usize::try_from(n).ok());
        match length {
            // Any other error means that the primary lacks the probe or forbids it, on which a replica may act for good.
            None if text.starts_with("-LOADING") || text.starts_with("-BUSY") => {
                self.fail(format!("The primary cannot be verified yet: {text}"), out);
            }
            Some(length) if length > MAX_PROBE_REPLY => self.fail(log_text::replica::unexpected_reply(text), out),
            Some(length) if length > 0 => {
                self.replies.push(Some(Vec::new()));
                self.state = State::ProbeBody(length);
            }
            _ => {
                self.replies.push(line.strip_prefix(b"+").map(<[u8]>::to_vec));
                self.next_probe(out);
            }
        }
    }

    fn next_probe(&mut self, out: &mut Vec<Action>) {
        self.state = State::Probe;
        if self.replies.len() == self.settings.probes.len() {
            self.state = State::Probed;
            out.push(Action::Probed(std::mem::take(&mut self.replies)));
        }
    }

    fn end_offset(&mut self, line: &[u8], text: &str, out: &mut Vec<Action>) {
        let number = |word: &[u8]| u64::try_from(resp::integer::parse(word)?).ok();
        let words: Vec<_> = line.strip_prefix(b"$ENDOFF:").unwrap_or_default().split(|byte| *byte == b' ').collect();
        let fields = match words[..] {
            [offset, id, _database, client] => (number(offset), ReplId::parse(id), number(client)),
            _ => Default::default(),
        };
        let (Some(offset), Some(id), Some(client)) = fields else {
            return self.fail(log_text::replica::unexpected_reply(text), out);
        };
        out.push(Action::EndOffset(id, ReplOffset(offset), client));
        self.state = State::Head;
    }

    fn ask(&mut self, out: &mut Vec<Action>) {
        if self.is_channel {
            self.state = State::EndOffset;
            return send(out, &[b"SYNC"]);
        }
        let ask = |out: &mut Vec<Action>, id: &[u8], at: &str| match self.settings.take_over {
            true => send(out, &[b"PSYNC", id, at.as_bytes(), b"FAILOVER"]),
            false => send(out, &[b"PSYNC", id, at.as_bytes()]),
        };
        match &self.settings.resume {
            Some((id, at)) => {
                out.push(Action::Log(log_text::replica::trying_partial(&id.to_string(), at.next_byte())));
                ask(out, id.as_bytes(), &at.next_byte().to_string());
            }
            None => {
                out.push(Action::Log(log_text::replica::NO_CACHED_PRIMARY.to_owned()));
                ask(out, b"?", "-1");
            }
        }
        self.state = State::Psync;
    }

    fn answered(&mut self, line: &[u8], text: &str, out: &mut Vec<Action>) {
        let mut words = line.split(|b| *b == b' ').filter(|word| !word.is_empty());
        match words.next() {
            Some(b"+HISTORY") => match words.next().and_then(History::parse) {
                Some(history) => out.push(Action::History(Box::new(history))),
                None => self.fail(log_text::replica::unexpected_reply(text), out),
            },
            Some(b"+FULLRESYNC") => {
                let id = words.next().and_then(ReplId::parse);
                // PSYNC and ACK carry it as a signed number, which also leaves room to count on from it.
                let offset = words.next().and_then(|word| u64::try_from(resp::integer::parse(word)?).ok());
                match (id, offset) {
                    (Some(id), Some(offset)) => {
                        out.push(Action::Log(log_text::replica::full_resync(&id.to_string(), offset)));
                        out.push(Action::Full(id, ReplOffset(offset)));
                        self.state = State::Head;
                    }
                    _ => self.fail(log_text::replica::unexpected_reply(text), out),
                }
            }
            Some(b"+DUALCHANNELSYNC") if self.settings.dual_channel => {
                out.extend([Action::Log(log_text::dual_channel::OPENING.to_owned()), Action::OpenChannel]);
                self.state = State::Parked;
            }
            Some(b"+CONTINUE") if self.settings.resume.is_some() => {
                let id = words.next().and_then(ReplId::parse);
                out.push(Action::Log(log_text::replica::PARTIAL_ACCEPTED.to_owned()));
                out.push(Action::Continue(id));
                self.state = State::Stream;
            }
            _ => {
                if self.settings.take_over {
                    out.push(Action::NotTaken);
                }
                let wants_password = text.starts_with("-NOAUTH") && self.settings.logins.is_empty();
                let why =
                    if wants_password { log_text::replica::auth_missing } else { log_text::replica::unexpected_reply };
                self.fail(why(text), out);
            }
        }
    }

    fn head(&mut self, line: &[u8], text: &str, out: &mut Vec<Action>) {
        if let Some(mark) = line.strip_prefix(b"$EOF:") {
            let Ok(mark) = <[u8; MARK]>::try_from(mark) else {
                return self.fail(log_text::replica::unexpected_reply(text), out);
            };
            out.push(Action::Head(None));
            self.state = State::Marked(mark, Vec::new());
            return;
        }
        let length = line.strip_prefix(b"$").and_then(|digits| std::str::from_utf8(digits).ok()?.parse::<u64>().ok());
        match length {
            Some(length) if length > 0 => {
                out.push(Action::Head(Some(length)));
                self.state = State::Sized(length);
            }
            _ => self.fail(log_text::replica::unexpected_reply(text), out),
        }
    }
}

fn send(out: &mut Vec<Action>, args: &[&[u8]]) {
    let mut bytes = Vec::new();
    encode::command(&mut bytes, args);
    out.push(Action::Send(bytes));
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const ID: &str = "0123456789012345678901234567890123456789";

    fn talk(settings: Settings, primary: &[u8], step: usize) -> Vec<Action> {
        let mut out = Vec::new();
        let mut link = Link::connected(settings, &mut out);
        primary.chunks(step).for_each(|chunk| link.handle(chunk, &mut out));
        out.retain(|action| !matches!(action, Action::Log(_)));
        // Bytes that were cut by the network are put together again.
        let mut merged: Vec<Action> = Vec::new();
        for action in out {
            match (merged.last_mut(), action) {
                (Some(Action::Payload(all)), Action::Payload(more)) => all.extend(more),
                (Some(Action::Stream(all)), Action::Stream(more)) => all.extend(more),
                (_, action) => merged.push(action),
            }
        }
        merged.retain(|action| !matches!(action, Action::Send(_)));
        merged
    }

    #[test]
    fn a_full_sync_of_known_and_of_unknown_length() {
        let id = ReplId::parse(ID.as_bytes()).expect("an id");
        let start = format!("+PONG\r\n+OK\r\n-ERR\r\n+OK\r\n\n\n+FULLRESYNC {ID} 7\r\n\n");
        let mark = "m".repeat(MARK);
        let payloads = [("$5\r\nhello".to_owned(), Some(5)), (format!("$EOF:{mark}\r\nhello{mark}"), None)];
        for (payload, length) in payloads {
            for step in [1, 3, 1000] {
                let actions = talk(Settings::default(), format!("{start}{payload}stream").as_bytes(), step);
                let expected = [
                    Action::Full(id, ReplOffset(7)),
                    Action::Head(length),
                    Action::Payload(b"hello".to_vec()),
                    Action::Loaded,
                    Action::Stream(b"stream".to_vec()),
                ];
                assert_eq!(actions, expected, "{payload} {step}");
            }
        }
    }

    #[test]
    fn a_partial_sync_names_the_next_byte() {
        let id = ReplId::parse(ID.as_bytes()).expect("an id");
        let settings = Settings { resume: Some((id, ReplOffset(41))), ..Settings::default() };
        let mut out = Vec::new();
        let mut link = Link::connected(settings, &mut out);
        link.handle(b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n", &mut out);
        let Some(Action::Send(sent)) = out.last() else { panic!("{out:?}") };
        assert!(String::from_utf8_lossy(sent).ends_with("$2\r\n42\r\n"));
        out.clear();
        link.handle(b"+CONTINUE\r\nPING\r\n", &mut out);
        assert_eq!(out[1..], [Action::Continue(None), Action::Stream(b"PING\r\n".to_vec())]);
        assert!(link.is_streaming());
    }

    #[test]
    fn a_primary_that_is_to_take_over_may_refuse() {
        let id = ReplId::parse(ID.as_bytes()).expect("an id");
        let settings = Settings { take_over: true, resume: Some((id, ReplOffset(41))), ..Settings::default() };
        let mut out = Vec::new();
        let mut link = Link::connected(settings.clone(), &mut out);
        link.handle(b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n", &mut out);
        let Some(Action::Send(sent)) = out.last() else { panic!("{out:?}") };
        assert!(String::from_utf8_lossy(sent).ends_with("$2\r\n42\r\n$8\r\nFAILOVER\r\n"));
        let refused = talk(settings, b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-NOPERM no\r\n", 1000);
        assert_matches!(&refused[..], [Action::NotTaken, Action::Fail(_)], "{refused:?}");
    }

    #[test]
    fn an_offset_from_which_nobody_can_count_on_is_refused() {
        let primary = format!("+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+FULLRESYNC {ID} {}\r\n", u64::MAX);
        let actions = talk(Settings::default(), primary.as_bytes(), 1000);
        assert_matches!(&actions[..], [Action::Fail(_)], "{actions:?}");
    }

    #[test]
    fn psync_waits_until_the_probes_are_judged() {
        let settings = Settings {
            probes: vec![vec!["CLUSTER".into(), "MYID".into()], vec!["INFO".into()]],
            ..Settings::default()
        };
        let primary = b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-NOPERM no\r\n$8\r\na:1\r\nb:2\r\n";
        for step in [1, 3, 1000] {
            let replies = vec![None, Some(b"a:1\r\nb:2".to_vec())];
            assert_eq!(talk(settings.clone(), primary, step), [Action::Probed(replies)]);
        }
        let mut out = Vec::new();
        let mut link = Link::connected(settings, &mut out);
        link.handle(primary, &mut out);
        let is_psync = |action: &Action| matches!(action, Action::Send(sent) if sent.starts_with(b"*3\r\n$5\r\nPSYNC"));
        assert!(!out.iter().any(is_psync));
        link.proceed(&mut out);
        assert!(out.iter().any(is_psync));
    }

    #[test]
    fn a_primary_that_cannot_answer_yet_is_not_judged() {
        let settings = Settings { probes: vec![vec!["REPLCONF".into(), "durability".into()]], ..Settings::default() };
        for error in ["-LOADING Redis is loading the dataset in memory", "-BUSY Redis is busy running a script"] {
            let primary = format!("+PONG\r\n+OK\r\n+OK\r\n+OK\r\n{error}\r\n");
            let actions = talk(settings.clone(), primary.as_bytes(), 1000);
            assert_matches!(&actions[..], [Action::Fail(why)] if why.contains(error), "{actions:?}");
        }
    }

    #[test]
    fn a_dual_channel_sync_asks_for_the_stream_after_the_snapshot() {
        const HANDSHAKE: &str = "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n";
        let (id, mut out) = (ReplId::parse(ID.as_bytes()).expect("an id"), Vec::new());
        let sent = |out: &mut Vec<Action>| -> String {
            let bytes = out.drain(..).filter_map(|it| if let Action::Send(bytes) = it { Some(bytes) } else { None });
            let text = String::from_utf8_lossy_owned(bytes.collect::<Vec<_>>().concat());
            text.split("\r\n").filter(|line| !line.starts_with(['*', '$'])).collect::<Vec<_>>().join(" ")
        };
        let mut main = Link::connected(Settings { dual_channel: true, ..Settings::default() }, &mut out);
        main.handle(format!("{HANDSHAKE}+DUALCHANNELSYNC\r\n").as_bytes(), &mut out);
        assert_eq!(out.last(), Some(&Action::OpenChannel));
        assert!(sent(&mut out).contains("capa dual-channel"));
        for (line, is_good) in [(format!("7 {ID} -1 42"), true), (format!("-7 {ID} 0 42"), false), ("7".into(), false)]
        {
            main.channel(&mut out).handle(format!("{HANDSHAKE}\n$ENDOFF:{line}\r\n").as_bytes(), &mut out);
            assert_eq!(out.last() == Some(&Action::EndOffset(id, ReplOffset(7), 42)), is_good, "{line}");
            assert!(sent(&mut out).ends_with("rdb-only 1 rdb-channel 1 REPLCONF version  SYNC "));
        }
        main.resume_at(id, ReplOffset(7), 42, &mut out);
        main.handle(b"+OK\r\n", &mut out);
        assert_eq!(sent(&mut out), format!("REPLCONF set-rdb-client-id 42 PSYNC {ID} 8 "));
        main.handle(b"+DUALCHANNELSYNC\r\n", &mut out);
        assert_matches!(out[..], [Action::Fail(_)], "the primary has lost the position: {out:?}");
    }

    #[test]
    fn a_primary_that_refuses_the_member_gets_the_next_login_or_none() {
        let sent = |logins: &[&str], primary: &str| {
            let logins = logins.iter().map(|login| login.split(' ').map(Vec::from).collect()).collect();
            let mut out = Vec::new();
            Link::connected(Settings { logins, ..Settings::default() }, &mut out).handle(primary.as_bytes(), &mut out);
            match out.pop() {
                Some(Action::Send(bytes)) => String::from_utf8_lossy_owned(bytes),
                other => format!("{other:?}"),
            }
        };
        assert!(sent(&["_member a", "second"], "-NOAUTH\r\n-WRONGPASS\r\n").ends_with("second\r\n"));
        assert!(sent(&["_member a"], "+PONG\r\n-WRONGPASS\r\n").contains("REPLCONF"));
        let denied = String::from_utf8_lossy(resp::error::config::shared::MEMBER_ONLY.text()).into_owned();
        assert!(sent(&["_member a"], &format!("-{denied}\r\n")).contains("CHALLENGE"));
        assert!(sent(&["_member a"], "-LOADING\r\n").contains("CHALLENGE"));
        assert!(sent(&["_member a"], "-NOAUTH\r\n-ERR syntax error\r\n").contains("was not sent"));
        assert!(sent(&["_member a"], "-NOAUTH\r\n-WRONGPASS\r\n").contains("'member-password'"));
        assert!(sent(&["second"], "+PONG\r\n-ERR\r\n").contains("'primaryauth'"));
    }

    #[test]
    fn a_refused_password_ends_it() {
        let settings = Settings { logins: vec![vec![b"x".to_vec()]], ..Settings::default() };
        let actions = talk(settings, b"-NOAUTH\r\n-WRONGPASS no\r\n+OK\r\n", 1000);
        assert_matches!(&actions[..], [Action::Fail(why)] if why.contains("Unable to AUTH"), "{actions:?}");
    }
}
