//! Shares a server's [`Member`] between threads, and keeps the contract that the machine sets for its driver.
//!
//! ```text
//!   event ─► lock ─► Member ─► the committed watermark and the lease ─► unlock ─► wake the control thread
//!                      └─► its file, on the disk thread: meanwhile nothing is committed, acknowledged, written or replicated
//! ```
//!
//! Safety rests on the watermark and the lease alone, which change before the lock is released. The authority's verdict follows
//! later, under the global lock. It only spares clients a command whose reply could never be sent.

mod member_file;
mod reports;
mod witness_file;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use authority::{Lease, WitnessLease};
use config::Config;
use config::directives::aof::AppendFsync;
use config::directives::cluster::NoFailover;
use config::directives::replication::{Durability as Mode, DurabilityRecovery};
use journal::{Journal, ReplId, ReplOffset};
use parking_lot::Mutex;
use platform::{DiskThread, Platform};
use roster::weaken::{Rule, is_weak};
use roster::{
    Ack, Claim, Contents, CopyId, Duplicate, Found, Greeting, Health, Impairment, Member, Moment, Proof, Record,
    Refusal, Settings, Standing, Status, Stored, Upstream,
};

use self::member_file::MemberFile;
pub use self::witness_file::WitnessFile;

/// How often the roster is repeated for a replica that does not acknowledge its reign.
const ANNOUNCE_MS: u64 = 1_000;
/// A primary is idle when no reply has revealed data for so long.
const IDLE_MS: u64 = 3_000;

/// A server's part in `durability replicated`.
pub struct Durability {
    platform: Platform,
    journal: Arc<Journal>,
    started: u64,
    /// `None` until the data are loaded, and after the shutdown.
    state: Mutex<Option<State>>,
    /// Held during disk I/O. Taken before `state`.
    file: Mutex<Option<MemberFile>>,
    /// See [`Durability::set_damaged`].
    is_damaged: AtomicBool,
    is_file_failing: AtomicBool,
    disk_thread: Arc<DiskThread>,
    /// Copies of values of the member, updated before its lock is released.
    is_on: AtomicBool,
    has_proof: AtomicBool,
    /// The later of the two read leases: that of the commits, and that of the witnesses.
    read_lease: Lease,
    /// About when a reply last revealed data.
    used_at: AtomicU64,
    /// The journal epoch that began when this server last gave up its held replies.
    fence: AtomicU64,
    closed_clients: AtomicU64,
    /// What a replica has left to tell its primary after the shutdown.
    last_notice: Mutex<Option<Ack>>,
}

/// What the lock protects.
pub struct State {
    /// The machine.
    pub member: Member,
    /// The configuration was rewritten during a takeover, and so has the old role.
    pub rewrites_config: bool,
    /// This replica was removed from its group. It asks to be dropped instead of acknowledging.
    pub is_retiring: bool,
    /// This primary is impaired, and asks to be replaced.
    pub wants_failover: bool,
    settings: Settings,
    file: FileState,
    is_primary: bool,
    /// The proof that the configuration aims at.
    aim: Proof,
    /// At the last tick, the AOF could give that proof.
    aof_is_sound: bool,
    /// The configuration lets this server's data differ from its primary's.
    may_diverge: bool,
    /// They may differ already, until the next full sync or until this server leads.
    has_diverged: bool,
    /// The snapshot of the shutdown is being written, and the proof that it will be.
    final_snapshot: Option<Proof>,
    /// The clients that have made the handshake.
    replicas: BTreeMap<u64, Connection>,
    /// The clients that have called as witnesses: their names, and the time of the last call.
    sentinels: BTreeMap<u64, (String, u64)>,
    witness_lease: WitnessLease,
    /// The last handshake of this replica was with the leader.
    follows_leader: bool,
    /// What the control thread was last woken for.
    due: (Standing, [bool; 3]),
}

/// A replica's connection.
#[derive(Default)]
struct Connection {
    /// The address in its handshake.
    address: String,
    claim: Option<Claim>,
    /// The copy ID under which it follows, as far as that is known.
    copy: Option<CopyId>,
    ack: Option<Ack>,
    /// When the roster was last repeated for it.
    announced_at: Option<u64>,
    /// Another process has its copy ID now, so its acknowledgements no longer count.
    is_replaced: bool,
}

/// How the file relates to the member.
#[derive(Default)]
struct FileState {
    /// The `dir` and `port` that its name is made of, and the configuration that has changed them.
    place: (Vec<u8>, u16),
    moves_to: Option<Box<Config>>,
    is_dirty: bool,
    is_being_written: bool,
    /// It could not be written, and was not removed.
    is_outdated: bool,
}

impl FileState {
    fn is_saving(&self) -> bool {
        self.is_dirty || self.is_being_written || self.moves_to.is_some()
    }

    /// Whether the disk may hold a proof or roster that is no longer true.
    fn is_outdated(&self) -> bool {
        self.is_outdated || self.is_saving()
    }
}

fn place_of(config: &Config) -> (Vec<u8>, u16) {
    (config.general.dir.clone(), config.main_port())
}

fn settings_of(config: &Config, may_found: bool) -> Settings {
    let it = &config.replication;
    let (min_copies, timeout_ms) = (it.durability_min_copies as usize, it.durability_timeout);
    let recovers = it.durability_recovery == DurabilityRecovery::Automatic;
    let is_electable = if config.cluster.enabled {
        config.cluster.replica_no_failover != NoFailover::Yes
    } else {
        it.replica_priority != 0
    };
    let listed = config.group.list.as_ref().filter(|_| config.membership.is_some() && !is_weak(Rule::Found));
    Settings {
        founding_witnesses: listed.map_or(1, |list| list.members.len()),
        is_shard: config.cluster.enabled,
        is_replicated: it.durability == Mode::Replicated,
        min_copies,
        timeout_ms,
        may_found,
        recovers,
        is_electable,
        is_group: if config.cluster.enabled { config.cluster.name.is_some() } else { config.group.list.is_some() },
    }
}

impl Durability {
    /// Inert until [`Durability::start`].
    pub fn new(platform: Platform, journal: Arc<Journal>, disk_thread: Arc<DiskThread>) -> Self {
        Durability {
            started: platform.micros() / 1000,
            platform,
            journal,
            state: Mutex::new(None),
            file: Mutex::new(None),
            is_damaged: AtomicBool::new(false),
            is_file_failing: AtomicBool::new(false),
            disk_thread,
            is_on: AtomicBool::new(false),
            has_proof: AtomicBool::new(false),
            read_lease: Lease::new(0),
            used_at: AtomicU64::new(0),
            fence: AtomicU64::new(0),
            closed_clients: AtomicU64::new(0),
            last_notice: Mutex::new(None),
        }
    }

    /// The start has failed on a damaged AOF. Whatever a repair leaves of it may lack acknowledged writes.
    pub fn withdraw_proof(&self, config: &Config) {
        debug_assert!(self.state.lock().is_none(), "precondition: no member owns the file yet");
        if let (mut file, Some(stored)) = MemberFile::open(&self.platform, config) {
            file.save(&self.platform, &Stored { proof: Proof::None, ..stored }, self.now());
            self.platform.warning("Durability: the AOF is damaged, so this server no longer counts as a complete copy");
        }
    }

    /// The start is about to cut a tail off the AOF that may be damage. Returns whether the next start will know that too.
    pub fn record_doubt(&self, config: &Config) -> bool {
        debug_assert!(self.state.lock().is_none(), "precondition: no member owns the file yet");
        let (mut file, Some(mut stored)) = MemberFile::open(&self.platform, config) else { return true };
        stored.marks.is_doubtful = true;
        file.save(&self.platform, &stored, self.now());
        self.platform
            .warning("Durability: the end of the AOF may be damaged, so this copy leads only after a comparison");
        !file.is_outdated()
    }

    /// The server starts empty beside damaged files, or is about to give them up. In between it neither leads nor
    /// acknowledges, and its file stays as it is, because that ranks the data if an operator repairs them.
    pub fn set_damaged(&self, is_damaged: bool) {
        self.is_damaged.store(is_damaged, Ordering::SeqCst);
        self.with(|state, _| {
            state.member.set_damaged(is_damaged);
            state.file.is_dirty = true;
        });
        self.save();
    }

    /// The server last ran on one of these ports, and its file is named accordingly. To be called before the data are loaded.
    pub fn follow_port_change(&self, config: &Config, former_ports: &[u16]) {
        MemberFile::follow_port_change(&self.platform, config, former_ports);
    }

    /// The replica that this server would be with an AOF that ends at this position. Nothing that it does is saved.
    pub fn preview(&self, config: &Config, id: ReplId, end: ReplOffset) -> Option<Member> {
        let (stored, boot) = (MemberFile::open(&self.platform, config).1?, &self.platform.host.process().boot_id);
        let found = Found { boot, aof: true, id: &id.to_string(), end: end.0, ..Found::default() };
        let copy = stored.copy;
        let member = Member::new(Some(stored), &found, settings_of(config, false), false, 1, self.started);
        (member.roster().is_some() && member.stored().copy == copy).then_some(member)
    }

    /// The data are loaded. `has_aof`: from an existing AOF, and all of it. `cut`: see [`Found::cut`].
    pub fn start(&self, config: &Config, is_primary: bool, has_aof: bool, cut: Option<(ReplId, ReplOffset)>) {
        debug_assert!(self.state.lock().is_none(), "precondition: a process has one member");
        let (file, stored) = MemberFile::open(&self.platform, config);
        let history = self.journal.history();
        // A replica's second ID may be one that only its primary has had.
        let is_recorded = stored.as_ref().is_some_and(|stored| stored.history.has_id(&history.id.to_string()));
        let has_new_id = is_primary || config.aof.appendonly && !is_recorded;
        let (id, offset) = history.second().filter(|_| has_new_id).unwrap_or((history.id, self.journal.end()));
        let id = id.to_string();
        let snapshot = (!config.aof.appendonly).then_some((id.as_str(), offset.0));
        let end = snapshot.map_or(self.journal.end().0, |(_, offset)| offset);
        let cut = cut.map(|(id, offset)| (id.to_string(), offset));
        let cut = cut.as_ref().map(|(id, offset)| (id.as_str(), offset.0));
        let found = Found { boot: &self.platform.host.process().boot_id, aof: has_aof, snapshot, id: &id, end, cut };
        let settings = settings_of(config, false);
        let before = stored.as_ref().filter(|stored| stored.roster.is_some()).map(|stored| stored.copy);
        let mut member = Member::new(stored, &found, settings, is_primary, self.platform.host.entropy(), self.started);
        member.set_damaged(self.is_damaged.load(Ordering::SeqCst));
        // Only a copy that follows its stream exactly has a proof. Nothing is known about any other.
        let has_diverged = before != Some(member.stored().copy);
        *self.file.lock() = Some(file);
        *self.state.lock() = Some(State {
            member,
            rewrites_config: false,
            is_retiring: false,
            wants_failover: false,
            settings,
            file: FileState { place: place_of(config), ..FileState::default() },
            is_primary,
            aim: Proof::None,
            aof_is_sound: true,
            may_diverge: false,
            has_diverged,
            final_snapshot: None,
            replicas: BTreeMap::new(),
            sentinels: BTreeMap::new(),
            witness_lease: WitnessLease::default(),
            follows_leader: false,
            due: (Standing::Off, [false; 3]),
        });
        self.with(|state, at| self.apply_storage(state, at, config));
    }

    /// Calls the machine, and carries out what follows. `step` must not use `self` again.
    pub fn with<R>(&self, step: impl FnOnce(&mut State, Moment) -> R) -> Option<R> {
        let mut state = self.state.lock();
        let state = state.as_mut()?;
        let at = Moment { now: self.now(), end: self.journal.end().0 };
        let result = step(state, at);
        self.publish(state, at);
        Some(result)
    }

    fn now(&self) -> u64 {
        self.platform.micros() / 1000
    }

    fn publish(&self, state: &mut State, at: Moment) {
        state.has_diverged &= !state.member.leads();
        let State { member, file, witness_lease, .. } = state;
        if member.unsaved().is_some() {
            member.record_id(&self.journal.history().id.to_string());
            member.limit_floor(self.level(&member.stored().proof));
            file.is_dirty = true;
            self.disk_thread.add_fence(self.disk_thread.request(), at.end);
            member.saved();
        }
        member.take_log().iter().for_each(|(level, text)| self.platform.host.log(*level, text));
        self.is_on.store(member.is_on(), Ordering::SeqCst);
        let has_proof = member.stored().proof != Proof::None || file.is_outdated();
        if self.has_proof.swap(has_proof, Ordering::SeqCst) && !has_proof {
            self.journal.written.wake_all();
        }
        witness_lease.follow(at.now, member.minimal_reign());
        self.read_lease.set(member.lease_until().max(witness_lease.deadline()));
        let before = self.journal.committed.get().0;
        let limit = if file.is_outdated() && member.is_on() { before.min(at.end) } else { u64::MAX };
        match member.committed().min(limit) {
            committed if committed < before => self.journal.committed.reset(ReplOffset(committed)),
            committed if committed > before => self.journal.committed.advance(ReplOffset(committed)),
            _ => {}
        }
        let published = self.journal.committed.get().0;
        debug_assert!(
            published <= member.committed(),
            "contract 2: the watermark is lowered before the lock is released"
        );
        debug_assert!(
            published <= before || !member.is_on() || !file.is_outdated(),
            "contract 2: nothing is committed while the file is behind"
        );
        let tasks = [member.has_won(), member.wants_heartbeat(), member.has_new_requests()];
        let standing = state.standing(at.now);
        let (old_standing, old_tasks) = std::mem::replace(&mut state.due, (standing, tasks));
        if standing != old_standing || tasks.iter().zip(old_tasks).any(|(is_due, was_due)| *is_due && !was_due) {
            self.platform.host.wake_control();
        }
    }

    /// Brings the file up to date. It waits for the disk.
    pub fn save(&self) {
        let mut file = self.file.lock();
        let work =
            self.state.lock().as_mut().filter(|state| state.is_saving()).map(|State { file, member, .. }| {
                file.is_being_written = true;
                (member.stored().clone(), file.moves_to.take(), std::mem::take(&mut file.is_dirty))
            });
        let (Some(file), Some((stored, moves_to, is_dirty))) = (file.as_mut(), work) else { return };
        if let Some(config) = moves_to {
            file.relocate(&self.platform, &config, &stored, self.now());
        }
        if is_dirty && !self.is_damaged.load(Ordering::SeqCst) {
            file.save(&self.platform, &stored, self.now());
        }
        self.with(|state, _| (state.file.is_being_written, state.file.is_outdated) = (false, file.is_outdated()));
        self.is_file_failing.store(file.is_outdated(), Ordering::Relaxed);
    }

    /// Whether the server acknowledges nothing because it cannot write its file.
    pub fn is_file_failing(&self) -> bool {
        self.is_file_failing.load(Ordering::Relaxed)
    }

    /// Whether the server takes part.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Whether the next start would rely on the AOF holding every acknowledged write.
    pub fn relies_on_aof(&self) -> bool {
        self.has_proof.load(Ordering::SeqCst)
    }

    /// The offset that must be committed before something that was just read up to `offset` may be shown. Without a lease that is a
    /// byte which has yet to be appended: its commit shows that no other server led at the time of the read.
    #[inline]
    pub fn needed_for(&self, offset: u64) -> u64 {
        // In this order, because the heartbeat that follows a new lease has to come after `end`.
        let (end, now) = (self.journal.end().0, self.now());
        // Rarely written, because all threads read it.
        if now > self.used_at.load(Ordering::Relaxed) + IDLE_MS / 8 {
            self.used_at.store(now, Ordering::Relaxed);
        }
        if self.read_lease.has_expired(now) { end + 1 } else { offset.min(end) }
    }

    /// Until when a primary answers reads without waiting for a commit.
    pub fn read_lease(&self) -> &Lease {
        &self.read_lease
    }

    /// Gives up all held replies. `clients` is the number of connections that this closes.
    pub fn abandon(&self, clients: usize) {
        self.closed_clients.fetch_add(clients as u64, Ordering::Relaxed);
        self.fence.store(self.journal.epoch() + 1, Ordering::SeqCst);
        self.journal.abandon_waits();
    }

    /// Whether held replies have been given up since the journal was in this epoch.
    #[inline]
    pub fn has_abandoned(&self, epoch: u64) -> bool {
        epoch < self.fence.load(Ordering::SeqCst)
    }

    /// How many connections were closed for want of a commit.
    pub fn closed_clients(&self) -> u64 {
        self.closed_clients.load(Ordering::Relaxed)
    }

    /// Applies a configuration before it takes effect. `abandon` is called if the server leaves the mode on its own.
    pub fn configure(&self, config: &Config, abandon: impl FnOnce()) {
        self.with(|state, at| {
            self.apply_storage(state, at, config);
            if std::mem::replace(&mut state.file.place, place_of(config)) != state.file.place {
                state.file.moves_to = Some(Box::new(config.clone()));
                self.disk_thread.request();
            }
            state.settings = settings_of(config, state.settings.may_found);
            if state.member.configure(at, state.settings) {
                abandon();
            }
        });
    }

    fn apply_storage(&self, state: &mut State, at: Moment, config: &Config) {
        let boot = &self.platform.host.process().boot_id;
        state.aim = match config.aof.appendfsync {
            _ if !config.aof.appendonly => Proof::None,
            AppendFsync::Always => Proof::Synced,
            _ if boot.is_empty() => Proof::None,
            _ => Proof::Written { boot: boot.clone() },
        };
        state.member.limit_proof(&state.aim);
        let it = &config.replication;
        state.may_diverge = !it.replica_read_only || !it.replica_ignore_maxmemory && config.memory.maxmemory > 0;
        state.check_fitness(at);
    }

    /// The offset up to which the AOF satisfies a proof.
    fn level(&self, proof: &Proof) -> u64 {
        match proof {
            Proof::Synced => self.journal.fsynced.get().0,
            Proof::Written { .. } => self.journal.written.get().0,
            Proof::None | Proof::Saved { .. } => u64::MAX,
        }
    }

    /// [`Member::commit_report`], as far as this server's own disk has it too.
    pub fn commit_report(&self, state: &mut State, at: Moment) -> Option<u64> {
        Some(state.member.commit_report(at)?.min(self.level(&state.aim)))
    }

    /// The periodic work. `aof_is_sound`: it has lost nothing, and is where a start looks. `aof_is_complete` is asked under the lock, so
    /// that its answer cannot be from before a full sync.
    pub fn tick(&self, may_found: bool, aof_is_sound: bool, aof_is_complete: impl FnOnce() -> bool) {
        self.with(|state, at| {
            if std::mem::replace(&mut state.settings.may_found, may_found) != may_found {
                state.member.configure(at, state.settings);
            }
            state.member.set_idle(at.now >= self.used_at.load(Ordering::Relaxed) + IDLE_MS);
            state.member.tick(at);
            if self.file.try_lock().is_some_and(|file| file.as_ref().is_some_and(|file| file.wants_retry(at.now))) {
                state.file.is_dirty = true;
                self.disk_thread.request();
            }
            state.aof_is_sound = aof_is_sound;
            if !aof_is_sound || state.has_diverged {
                state.member.limit_proof(&Proof::None);
            } else if state.member.stored().proof != state.aim && state.member.roster().is_some() && aof_is_complete() {
                state.member.stores(at, &state.aim, self.level(&state.aim));
            }
        });
    }

    /// Describes the data to the member, for its reports.
    pub fn describe_data(&self, has_keys: bool) {
        self.with(|state, _| {
            // Under the lock, so that an ID from before a full sync is not taken for a later one.
            state.member.set_contents(Contents { has_keys, history: Some(Box::new(self.journal.history())) });
        });
    }

    /// A replica's acknowledgement of what it has stored up to `offset`. `aof_works`: the AOF is on.
    /// It waits for the disk if the file is behind.
    pub fn acknowledge(&self, offset: u64, aof_works: bool) -> Option<Ack> {
        let mut guard = self.state.lock();
        let state = guard.as_mut().filter(|state| state.is_fit() && !state.is_leaving())?;
        let at = Moment { now: self.now(), end: self.journal.end().0 };
        if !aof_works {
            state.member.limit_proof(&Proof::None);
        }
        let level = if aof_works { self.level(&state.aim) } else { u64::MAX };
        let ack = state.member.acknowledge(at.now, offset.min(level));
        let ack = ack.filter(|_| state.member.is_member() || !state.awaits_proof());
        self.publish(state, at);
        if state.is_saving() {
            parking_lot::MutexGuard::unlocked(&mut guard, || self.save());
        }
        ack.filter(|_| guard.as_ref().is_some_and(|state| !state.file.is_outdated))
    }

    /// What a replica reports, given its measurements.
    pub fn health(&self, measured: Health) -> Health {
        self.state.lock().as_ref().map_or(measured, |state| state.member.health(self.now(), measured))
    }

    /// What a replica that is shutting down sends in place of acknowledgements.
    pub fn leaving(&self) -> Option<Ack> {
        match &*self.state.lock() {
            Some(state) => state.member.leaving().filter(|_| state.is_leaving()),
            None => *self.last_notice.lock(),
        }
    }

    /// The snapshot of the shutdown is about to be cut, or has been given up. A replica acknowledges nothing that it would lack.
    /// `id` is the replication ID that it will record.
    pub fn begin_final_snapshot(&self, id: Option<ReplId>) {
        self.with(|state, at| {
            state.final_snapshot = id.map(|id| Proof::Saved { history: id.to_string(), offset: at.end });
        });
    }

    /// The process ends, after its final snapshot if one was begun. `sync_aof` returns whether the AOF now holds everything up to an offset, durably.
    pub fn shut_down(&self, sync_aof: impl FnOnce(u64) -> bool) {
        self.save();
        let mut file = self.file.lock();
        let Some(mut state) = self.state.lock().take_if(|state| state.member.is_on()) else { return };
        let now = self.now();
        *self.last_notice.lock() = state.member.leaving();
        // A sole copy stops releasing replies before the end is read for the last time.
        state.member.shut_down(Moment { now, end: self.journal.end().0 }, None);
        self.publish(&mut state, Moment { now, end: self.journal.end().0 });
        let at = Moment { now, end: self.journal.end().0 };
        let proof = if sync_aof(at.end) { Some(Proof::Synced) } else { state.final_snapshot.take() };
        state.member.shut_down(at, proof.filter(|_| !state.has_diverged));
        self.publish(&mut state, at);
        if let Some(file) = file.as_mut().filter(|_| state.file.is_dirty && !self.is_damaged.load(Ordering::SeqCst)) {
            file.save(&self.platform, state.member.stored(), now);
        }
    }
}

impl State {
    /// Whether the member has changes that are on their way to its file. Its requests to witnesses must wait for them.
    pub fn is_saving(&self) -> bool {
        self.member.unsaved().is_some() || self.file.is_saving()
    }

    /// Whether the stream needs a heartbeat. One after the final snapshot would put the replicas ahead of the next process.
    pub fn wants_heartbeat(&self) -> bool {
        self.member.wants_heartbeat() && self.final_snapshot.is_none()
    }

    /// Whether the mode is off for this server, its next process and its witnesses.
    pub fn is_switched_off(&self, now: u64) -> bool {
        self.member.is_switched_off(now) && !self.is_saving()
    }

    /// The evidence for the authority. Only a primary has a standing that matters to it.
    pub fn standing(&self, now: u64) -> Standing {
        if self.is_primary { self.member.standing(now) } else { Standing::Off }
    }

    /// Judges the server at the other end of a new link, as [`Member::judge`] does.
    pub fn judge(&mut self, at: Moment, greeting: Option<&Greeting>, hands_over: bool) -> Result<Upstream, Refusal> {
        let verdict = self.member.judge(at, greeting, hands_over);
        self.follows_leader = verdict == Ok(Upstream::Leader);
        verdict
    }

    /// Whether this replica can become a member and is none yet, so that it could not take over.
    pub fn is_joining(&self) -> bool {
        let is_outside = self.member.roster().is_some() && !self.member.is_member();
        !self.is_primary && self.follows_leader && !self.may_diverge && is_outside
    }

    /// Whether the witnesses are to be asked now to renew the read lease.
    pub fn take_poll(&mut self, now: u64) -> bool {
        self.witness_lease.take_poll(now, self.member.lease_until())
    }

    /// A witness has shown the record that it had at `asked_at` or later.
    pub fn polled(&mut self, name: &str, asked_at: u64, record: &Record) {
        self.witness_lease.hear(self.member.minimal_reign(), name, asked_at, record);
    }

    /// The server has become a primary, or has been pointed at one.
    pub fn role_changed(&mut self, at: Moment, is_primary: bool) {
        self.is_primary = is_primary;
        self.has_diverged &= !is_primary;
        self.replicas.values_mut().for_each(|it| it.ack = None);
        self.member.role_changed(at, is_primary);
        for claim in self.replicas.values().filter_map(|it| it.claim) {
            self.member.still_connected(at, claim);
        }
        self.check_fitness(at);
    }

    fn is_leaving(&self) -> bool {
        self.final_snapshot.is_some() || self.is_retiring
    }

    /// Whether this member of a group is about to get its proof. Until then it neither joins a roster nor adds a copy,
    /// so that a power failure finds every member with one (rule 24).
    fn awaits_proof(&self) -> bool {
        self.settings.is_group
            && self.aof_is_sound
            && self.aim != Proof::None
            && self.member.stored().proof == Proof::None
    }

    /// Whether a replica's data are exactly what its stream gives.
    pub fn is_fit(&self) -> bool {
        !self.may_diverge && !self.has_diverged
    }

    fn check_fitness(&mut self, at: Moment) {
        if !self.is_primary && self.may_diverge {
            self.diverge(at);
        }
    }

    /// This replica's data may differ from its stream, until the next full sync.
    pub fn diverge(&mut self, at: Moment) {
        if !std::mem::replace(&mut self.has_diverged, true) {
            self.member.discard_copy(at.now);
        }
        self.member.note_divergence();
    }

    /// A snapshot of the primary has replaced the data, and the AOF has begun anew.
    pub fn snapshot_installed(&mut self, at: Moment) {
        self.member.snapshot_installed(at);
        self.has_diverged = self.may_diverge;
        self.member.limit_proof(&Proof::None);
    }

    /// Whether a replica must load a full sync before it can be a member.
    pub fn needs_full_sync(&self) -> bool {
        self.has_diverged && !self.may_diverge && self.member.is_on()
    }

    /// A client makes the handshake of a replica. Returns the answer, or `None` if it is to be disconnected without one.
    pub fn greet(&mut self, at: Moment, client: u64, address: String, greeting: &Greeting) -> Option<Greeting> {
        let claim = greeting.claim();
        if self.replicas.get(&client).is_some_and(|it| it.claim.is_some()) {
            // A replica of 0.9.0 repeats its greeting.
            return Some(self.member.greeting());
        }
        let mut is_duplicate = false;
        if let Some(claim) = claim {
            let is_other = |it: &Connection| it.claim.is_none_or(|other| other.process != claim.process);
            for holder in self.replicas.values_mut().filter(|it| it.copy == Some(claim.copy) && is_other(it)) {
                let judge = if holder.address == address { Member::judge_reboot } else { Member::judge_duplicate };
                match judge(&self.member, at.now, claim.copy) {
                    Duplicate::Reject => is_duplicate = true,
                    Duplicate::Defer => return None,
                    Duplicate::Replace => (holder.copy, holder.ack, holder.is_replaced) = (None, None, true),
                }
            }
        }
        let answer = self.member.greeted(at, greeting, is_duplicate);
        let copy = claim.map(|claim| claim.copy).filter(|_| !answer.rejects_claim());
        self.replicas.insert(client, Connection { address, claim, copy, ..Connection::default() });
        Some(answer)
    }

    /// The earlier connections of the same replica, which it has given up, and those of a process that has been replaced.
    pub fn superseded_by(&self, client: u64) -> Vec<u64> {
        let process = |client: &u64| Some(self.replicas.get(client)?.claim?.process);
        let is_earlier =
            |other: &u64| *other < client && process(other).is_some() && process(other) == process(&client);
        self.replicas
            .iter()
            .filter(|(other, it)| it.is_replaced || is_earlier(other))
            .map(|(other, _)| *other)
            .collect()
    }

    /// False if a client that syncs from this server can never be a member of its roster.
    pub fn may_join(&self, client: u64) -> bool {
        self.replicas.contains_key(&client) || !self.is_primary
    }

    /// Whether this leader of a group or named cluster can give a client a full sync at no cost to the roster. That would
    /// end the copy ID of an awaited replica.
    pub fn may_force_full_sync(&self, client: u64) -> bool {
        let is_awaited = |it: &Connection| it.copy.is_some_and(|copy| self.member.awaits(copy));
        self.settings.is_group && self.member.leads() && self.replicas.get(&client).is_some_and(|it| !is_awaited(it))
    }

    /// Whether the last handshake of this replica was with the leader.
    pub fn follows_leader(&self) -> bool {
        self.follows_leader
    }

    /// A client has disconnected. Its copy stays a member until it is late.
    pub fn detach(&mut self, client: u64) {
        self.replicas.remove(&client);
        if let Some((name, _)) = self.sentinels.remove(&client)
            && self.sentinels.values().all(|(other, _)| *other != name)
        {
            self.member.sentinel_disconnected(&name);
        }
    }

    /// A client calls as a Sentinel that knows `electorate` Sentinels in its group, and shows its record.
    pub fn sentinel_called(&mut self, at: Moment, client: u64, name: &str, electorate: usize, record: &Record) {
        let last_call = self.member.is_on().then(|| self.sentinels.insert(client, (name.to_owned(), at.now))).flatten();
        self.member.add_sentinel(at.now, name, electorate);
        self.member.hear(at, name, record);
        // A Sentinel has one call in flight, so it has read this record after the reply to its last one.
        if let Some((_, called_at)) = last_call.filter(|_| self.member.trusts(record)) {
            self.polled(name, called_at, record);
        }
    }

    /// A replica has sent `REPLCONF ACK`, with an acknowledgement for the roster or without one.
    pub fn acknowledged(&mut self, at: Moment, client: u64, ack: Option<Ack>) {
        self.repeat_roster(at.now, client, ack);
        let Some(ack) = ack.filter(|_| self.replicas.get(&client).is_none_or(|it| !it.is_replaced)) else { return };
        let admits_newcomers = self.witness_lease.admits_newcomers(at.now) && !self.awaits_proof();
        let connection = self.replicas.entry(client).or_default();
        (connection.copy, connection.ack) = (Some(ack.copy), Some(ack));
        let is_member = || self.member.roster().is_some_and(|roster| roster.members.contains(&ack.copy));
        if admits_newcomers || is_member() {
            self.member.acknowledged(at, ack);
        } else {
            self.member.outsider_acknowledged(at, ack);
        }
    }

    /// A replica's stream starts wherever its snapshot was cut, which may be after the last announcement. Its first `REPLCONF ACK`
    /// is later than that. A cluster node also ignores the roster until it knows its shard, so the announcement is repeated.
    fn repeat_roster(&mut self, now: u64, client: u64, ack: Option<Ack>) {
        let Some(connection) = self.replicas.get_mut(&client) else { return };
        let lacks_roster = self.member.roster().is_some_and(|roster| ack.is_none_or(|ack| ack.reign != roster.reign));
        if connection.announced_at.is_none_or(|at| lacks_roster && now.saturating_sub(at) >= ANNOUNCE_MS) {
            connection.announced_at = Some(now);
            self.member.announce_roster();
        }
    }

    /// Since the last tick, this server has kept a client from acknowledging, or the client has been applying its lag.
    pub fn excuse(&mut self, client: u64) {
        if let Some(copy) = self.replicas.get(&client).and_then(|it| it.copy) {
            self.member.excuse(copy);
        }
    }

    /// A replica has sent its measurements.
    pub fn health_reported(&mut self, now: u64, client: u64, health: Health) {
        if let Some(copy) = self.replicas.get(&client).and_then(|it| it.copy) {
            self.member.health_reported(now, copy, health);
        }
    }

    /// Why a replica cannot do its part.
    pub fn impairment_of(&self, now: u64, client: u64) -> Option<Impairment> {
        let connection = self.replicas.get(&client)?;
        // It sends no acknowledgement during a full sync.
        let is_expected = |it: &Impairment| *it == Impairment::Silent && connection.announced_at.is_none();
        self.member.impairment_of(now, connection.copy?).filter(|it| !is_expected(it))
    }

    /// The last acknowledgement of a client.
    pub fn ack_of(&self, client: u64) -> Option<Ack> {
        self.replicas.get(&client)?.ack
    }

    /// The copy of a client, if that is a member.
    pub fn member_copy(&self, client: u64) -> Option<CopyId> {
        self.ack_of(client)
            .map(|ack| ack.copy)
            .filter(|copy| self.member.roster().is_some_and(|it| it.members.contains(copy)))
    }

    /// The client to which this primary returns its role after a recovery without witnesses, once that client is a member.
    pub fn predecessor(&self) -> Option<u64> {
        let process = self.member.predecessor()?;
        let mut clients = self.replicas.iter().filter(|(_, it)| it.claim.is_some_and(|claim| claim.process == process));
        clients.find(|(client, _)| self.member_copy(**client).is_some()).map(|(client, _)| *client)
    }

    /// For `INFO` and `DURABILITY STATUS`.
    pub fn status(&self, at: Moment) -> Status {
        self.member.status(at.now)
    }
}
