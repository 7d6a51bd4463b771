//! Servers and witnesses around the real machines, with a stream of numbered writes in place of data.

use std::collections::{BTreeMap, VecDeque};

use journal::{History, ReplId, ReplOffset};
use roster::{
    Ack, Announcement, Contents, CopyId, Duplicate, Found, Greeting, Listed, Member, Moment, Place, Promotion, Proof,
    Roster, Settings, Standing, Stored, Witnesses,
};

pub const TIMEOUT: u64 = 1000;
const GROUP: &str = "group";

#[derive(Clone, PartialEq, Debug)]
pub enum Entry {
    Write(u64),
    /// With a number of its own, so that two histories never agree by chance.
    Heartbeat(u64, Option<Box<Announcement>>),
}

impl Entry {
    fn number(&self) -> u64 {
        let (Entry::Write(number) | Entry::Heartbeat(number, _)) = self;
        *number
    }
}

pub struct Server {
    pub member: Member,
    pub settings: Settings,
    pub is_up: bool,
    /// Whether its stream survives a crash.
    pub has_aof: bool,
    /// It has started from an image, so it may lack writes until it is verified.
    is_restored: bool,
    pub follows: Option<usize>,
    /// Set while its link is up.
    is_linked: bool,
    pub stream: Vec<Entry>,
    /// The replication IDs of that stream.
    history: History,
    /// What it reports as a member of a group.
    pub replication_id: &'static str,
    file: Option<Vec<u8>>,
    /// Writes whose reply is held, with the offset that each needs.
    held: Vec<(u64, u64)>,
    acks: VecDeque<Ack>,
    /// The primary still has the connection of its previous process, which had this copy ID.
    pub stale_link: Option<CopyId>,
    /// It reads nothing from its primary, while its witness goes on.
    pub is_stalled: bool,
}

/// A copy of a server's disk.
#[derive(Clone)]
pub struct Image(pub Vec<Entry>, pub Option<Vec<u8>>);

enum Packet {
    Request { from: usize, to: usize, text: String },
    Answer { from: usize, to: usize, text: String },
}

pub struct Model {
    pub now: u64,
    random: u64,
    pub servers: Vec<Server>,
    pub witnesses: Vec<Witnesses>,
    places: Vec<Place>,
    /// How many acknowledgements of each replica [`Model::run`] leaves on their way.
    pub acks_in_flight: usize,
    /// Servers that reach each other exchange their reports, each under its number as the address.
    pub exchanges_reports: bool,
    /// How often a copy that was no member has been made the primary.
    pub recoveries: usize,
    /// Witness `n` is in the process and the directory of server `n`.
    is_group: bool,
    /// How often a witness has found that it was rolled back.
    pub rollbacks_found: usize,
    /// A winner fetches the tails of the members that it reaches.
    pub levels: bool,
    pub cuts: usize,
    pub full_syncs: usize,
    /// The history under which each entry was appended, as an AOF records it.
    histories: BTreeMap<u64, History>,
    ids: u64,
    packets: Vec<Packet>,
    /// By witness, how long it takes to save a change of its record. Until then it neither answers nor takes requests.
    pub save_ms: BTreeMap<usize, u64>,
    /// By witness, when its save ends and the answer that waits for that.
    saving: BTreeMap<usize, (u64, Packet)>,
    /// Servers, then witnesses. Two can talk if they are on the same side.
    pub sides: Vec<u64>,
    /// Pairs on the same side that cannot talk.
    pub cut_links: Vec<[usize; 2]>,
    /// Writes whose reply has left, in the order of the stream.
    pub acknowledged: Vec<u64>,
    numbers: u64,
    pub decided: BTreeMap<(u64, u64), Roster>,
}

pub type Verdict = Result<(), String>;

impl Server {
    fn is_member_of(&self, roster: &Roster) -> bool {
        roster.members.contains(&self.member.stored().copy) && !self.member.is_behind()
    }
}

/// Server `n` runs on the node of witness `n`.
fn join_cluster(member: &mut Member, now: u64, n: usize, places: &[Place]) {
    let nodes = places.iter().enumerate().map(|(n, place)| (format!("w{n}"), place.clone()));
    member.set_cluster(now, roster::GroupId::named(GROUP.as_bytes()), format!("w{n}"), nodes.collect());
}

/// The address of server `n` is its number.
fn give_list(member: &mut Member, servers: usize, scales_copies: bool) {
    let listed = (0..servers).map(|n| Listed { address: n.to_string(), sentinel: Some(format!("w{n}")) });
    member.set_list(listed.collect(), scales_copies);
}

impl Model {
    /// Server 0 is the primary of the others.
    pub fn new(seed: u64, servers: usize, witnesses: usize, min_copies: usize) -> Model {
        let mut model = Model {
            now: 10 * TIMEOUT,
            random: seed,
            servers: Vec::new(),
            witnesses: Vec::new(),
            places: (0..witnesses).map(|n| Place { host: format!("host{n}"), ..Place::default() }).collect(),
            acks_in_flight: 0,
            exchanges_reports: false,
            recoveries: 0,
            is_group: false,
            rollbacks_found: 0,
            levels: false,
            cuts: 0,
            full_syncs: 0,
            histories: BTreeMap::new(),
            ids: 0,
            packets: Vec::new(),
            save_ms: BTreeMap::new(),
            saving: BTreeMap::new(),
            sides: vec![0; servers + witnesses],
            cut_links: Vec::new(),
            acknowledged: Vec::new(),
            numbers: 0,
            decided: BTreeMap::new(),
        };
        model.witnesses = (0..witnesses).map(|_| Witnesses::new(model.draw())).collect();
        let settings = Settings { min_copies, timeout_ms: TIMEOUT as u32, ..Settings::default() };
        for n in 0..servers {
            let server = Server {
                member: model.start(n, None, settings, n == 0),
                settings,
                is_up: true,
                has_aof: true,
                is_restored: false,
                follows: (n > 0).then_some(0),
                is_linked: false,
                stream: Vec::new(),
                history: History::new(model.new_id()),
                replication_id: "a",
                file: None,
                held: Vec::new(),
                acks: VecDeque::new(),
                stale_link: None,
                is_stalled: false,
            };
            model.servers.push(server);
        }
        model
    }

    /// A group with its default of two copies.
    pub fn group(seed: u64, members: usize) -> Result<Model, String> {
        let mut model = Model::new_group(seed, members)?;
        model.run(3 * TIMEOUT)?;
        Ok(model)
    }

    /// The same before its first roster.
    pub fn new_group(seed: u64, members: usize) -> Result<Model, String> {
        let mut model = Model { is_group: true, exchanges_reports: true, ..Model::new(seed, members, members, 2) };
        for n in 0..members {
            model.witnesses[n] = Witnesses::new(model.draw()).with_stamps();
            let settings = Settings { is_group: true, founding_witnesses: members, ..model.servers[n].settings };
            model.servers[n].settings = settings;
            give_list(&mut model.servers[n].member, members, true);
            model.call(n, |member, at| member.configure(at, settings))?;
        }
        Ok(model)
    }

    /// The running servers list only so many of the first ones.
    pub fn set_list(&mut self, servers: usize, scales_copies: bool) {
        self.servers.iter_mut().for_each(|it| give_list(&mut it.member, servers, scales_copies));
    }

    /// The directory of a group's member: its server's disk and its witness's file.
    pub fn directory(&self, n: usize) -> (Image, Vec<u8>) {
        (self.image(n), self.witnesses[n].unsaved().expect("the witness has a record"))
    }

    pub fn restore(&mut self, n: usize, (image, witness): (Image, Vec<u8>)) -> Verdict {
        self.witnesses[n] = Witnesses::load(&witness, self.draw()).expect("the file is intact").with_stamps();
        self.start_from(n, image)
    }

    pub fn draw(&mut self) -> u64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random ^ self.random >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 8
    }

    pub fn below(&mut self, bound: usize) -> usize {
        (self.draw() >> 16) as usize % bound
    }

    fn start(&mut self, n: usize, file: Option<&[u8]>, settings: Settings, is_primary: bool) -> Member {
        let stored = file.map(|file| Stored::from_file(file).expect("the file is intact"));
        let end = self.servers.get(n).map_or(0, |server| server.stream.len() as u64);
        let id = if self.is_group { self.servers[n].replication_id } else { "" };
        let found = Found { boot: "boot", aof: true, id, end, ..Found::default() };
        let mut member = Member::new(stored, &found, settings, is_primary, self.draw(), self.now);
        join_cluster(&mut member, self.now, n, &self.places);
        give_list(&mut member, if self.is_group { self.servers.len() } else { 0 }, self.is_group);
        member
    }

    /// The cluster consists of these first witnesses from now on.
    pub fn set_places(&mut self, places: Vec<Place>) {
        for (n, server) in self.servers.iter_mut().enumerate() {
            join_cluster(&mut server.member, self.now, n, &places);
        }
        self.places = places;
    }

    pub fn standing(&self, n: usize) -> Standing {
        self.servers[n].member.standing(self.now)
    }

    fn new_id(&mut self) -> ReplId {
        self.ids += 1;
        ReplId::parse(format!("{:040}", self.ids).as_bytes()).expect("an ID")
    }

    /// A server begins to write as a primary.
    fn change_id(&mut self, n: usize) {
        let (id, server) = (self.new_id(), &mut self.servers[n]);
        server.history.shift(id, ReplOffset(server.stream.len() as u64));
    }

    /// A winner fetches what other members have beyond its log.
    fn level(&mut self, n: usize) -> Verdict {
        let Some(roster) = self.servers[n].member.wants_tail().filter(|_| self.levels).cloned() else { return Ok(()) };
        for donor in 0..self.servers.len() {
            let (id, history) = (self.servers[n].history.id, self.servers[donor].history);
            let is_asked = donor != n && self.reaches(n, donor);
            if !is_asked || !self.call(donor, |member, at| member.donate(at, &roster, &history, &id))? {
                continue;
            }
            self.servers[donor].is_linked &= !self.servers[donor].member.follows_former_reign();
            let (theirs, server) = (self.servers[donor].stream.clone(), &mut self.servers[n]);
            if theirs.len() > server.stream.len() && !theirs.starts_with(&server.stream) {
                return Err(format!("server {n} appends the tail of another log"));
            }
            for entry in theirs.into_iter().skip(server.stream.len()) {
                server.stream.push(entry.clone());
                if let Entry::Heartbeat(_, Some(roster)) = entry {
                    server.member.announced(Moment { now: self.now, end: server.stream.len() as u64 }, &roster);
                }
            }
        }
        Ok(())
    }

    /// A replica cuts its log if its machine allows that. No heartbeat reports commits here, so safety cannot rest on those.
    pub fn cut(&mut self, n: usize, primary: usize, answer: &Greeting) -> Verdict {
        let (own, theirs) = (self.servers[n].history, self.servers[primary].history);
        let Some(fork) = self.call(n, |member, at| member.fork(at, &own, (answer, &theirs)))? else { return Ok(()) };
        let (server, pairs) = (&self.servers[n], self.servers[n].stream.iter().zip(&self.servers[primary].stream));
        let shared = pairs.take_while(|(own, theirs)| own == theirs).count();
        if fork != shared as u64 {
            return Err(format!("server {n} would cut at {fork}, but the logs fork at {shared}"));
        }
        if !server.has_aof || server.member.may_be_committed(fork) {
            return Ok(());
        }
        let held = self.check().is_ok();
        self.servers[n].stream.truncate(shared);
        self.cuts += 1;
        self.call(n, |member, _| {
            member.set_cutting(true);
            member.log_cut(fork);
            member.set_cutting(false);
        })?;
        self.disconnect_replicas(n);
        if held { self.check() } else { Ok(()) }
    }

    /// Calls a server's machine as its contract demands.
    pub fn call<R>(&mut self, n: usize, event: impl FnOnce(&mut Member, Moment) -> R) -> Result<R, String> {
        let server = &mut self.servers[n];
        let at = Moment { now: self.now, end: server.stream.len() as u64 };
        let result = event(&mut server.member, at);
        if server.member.has_won() {
            self.level(n)?;
            self.change_id(n);
        }
        let server = &mut self.servers[n];
        let at = Moment { end: server.stream.len() as u64, ..at };
        if server.member.has_won() {
            (server.follows, server.is_linked) = (None, false);
            server.member.role_changed(at, true);
            // A real server always does this. Only the comparison needs it.
            if server.member.is_unverified() {
                self.disconnect_replicas(n);
            }
        }
        self.check_recovery(n)?;
        let server = &mut self.servers[n];
        server.member.stores(at, &if server.has_aof { Proof::Synced } else { Proof::None }, at.end);
        if let Some(stored) = server.member.unsaved() {
            server.file = Some(stored.to_file());
            if let Some(roster) = &stored.roster {
                let known = self.decided.entry((roster.generation, roster.version)).or_insert_with(|| roster.clone());
                if known != roster {
                    return Err(format!("two rosters of one version: {known} and {roster}"));
                }
            }
            server.member.saved();
        }
        server.member.take_log();
        let committed = server.member.committed();
        for (write, _) in server.held.extract_if(.., |(_, offset)| *offset <= committed) {
            // A replaced primary can reply after its successor has.
            self.acknowledged.insert(self.acknowledged.partition_point(|earlier| *earlier < write), write);
        }
        if server.member.wants_heartbeat() {
            self.numbers += 1;
            let roster =
                server.member.heartbeat(at).map(|it| Box::new(it.to_string().parse().expect("it can be parsed")));
            server.member.commit_report(at);
            server.stream.push(Entry::Heartbeat(self.numbers, roster));
            self.histories.insert(self.numbers, server.history);
        }
        for (name, request) in server.member.take_requests() {
            let to = name[1..].parse().expect("a witness has a number");
            self.packets.push(Packet::Request { from: n, to, text: request.to_string() });
        }
        Ok(result)
    }

    /// If this server has just learned of a recovery: it loses only the writes that no member has kept.
    fn check_recovery(&mut self, n: usize) -> Verdict {
        let (Some(before), Some(roster)) = (self.decided.values().next_back(), self.servers[n].member.roster()) else {
            return Ok(());
        };
        let follows = roster.rank() == (before.generation, before.version + 1) && before.is_active;
        let primary = self.servers.iter().find(|it| it.is_up && it.member.stored().copy == roster.primary);
        let Some(primary) = primary.filter(|_| follows && !before.members.contains(&roster.primary)) else {
            return Ok(());
        };
        let has = |server: &Server, write: u64| server.stream.contains(&Entry::Write(write));
        let (kept, lost): (Vec<u64>, Vec<u64>) = self.acknowledged.iter().partition(|write| has(primary, **write));
        if let Some(write) = lost.first().filter(|_| !primary.settings.recovers && before.generation > 0) {
            return Err(format!("a copy resumes without write {write}, although no directive allows a loss"));
        }
        for server in &self.servers {
            let stored = server.member.stored();
            let was_member = stored.marks.former.iter().chain([&stored.copy]).any(|it| before.members.contains(it));
            if let Some(write) = lost.iter().find(|write| was_member && has(server, **write)) {
                return Err(format!("a copy resumes without write {write}, which a member has"));
            }
        }
        (self.acknowledged, self.recoveries) = (kept, self.recoveries + 1);
        Ok(())
    }

    fn exchange_reports(&mut self) {
        for n in 0..self.servers.len() {
            let server = &mut self.servers[n];
            // Before its first reign, a group's copies are ranked by their replication ID.
            server.member.record_id(if self.is_group { server.replication_id } else { "" });
            let history =
                journal::History::parse(server.replication_id.repeat(40).as_bytes()).filter(|_| self.is_group);
            server
                .member
                .set_contents(Contents { has_keys: !server.stream.is_empty(), history: history.map(Box::new) });
            let report = server.member.report(Moment { now: self.now, end: server.stream.len() as u64 });
            let report = report.map(|it| (n.to_string(), it.to_string().parse().expect("a report can be parsed")));
            for other in 0..self.servers.len() {
                if self.reaches(n, other) {
                    self.servers[other].member.reported(self.now, &n.to_string(), report.clone());
                }
            }
        }
    }

    /// The first acknowledged write that a stream lacks.
    fn missing(&self, stream: &[Entry]) -> Option<u64> {
        let mut writes =
            stream.iter().filter_map(|entry| if let Entry::Write(write) = entry { Some(*write) } else { None });
        self.acknowledged.iter().copied().find(|write| !writes.any(|other| other == *write))
    }

    /// The claim: every member of the newest roster holds every acknowledged write.
    pub fn check(&self) -> Verdict {
        let Some(newest) = self.decided.values().next_back().filter(|roster| roster.is_active) else { return Ok(()) };
        for (n, server) in self.servers.iter().enumerate().filter(|(_, server)| server.is_up) {
            let is_misled =
                server.follows.is_some() && server.member.roster().is_some_and(|it| it.reign != newest.reign);
            let is_member =
                server.is_member_of(newest) && !(server.is_restored && (server.member.is_unverified() || is_misled));
            if let Some(write) = self.missing(&server.stream).filter(|_| is_member) {
                return Err(format!("server {n} is a member of {newest} and lacks write {write}"));
            }
        }
        Ok(())
    }

    /// Whether a member of the newest roster is left.
    pub fn complete_copy(&self) -> Option<usize> {
        let newest = self.decided.values().next_back()?;
        self.servers.iter().position(|server| server.is_member_of(newest))
    }

    /// A client writes to any primary: refusing early is a courtesy that safety must not need.
    pub fn write(&mut self, n: usize) -> Verdict {
        let server = &mut self.servers[n];
        if !server.is_up || server.follows.is_some() {
            return Ok(());
        }
        self.numbers += 1;
        server.stream.push(Entry::Write(self.numbers));
        self.histories.insert(self.numbers, server.history);
        server.held.push((self.numbers, server.stream.len() as u64));
        self.call(n, |_, _| ())
    }

    /// A primary that holds its lease answers at once.
    pub fn read(&self, n: usize) -> Verdict {
        let server = &self.servers[n];
        let answers = server.is_up && server.follows.is_none() && self.now < server.member.lease_until();
        match self.missing(&server.stream).filter(|_| answers) {
            Some(write) => Err(format!("server {n} answers a read without write {write}")),
            None => Ok(()),
        }
    }

    fn reaches(&self, one: usize, other: usize) -> bool {
        let [one, other] = [one, other].map(|n| if self.is_group { n % self.servers.len() } else { n });
        let is_up = |n: usize| self.servers.get(n).is_none_or(|server| server.is_up);
        let is_cut = self.cut_links.contains(&[one, other]) || self.cut_links.contains(&[other, one]);
        is_up(one) && is_up(other) && self.sides[one] == self.sides[other] && !is_cut
    }

    /// Delivers any packet that is on its way. False if there is none.
    pub fn deliver(&mut self) -> Result<bool, String> {
        if self.packets.is_empty() {
            return Ok(false);
        }
        let (at, first_witness) = (self.below(self.packets.len()), self.servers.len());
        match self.packets.swap_remove(at) {
            Packet::Request { to, .. } if self.saving.contains_key(&to) => {}
            Packet::Request { from, to, text } if self.reaches(from, first_witness + to) => {
                let (request, before) = (text.parse().expect("a request can be parsed"), self.witnesses[to].unsaved());
                let text = self.witnesses[to].answer(GROUP, Some(&request)).to_string();
                let answer = Packet::Answer { from: to, to: from, text };
                match self.save_ms.get(&to).filter(|_| self.witnesses[to].unsaved() != before) {
                    Some(ms) => _ = self.saving.insert(to, (self.now + ms, answer)),
                    None => self.packets.push(answer),
                }
                if self.witnesses[to].take_rollback() {
                    self.rollbacks_found += 1;
                    self.call(to, |member, at| member.rolled_back(at.now))?;
                }
            }
            Packet::Answer { from, to, text } if self.reaches(first_witness + from, to) => {
                let record = text.parse().expect("a record can be parsed");
                self.call(to, |member, at| member.hear(at, &format!("w{from}"), &record))?;
            }
            _ => {}
        }
        Ok(true)
    }

    /// A replica connects, or applies up to `most` entries and acknowledges them.
    pub fn replicate(&mut self, n: usize, most: usize) -> Verdict {
        let Some(primary) = self.servers[n].follows.filter(|primary| self.reaches(n, *primary)) else { return Ok(()) };
        if self.servers[n].is_stalled {
            return Ok(());
        }
        if !self.servers[n].is_linked {
            return self.connect(n, primary);
        }
        let from = self.servers[n].stream.len();
        let (own, sent) = (self.servers[n].history, self.servers[primary].history);
        self.servers[n].history = roster::continued_history(own, ReplOffset(from as u64), sent.id, Some(sent));
        let entries: Vec<Entry> = self.servers[primary].stream[from..].iter().take(most).cloned().collect();
        for entry in entries {
            self.servers[n].stream.push(entry.clone());
            if let Entry::Heartbeat(_, Some(roster)) = entry {
                self.call(n, |member, at| member.announced(at, &roster))?;
            }
        }
        let ack = self.call(n, |member, at| member.acknowledge(at.now, at.end))?;
        self.servers[n].acks.extend(ack);
        Ok(())
    }

    fn connect(&mut self, n: usize, primary: usize) -> Verdict {
        let heartbeats =
            self.servers[n].stream.iter().rev().take_while(|it| matches!(it, Entry::Heartbeat(..))).count();
        let greeting = self.call(n, |member, at| member.introduction(at, heartbeats as u64))?;
        let greeting = greeting.to_string().parse().expect("a greeting can be parsed");
        let copy = self.servers[n].member.stored().copy;
        let holds = |it: &Server| it.is_linked && it.member.stored().copy == copy || it.stale_link == Some(copy);
        let holder = self.servers.iter().position(|it| it.follows == Some(primary) && holds(it));
        let verdict = holder.map(|holder| (holder, self.servers[primary].member.judge_duplicate(self.now, copy)));
        match verdict {
            Some((_, Duplicate::Defer)) => return Ok(()),
            Some((holder, Duplicate::Replace)) => {
                (self.servers[holder].is_linked, self.servers[holder].stale_link) = (false, None);
            }
            _ => {}
        }
        let is_duplicate = matches!(verdict, Some((_, Duplicate::Reject)));
        let answer = self.call(primary, |member, at| member.greeted(at, &greeting, is_duplicate))?;
        let answer = answer.to_string().parse().expect("an answer can be parsed");
        let verdict = self.call(n, |member, at| member.judge(at, Some(&answer), false))?;
        let cuts = self.cuts;
        self.cut(n, primary, &answer)?;
        if self.cuts > cuts {
            // The leader judges the shorter log too (rule 10).
            return self.connect(n, primary);
        }
        if verdict.is_err() {
            return Ok(());
        }
        self.call(primary, |member, _| member.announce_roster())?;
        let theirs = self.servers[primary].stream.clone();
        if !theirs.starts_with(&self.servers[n].stream) {
            if let Some(write) = self.missing(&theirs).filter(|_| self.complete_copy() == Some(n)) {
                return Err(format!("member {n} loads a snapshot without write {write}"));
            }
            if !self.call(n, |member, at| member.replace_data(at.now))? {
                return Ok(());
            }
            self.servers[n].stream = theirs;
            self.servers[n].history = self.servers[primary].history;
            self.full_syncs += 1;
            self.call(n, Member::snapshot_installed)?;
            self.disconnect_replicas(n);
        }
        self.servers[n].is_linked = true;
        self.servers[n].acks.clear();
        Ok(())
    }

    /// The oldest acknowledgement of a replica arrives.
    pub fn acknowledge(&mut self, n: usize) -> Verdict {
        let Some(primary) = self.servers[n].follows.filter(|primary| self.reaches(n, *primary)) else { return Ok(()) };
        let Some(ack) = self.servers[n].acks.pop_front() else { return Ok(()) };
        let ack = ack.to_string().parse().expect("an acknowledgement can be parsed");
        self.call(primary, |member, at| member.acknowledged(at, ack))
    }

    fn disconnect_replicas(&mut self, n: usize) {
        self.servers.iter_mut().filter(|server| server.follows == Some(n)).for_each(|server| server.is_linked = false);
    }

    pub fn follow(&mut self, n: usize, primary: usize) -> Verdict {
        let server = &mut self.servers[n];
        if !server.is_up || n == primary || server.follows == Some(primary) {
            return Ok(());
        }
        (server.follows, server.is_linked) = (Some(primary), false);
        server.held.clear();
        self.call(n, |member, at| member.role_changed(at, false))
    }

    pub fn promote(&mut self, n: usize, is_planned: bool) -> Result<Promotion, String> {
        let promotion = self.call(n, |member, at| member.take_over(at, is_planned))?;
        if promotion == Promotion::Now && self.servers[n].follows.take().is_some() {
            self.change_id(n);
            self.call(n, |member, at| member.role_changed(at, true))?;
        }
        Ok(promotion)
    }

    /// Kills a server. Without an AOF it keeps only an old part of its stream.
    pub fn crash(&mut self, n: usize) {
        let kept = self.below(self.servers[n].stream.len() + 1);
        let server = &mut self.servers[n];
        (server.is_up, server.is_linked) = (false, false);
        server.held.clear();
        if !server.has_aof {
            server.stream.truncate(kept);
        }
        self.disconnect_replicas(n);
    }

    /// A replica stops cleanly.
    pub fn shut_down(&mut self, n: usize) -> Verdict {
        let notice = self.servers[n].member.leaving().zip(self.servers[n].follows);
        self.crash(n);
        let Some((notice, primary)) = notice else { return Ok(()) };
        let notice = notice.to_string().parse().expect("a notice can be parsed");
        self.call(primary, |member, at| member.acknowledged(at, notice))
    }

    /// Whether a server has every acknowledged write.
    pub fn has_all(&self, n: usize) -> bool {
        self.missing(&self.servers[n].stream).is_none()
    }

    /// Without witnesses, a rolled-back primary decides versions a second time.
    pub fn forget_decisions(&mut self) {
        self.decided.clear();
    }

    /// Whether a server's roster names a copy for which no server answers any more.
    pub fn lists_lost_copy(&self, n: usize) -> bool {
        let own = self.servers[n].member.stored();
        let files = || self.servers.iter().map(|server| server.member.stored());
        let mut listed = own.roster.iter().flat_map(|roster| &roster.members).chain(&own.marks.dropping);
        listed.any(|copy| files().all(|it| it.copy != *copy && it.marks.former != Some(*copy)))
    }

    pub fn wipe(&mut self, n: usize) {
        self.crash(n);
        (self.servers[n].stream, self.servers[n].file) = (Vec::new(), None);
    }

    /// A server stops, and its last write is damaged. The next start cuts that off, and records its doubt.
    pub fn damage_tail(&mut self, n: usize) {
        self.crash(n);
        let server = &mut self.servers[n];
        let Some(last) = server.stream.iter().rposition(|it| matches!(it, Entry::Write(_))) else { return };
        server.stream.truncate(last);
        server.is_restored = true;
        if let Some(file) = &mut server.file {
            let mut stored = Stored::from_file(file).expect("the file is intact");
            stored.marks.is_doubtful = true;
            *file = stored.to_file();
        }
    }

    pub fn image(&self, n: usize) -> Image {
        Image(self.servers[n].stream.clone(), self.servers[n].file.clone())
    }

    pub fn start_from(&mut self, n: usize, Image(stream, file): Image) -> Verdict {
        self.crash(n);
        (self.servers[n].stream, self.servers[n].file) = (stream, file);
        self.servers[n].is_restored = true;
        self.restart(n)
    }

    pub fn restart(&mut self, n: usize) -> Verdict {
        if self.servers[n].is_up {
            return Ok(());
        }
        let Server { ref file, settings, follows, .. } = self.servers[n];
        self.servers[n].member = self.start(n, file.clone().as_deref(), settings, follows.is_none());
        self.servers[n].is_up = true;
        let recorded = self.servers[n].stream.last().map(|entry| self.histories[&entry.number()]);
        self.servers[n].history = recorded.unwrap_or(History::new(self.new_id()));
        if follows.is_none() {
            self.change_id(n);
        }
        self.call(n, |_, _| ())
    }

    pub fn tick(&mut self, n: usize) -> Verdict {
        self.servers[n].member.set_wall_clock(self.now);
        if self.servers[n].is_up { self.call(n, Member::tick) } else { Ok(()) }
    }

    /// Lets time pass with a network that is fast, and cut only between the sides.
    pub fn run(&mut self, ms: u64) -> Verdict {
        self.pass(ms)?;
        self.check()
    }

    /// The same without a check of the claim.
    pub fn pass(&mut self, ms: u64) -> Verdict {
        for _ in 0..ms / 100 {
            self.now += 100;
            self.packets.extend(self.saving.extract_if(.., |_, (at, _)| *at <= self.now).map(|(_, (_, it))| it));
            if self.exchanges_reports {
                self.exchange_reports();
            }
            for n in 0..self.servers.len() {
                self.tick(n)?;
            }
            while self.deliver()? {}
            for n in 0..self.servers.len() {
                self.replicate(n, usize::MAX)?;
                for _ in self.acks_in_flight..self.servers[n].acks.len() {
                    self.acknowledge(n)?;
                }
            }
        }
        Ok(())
    }
}
