//! What a server remembers of its Sentinels, and when their hellos confirm its role. No I/O.
//!
//! A hello names the primary and the newest epoch that its Sentinel knows. An election needs the votes of a majority, and a vote
//! begins a new epoch. So if a majority names this server in the epoch that it knew, no other server has been elected. A later epoch
//! means that there was an election, perhaps a failed one, and its outcome is awaited.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use resp::inline;
use roster::weaken::{Rule, is_weak};

use crate::hello::Hello;

/// When nobody has been heard for so long after the start, nobody watches any more.
const SILENCE_MS: i64 = 10_000;
/// How long the result of an election can take to arrive. A primary waits no longer than this after a stall.
const ELECTION_MS: i64 = 5_000;
/// So long is waited for REPLICAOF after the last word that another server leads, and for a majority.
const DOUBT_MS: i64 = 30_000;
/// Who has not been heard for so long does not watch any more.
pub(super) const GONE_MS: i64 = 600_000;
/// A Sentinel that has been silent for this long, while others are heard, has been removed or replaced.
pub(super) const LEFT_MS: i64 = 15_000;
/// After a stall, hellos confirm nothing for this long: they were sent before it ended.
const BACKLOG_MS: i64 = 200;
/// This many Sentinels are a deployment of their own, whatever Sentinels there were before.
const FULL_SET: usize = 3;
/// An address by which nobody has come, as behind a proxy, is this server's when it has been named for so long.
const STEADY_MS: i64 = 10_000;
/// When a file that could not be written is tried again.
const RETRY_MS: i64 = 60_000;

const MOST_GROUPS: usize = 8;
const MOST_SENTINELS: usize = 64;

const HEAD: &[u8] =
    b"# The Sentinels that monitor this server. After a restart a primary holds its writes until they confirm its role.\n";

/// Begins the line that lists the Sentinels of a server in any role.
const WATCHERS: &[u8] = b"watchers ";
/// Begins the line that says where the data files ended at a clean shutdown. Earlier releases skip it as a comment.
const LEFT_AT: &[u8] = b"# shutdown ";

type Name = Vec<u8>;
type Id = Vec<u8>;

/// How a group is known to those who watch it.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Group {
    host: Vec<u8>,
    port: u16,
    config_epoch: u64,
    /// The latest epoch whose election is over: it was heard of long ago, and this server still leads.
    epoch: u64,
    /// A later one, and since when it is heard of.
    next: Option<(u64, i64)>,
    /// When each was last heard.
    sentinels: BTreeMap<Id, i64>,
}

impl Group {
    fn of(hello: &Hello<'_>) -> Group {
        Group {
            host: hello.primary_host.to_vec(),
            port: hello.primary_port,
            config_epoch: hello.config_epoch,
            epoch: hello.config_epoch,
            next: None,
            sentinels: BTreeMap::new(),
        }
    }

    fn note_epoch(&mut self, now: i64, epoch: u64) {
        match self.next {
            _ if epoch <= self.epoch => {}
            Some((next, since)) if next == epoch => {
                if now - since >= ELECTION_MS {
                    self.epoch = epoch;
                }
            }
            Some((next, _)) if next > epoch => {}
            _ => self.next = Some((epoch, now)),
        }
    }

    /// Whether a hello names the same server.
    fn is_named(&self, hello: &Hello<'_>) -> bool {
        self.config_epoch == hello.config_epoch || self.host == hello.primary_host && self.port == hello.primary_port
    }

    fn majority(&self) -> usize {
        self.sentinels.len() / 2 + 1
    }
}

/// A server that has come back and waits for their word.
#[derive(Debug)]
struct Back {
    since: i64,
    /// Earlier hellos confirm nothing.
    listens_from: i64,
    /// Who has named this server; whether no election was known to them.
    named: BTreeMap<(Name, Id), bool>,
    /// Since when a majority has, with or without elections.
    agreed: Option<i64>,
    /// When another server was last said to lead.
    replaced: Option<i64>,
    /// The stall that began the wait.
    stall: Option<i64>,
    /// The process has not restarted.
    is_running: bool,
}

impl Back {
    fn new(since: i64) -> Back {
        let named = BTreeMap::new();
        Back { since, listens_from: i64::MIN, named, agreed: None, replaced: None, stall: None, is_running: false }
    }
}

/// A Sentinel that publishes hellos on this server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Watcher {
    pub heard: i64,
    /// Its IP address, and the address at which it reached this server.
    pub route: Option<(IpAddr, SocketAddr)>,
}

/// Why a server that waited goes on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    /// Most of those who watch say that it is the primary.
    Confirmed,
    /// Nobody speaks, or too few.
    Silence,
}

#[derive(Default, Debug)]
pub(super) struct Memory {
    pub watchers: BTreeMap<Id, Watcher>,
    /// The server has a group or `durability replicated`.
    pub has_roster: bool,
    /// This process leads a group, in a reign that its Sentinels have decided as witnesses.
    pub leads_group: bool,
    /// What follows [`LEFT_AT`] in the file.
    pub left_at: Option<Vec<u8>>,
    groups: BTreeMap<Name, Group>,
    /// Groups whose primary may be this server, since when.
    maybe: BTreeMap<Name, (Group, i64)>,
    back: Option<Back>,
    /// The file's name and content, as on disk.
    written: Option<(Name, Vec<u8>)>,
    /// Whether that content has a group.
    has_written_groups: bool,
    /// When writing the file last failed.
    failed: Option<i64>,
    /// The first and the last check for silent Sentinels since the process last stalled.
    checks: Option<(i64, i64)>,
}

impl Memory {
    /// Reads the file of the previous run. A primary that it shows to have been monitored begins to wait.
    pub fn load(&mut self, now: i64, file: Name, text: Vec<u8>, is_primary: bool) {
        let lines = text.split(|byte| *byte == b'\n').filter_map(|line| line.strip_prefix(WATCHERS));
        let listed = lines.flat_map(|line| line.split(|byte| *byte == b' '));
        let groups = Memory::parse(&text, now);
        let all = listed.chain(groups.values().flat_map(|group| group.sentinels.keys().map(Vec::as_slice)));
        let ids = all.filter(|id| id.len() == 40 && id.iter().all(u8::is_ascii_alphanumeric)).take(MOST_SENTINELS);
        self.watchers = ids.map(|id| (id.to_vec(), Watcher { heard: now, route: None })).collect();
        self.has_written_groups = !groups.is_empty();
        self.left_at = text.split(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(LEFT_AT)).map(Vec::from);
        self.written = Some((file, text));
        if is_primary && !groups.is_empty() {
            (self.groups, self.back) = (groups, Some(Back::new(now)));
        }
    }

    /// A Sentinel has published a hello here.
    pub fn note_watcher(&mut self, id: &[u8], watcher: Watcher) {
        if self.watchers.len() < MOST_SENTINELS || self.watchers.contains_key(id) {
            self.watchers.insert(id.to_vec(), watcher);
        }
    }

    /// When the last hello arrived, or the file was read.
    pub fn last_heard(&self) -> Option<i64> {
        self.watchers.values().map(|watcher| watcher.heard).max()
    }

    /// Whether Sentinels are monitoring this primary, and so could replace it.
    pub fn is_monitored(&self, now: i64) -> bool {
        !self.groups.is_empty() && self.last_heard().is_some_and(|heard| now - heard < SILENCE_MS)
    }

    /// Whether writes wait for the Sentinels.
    pub fn waits(&self) -> bool {
        self.back.is_some()
    }

    /// Why they do.
    pub fn cause(&self) -> Option<&'static str> {
        self.back.as_ref().map(|back| match back.replaced {
            Some(_) => log_text::wait::REPLACED,
            None if back.is_running => log_text::wait::STALLED,
            None => log_text::wait::RESTARTED,
        })
    }

    /// The process has stalled, so earlier confirmations count no longer. False if this `stall` is known already.
    pub fn wait_after_stall(&mut self, now: i64, stall: i64) -> bool {
        if self.back.as_ref().is_some_and(|back| back.stall == Some(stall)) || is_weak(Rule::Hold) {
            return false;
        }
        let is_running = self.back.as_ref().is_none_or(|back| back.is_running);
        let replaced = self.back.as_ref().and_then(|back| back.replaced).map(|_| now);
        self.back =
            Some(Back { listens_from: now + BACKLOG_MS, replaced, stall: Some(stall), is_running, ..Back::new(now) });
        true
    }

    /// Ends the wait. If no Sentinel has spoken since a restart, the next restart does not wait either.
    pub fn stop_waiting(&mut self, now: i64, outcome: Option<Outcome>) {
        let Some(back) = self.back.take() else { return };
        if outcome == Some(Outcome::Silence) && back.named.is_empty() && !back.is_running {
            self.groups.clear();
        }
        for (name, group) in &mut self.groups {
            let named = back.named.keys().filter(|(of, _)| of == name).map(|(_, id)| (id.clone(), now));
            group.sentinels.values_mut().for_each(|heard| *heard = now);
            group.sentinels.extend(named.take(MOST_SENTINELS.saturating_sub(group.sentinels.len())));
        }
    }

    /// This server is a replica.
    pub fn forget_groups(&mut self) {
        (self.groups, self.maybe, self.back, self.left_at) = Default::default();
    }

    /// Whether a hello shows that a known Sentinel has moved on to another primary. If so, writes wait from now on.
    pub fn is_replaced_by(&mut self, now: i64, hello: &Hello<'_>) -> bool {
        let is_newer = |group: &Group| {
            group.sentinels.contains_key(hello.runid)
                && hello.config_epoch > group.config_epoch
                && !group.is_named(hello)
        };
        let is_replaced = self.back.is_none() && self.groups.get(hello.group).is_some_and(is_newer);
        if is_replaced {
            self.back = Some(Back { replaced: Some(now), ..Back::new(now) });
        }
        is_replaced
    }

    /// A hello on a primary. `reached`: the Sentinel is connected to the address that it names.
    pub fn hear(&mut self, now: i64, hello: &Hello<'_>, reached: bool) {
        if self.back.is_some() {
            return self.hear_back(now, hello);
        }
        let name = hello.group;
        if !self.groups.get(name).is_some_and(|group| group.is_named(hello)) {
            // Another server, or an address of ours that was not known.
            let (group, since) = self.maybe.get(name).cloned().unwrap_or_else(|| (Group::of(hello), now));
            let since = if group.is_named(hello) { since } else { now };
            if !reached && now - since < STEADY_MS {
                if self.maybe.len() < MOST_GROUPS || self.maybe.contains_key(name) {
                    self.maybe.insert(name.to_vec(), (Group::of(hello), since));
                }
                return;
            }
            if self.groups.len() >= MOST_GROUPS && !self.groups.contains_key(name) {
                return;
            }
            self.groups.insert(name.to_vec(), Group::of(hello));
        }
        self.maybe.remove(name);
        let Some(group) = self.groups.get_mut(name) else { return };
        group.host = hello.primary_host.to_vec();
        group.port = hello.primary_port;
        group.config_epoch = group.config_epoch.max(hello.config_epoch);
        group.epoch = group.epoch.max(group.config_epoch);
        group.note_epoch(now, hello.current_epoch);
        if group.sentinels.len() < MOST_SENTINELS || group.sentinels.contains_key(hello.runid) {
            group.sentinels.insert(hello.runid.to_vec(), now);
        }
    }

    fn hear_back(&mut self, now: i64, hello: &Hello<'_>) {
        let (Some(back), Some(group)) = (&mut self.back, self.groups.get(hello.group)) else { return };
        if group.is_named(hello) {
            let by = (hello.group.to_vec(), hello.runid.to_vec());
            // A new Sentinel cannot know whether its predecessors held an election.
            let is_calm = group.sentinels.contains_key(hello.runid) && hello.current_epoch <= group.epoch;
            if now >= back.listens_from && back.named.len() < MOST_GROUPS * MOST_SENTINELS {
                back.named.insert(by, is_calm);
            }
        } else if hello.config_epoch > group.config_epoch {
            back.replaced = Some(now);
        }
    }

    /// Whether a server that has come back may go on, and why.
    pub fn outcome(&mut self, now: i64) -> Option<Outcome> {
        let back = self.back.as_mut()?;
        if back.replaced.is_some_and(|at| now - at < DOUBT_MS) {
            return None;
        }
        let named = |name: &Name, calm: bool| {
            back.named.iter().filter(|((group, _), was_calm)| group == name && (**was_calm || !calm)).count()
        };
        // That decision came after the restart, and no election can replace such a primary with a copy that lacks its writes.
        let is_elected = self.leads_group && back.stall.is_none() && back.replaced.is_none();
        if is_elected || self.groups.iter().any(|(name, group)| named(name, true) >= group.majority()) {
            return Some(Outcome::Confirmed);
        }
        // The file may still list Sentinels that have been replaced.
        let enough = |group: &Group| group.majority().min(FULL_SET);
        let agree = self.groups.iter().any(|(name, group)| named(name, false) >= enough(group));
        if agree && now - *back.agreed.get_or_insert(now) >= ELECTION_MS {
            return Some(Outcome::Confirmed);
        }
        let limit = match back.replaced {
            None if back.is_running && !self.has_roster => ELECTION_MS,
            None if back.named.is_empty() => SILENCE_MS,
            _ => DOUBT_MS,
        };
        (now - back.since >= limit).then_some(Outcome::Silence)
    }

    fn text(&self) -> Vec<u8> {
        let mut text = HEAD.to_vec();
        for (name, group) in &self.groups {
            inline::quote(&mut text, name);
            text.push(b' ');
            inline::quote(&mut text, &group.host);
            text.extend(format!(" {} {} {}", group.port, group.config_epoch, group.epoch).bytes());
            for id in group.sentinels.keys() {
                text.push(b' ');
                text.extend_from_slice(id);
            }
            text.push(b'\n');
        }
        if !self.watchers.is_empty() {
            text.extend_from_slice(WATCHERS);
            text.extend(self.watchers.keys().cloned().collect::<Vec<_>>().join(&b' '));
            text.push(b'\n');
        }
        text.extend(self.left_at.iter().flat_map(|position| [LEFT_AT, position, b"\n"].concat()));
        text
    }

    /// What a file tells; lines that say nothing are left out.
    fn parse(text: &[u8], now: i64) -> BTreeMap<Name, Group> {
        let line = |line: &[u8]| {
            let words = inline::split_owned(line).ok()?;
            let [name, host, port, config_epoch, epoch, sentinels @ ..] = words.as_slice() else { return None };
            let number = |word: &[u8]| resp::integer::parse(word).and_then(|n| u64::try_from(n).ok());
            let sentinels: BTreeMap<Id, i64> =
                sentinels.iter().take(MOST_SENTINELS).map(|id| (id.clone(), now)).collect();
            let group = Group {
                host: host.clone(),
                port: u16::try_from(number(port)?).ok()?,
                config_epoch: number(config_epoch)?,
                epoch: number(epoch)?,
                next: None,
                sentinels,
            };
            (!group.sentinels.is_empty()).then(|| (name.clone(), group))
        };
        let lines = text.split(|byte| *byte == b'\n').filter(|line| !line.starts_with(b"#"));
        lines.filter_map(line).take(MOST_GROUPS).collect()
    }

    /// Forgets the Sentinels that have been removed or replaced.
    pub fn forget_silent(&mut self, now: i64) {
        let newest = self.last_heard().unwrap_or(now);
        // A stall is no silence. A server that forgot its Sentinels over it could be taken for another group's.
        let since = self.checks.filter(|(_, last)| now - last < LEFT_MS).map_or(now, |(first, _)| first);
        self.checks = Some((since, now));
        let is_there = |heard: i64| now - heard.max(since) < GONE_MS && newest - heard < LEFT_MS;
        self.watchers.retain(|_, watcher| is_there(watcher.heard));
        for group in self.groups.values_mut() {
            group.sentinels.retain(|_, heard| is_there(*heard));
        }
        self.groups.retain(|_, group| !group.sentinels.is_empty());
    }

    /// The file and what is to be in it, if it is out of date.
    pub fn unwritten(&self, now: i64, file: Name) -> Option<(Name, Vec<u8>)> {
        let present = (file, self.text());
        let is_due = self.failed.is_none_or(|at| now - at >= RETRY_MS);
        (is_due && self.written.as_ref() != Some(&present)).then_some(present)
    }

    /// Records the result of writing the file. True for the first failure in a row.
    pub fn note_written(&mut self, now: i64, written: Option<(Name, Vec<u8>)>) -> bool {
        let Some(written) = written else { return self.failed.replace(now).is_none() };
        self.has_written_groups = !Memory::parse(&written.1, now).is_empty();
        (self.written, self.failed) = (Some(written), None);
        false
    }

    /// Whether there is nothing to keep up to date.
    pub fn is_blank(&self) -> bool {
        self.groups.is_empty() && self.watchers.is_empty() && self.written.is_none()
    }

    /// Whether this server would wait after a restart, or is waiting.
    pub fn is_kept(&self) -> bool {
        self.back.is_some() || !self.groups.is_empty() && self.has_written_groups && self.failed.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(n: usize) -> String {
        format!("{n:040}")
    }

    /// Sentinel `n` says who leads, and which epochs it knows.
    fn says(memory: &mut Memory, now: i64, n: usize, primary: &str, epoch: u64, config_epoch: u64) {
        let text = format!("10.0.0.9,26379,{},{epoch},mymaster,{primary},6379,{config_epoch}", id(n));
        let hello = Hello::parse(text.as_bytes()).expect("a hello");
        memory.hear(now, &hello, primary == "10.0.0.1");
    }

    /// A server that three Sentinels have watched in epoch 7, and that is back at 1000.
    fn back() -> Memory {
        let mut before = Memory::default();
        for now in [0, ELECTION_MS] {
            (1..=3).for_each(|n| says(&mut before, now, n, "10.0.0.1", 7, 3));
        }
        let groups = Memory::parse(&before.text(), 1000);
        assert_eq!(groups["mymaster".as_bytes()].sentinels.len(), 3);
        let back = Back::new(1000);
        Memory { groups, back: Some(back), ..Memory::default() }
    }

    #[test]
    fn it_goes_on_when_most_say_so_and_nobody_has_voted() {
        let mut it = back();
        says(&mut it, 1100, 1, "10.0.0.1", 7, 3);
        says(&mut it, 1100, 1, "10.0.0.1", 7, 3);
        says(&mut it, 1100, 9, "10.0.0.1", 7, 3);
        assert_eq!(it.outcome(1100), None, "one of those who are known");
        says(&mut it, 1200, 3, "10.0.0.1", 7, 3);
        assert_eq!(it.outcome(1200), Some(Outcome::Confirmed));
    }

    #[test]
    fn after_a_vote_the_outcome_is_waited_for() {
        let mut it = back();
        (1..=2).for_each(|n| says(&mut it, 1100, n, "10.0.0.1", 8, 3));
        assert_eq!(it.outcome(1100), None);
        assert_eq!(it.outcome(1100 + ELECTION_MS - 1), None);
        let mut replaced = back();
        (1..=2).for_each(|n| says(&mut replaced, 1100, n, "10.0.0.1", 8, 3));
        says(&mut replaced, 1500, 3, "10.0.0.2", 8, 8);
        assert_eq!(replaced.outcome(1100 + DOUBT_MS), None, "it will be told whom to follow");
        assert_eq!(it.outcome(1100 + ELECTION_MS), Some(Outcome::Confirmed), "nobody was elected");
    }

    #[test]
    fn a_reign_confirms_a_restart_but_neither_a_stall_nor_against_a_newer_primary() {
        let leading = || Memory { leads_group: true, ..back() };
        assert_eq!(leading().outcome(1100), Some(Outcome::Confirmed));
        let (mut stalled, mut replaced) = (leading(), leading());
        stalled.wait_after_stall(1100, 1);
        says(&mut replaced, 1100, 3, "10.0.0.2", 8, 8);
        assert_eq!([stalled.outcome(1200), replaced.outcome(1200)], [None, None]);
    }

    #[test]
    fn an_election_may_go_on_beyond_a_death() {
        let mut it = Memory::default();
        (1..=3).for_each(|n| says(&mut it, 0, n, "10.0.0.1", 3, 3));
        says(&mut it, ELECTION_MS, 1, "10.0.0.1", 8, 3);
        it.back = Some(Back::new(1000));
        (1..=3).for_each(|n| says(&mut it, 9000, n, "10.0.0.1", 8, 3));
        assert_eq!(it.outcome(9000), None);
    }

    #[test]
    fn new_sentinels_confirm_after_the_time_of_an_election() {
        let mut it = back();
        (7..=9).for_each(|n| says(&mut it, 1100, n, "10.0.0.1", 0, 0));
        assert_eq!(it.outcome(1100), None);
        assert_eq!(it.outcome(1100 + ELECTION_MS), Some(Outcome::Confirmed));
    }

    #[test]
    fn sentinels_are_forgotten_after_silence_but_not_after_a_stall() {
        let mut it = Memory::default();
        it.note_watcher(b"sentinel", Watcher { heard: 0, route: None });
        for now in [0].into_iter().chain((GONE_MS..=2 * GONE_MS).step_by(1000)) {
            it.forget_silent(now);
            assert_eq!(it.watchers.is_empty(), now == 2 * GONE_MS);
        }
    }

    #[test]
    fn nobody_is_waited_for_in_vain() {
        assert_eq!(back().outcome(1000 + SILENCE_MS - 1), None);
        assert_eq!(back().outcome(1000 + SILENCE_MS), Some(Outcome::Silence));
        let mut it = back();
        says(&mut it, 1100, 1, "10.0.0.1", 7, 3);
        assert_eq!(it.outcome(1000 + SILENCE_MS), None, "some watch, and the others may have decided without them");
        assert_eq!(it.outcome(1000 + DOUBT_MS), Some(Outcome::Silence));
    }

    #[test]
    fn a_stall_alone_holds_writes_for_the_time_of_an_election() {
        for (has_restarted, limit) in [(false, ELECTION_MS), (true, DOUBT_MS)] {
            let mut it = back();
            it.back.take_if(|_| !has_restarted);
            assert!(it.wait_after_stall(2000, 1));
            says(&mut it, 2500, 1, "10.0.0.1", 7, 3);
            assert_eq!([limit - 1, limit].map(|span| it.outcome(2000 + span)), [None, Some(Outcome::Silence)]);
        }
    }

    #[test]
    fn an_address_behind_a_proxy_is_ours_when_it_is_named_for_long() {
        let mut it = Memory::default();
        says(&mut it, 0, 1, "10.0.0.7", 7, 3);
        says(&mut it, STEADY_MS - 1, 1, "10.0.0.7", 7, 3);
        assert!(it.groups.is_empty());
        says(&mut it, STEADY_MS, 1, "10.0.0.7", 7, 3);
        assert_eq!(it.groups.len(), 1);
        // Another server leads, and this one has not been told yet.
        says(&mut it, STEADY_MS, 2, "10.0.0.8", 8, 8);
        assert_eq!(it.groups["mymaster".as_bytes()].host, b"10.0.0.7");
    }

    #[test]
    fn a_file_that_was_edited_says_what_it_can() {
        let text = format!("# x\n\"my group\" h 6379 1 2 {}\nshort\n\"open\nm h x 1 2 {}\nm h 1 1 2\n", id(1), id(1));
        let groups = Memory::parse(text.as_bytes(), 0);
        assert_eq!(groups.keys().collect::<Vec<_>>(), [b"my group"]);
    }
}
