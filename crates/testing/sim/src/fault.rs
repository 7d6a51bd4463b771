//! What goes wrong, and when: a plan that is drawn before the universe begins.
//!
//! The plan is a list, so a failure can be made small by leaving faults out one after the other; what is left happens at
//! the same moments as before.

use crate::random::Random;
use crate::settings::Settings;
use crate::world::{Micros, Pid};

/// A kind of fault, as scenarios name it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Name {
    /// A process is killed, and started again later.
    Crash,
    /// A machine loses its power, and has it again later: nobody is told.
    Power,
    /// A durable primary loses its power with an uncommitted write. At the end the rest of its group does, and all return.
    PowerInTurn,
    /// A process stands still for a while.
    Pause,
    /// The network falls into two parts.
    Partition,
    /// Some are heard by nobody, and hear everybody.
    OneWay,
    /// One process is alone.
    Isolate,
    /// Everything from and to a process takes longer.
    Slow,
    /// All connections of a process are reset.
    Reset,
    /// A wall clock jumps.
    Clock,
    /// The primary is killed, and started again at once or later.
    CrashPrimary,
    /// The primary stands still.
    PausePrimary,
    /// The primary is alone with some of the others.
    IsolatePrimary,
    /// The power of a machine fails in the middle of an operation of its disk.
    Fuse,
    /// A disk is full.
    Full,
    /// A disk says that it has synced, and has not.
    Lie,
    /// The background work of a server waits longer for its disk.
    SlowDisk,
    /// The background work of a primary waits for one disk call, for up to 16 seconds.
    HangDisk,
    /// At the end of the fault, a server restarts with the disk that it had at the beginning.
    RollBack,
    /// The same, but another replica of its group gets that disk.
    Clone,
    /// A server is cut off from the other servers, but not from its clients, for 8 to 16 seconds.
    Outage,
    /// For as long, some active-active sites cannot connect to some others. Each direction is drawn on its own.
    OneWayOutage,
    /// Until the end, the replica and the Sentinels of a site reach only each other and clients. Its primary still reaches the peers.
    SplitSite,
    /// A server runs at 85 % of `maxmemory`, also after a restart.
    MemoryPressure,
    /// A rollback for which the other servers of the group are killed, and stay down for up to six seconds.
    RollBackAlone,
    /// A rollback shortly after the other servers of the group have shut down.
    RollBackLast,
    /// A replica is replaced with an empty server. In a cluster that is a new node.
    ReplaceReplica,
    /// A Sentinel is replaced with one that has a new ID.
    ReplaceSentinel,
    /// The append-only file of a server is rewritten.
    Rewrite,
    /// A snapshot is saved.
    Save,
    /// A user is added, and the file of users written.
    Users,
    /// Somebody asks for another primary while the present one lives: the Sentinels elect who is to do it.
    Failover,
    /// The same, and nobody is asked.
    ForceFailover,
    /// The primary is killed and starts again with nothing but its configuration and `nodes.conf`.
    RestartEmpty,
    /// All servers under Sentinel are killed, in some runs with the Sentinels. Some are recreated from their first files.
    RestartAll,
    /// An episode of `run/classic.rs`. A scenario with these has no other faults.
    Classic(Episode),
    /// A site restarts without `site-peers`, half of the time also without data, and gets its peers at the end.
    RestartAlone,
    /// Connections to either of two processes reach the other one.
    SwapAddresses,
    /// A process is killed, and until it restarts its address reaches a process of the second deployment.
    ReuseAddress,
    /// A server gets `REPLICAOF NO ONE` behind the Sentinels' backs.
    Promote,
    /// A server gets `SHUTDOWN SAVE`, and is started again.
    Shutdown,
    /// All processes of a host crash, lose power, hang or are cut off. The plan has those faults in its place.
    Host,
    /// The same for a zone.
    Zone,
    /// After the other faults, the zones of a named cluster lose power in any order. Whenever two run, they must serve.
    ZoneOutage,
    /// A firewall resets the cluster bus links between a node and some others. Clients, replicas and migrations still reach it.
    CutBus,
    /// What a primary sends to one node on the cluster bus arrives only at the end of the fault.
    DelayBus,
    /// A round of `run/moves`. The rounds follow the other faults.
    Move(Round),
    /// Any of those rounds. The plan has that in its place.
    AnyMove,
    /// A node stops letting replicas vote, as one of an earlier release does.
    PrimariesVote,
    /// One replica of every shard gets `CLUSTER FAILOVER`.
    Handovers,
    /// The primaries of all groups hang for 14 seconds.
    HangPrimaries,
    /// A firewall resets the connections, new and established, between a primary and its peers. Clients still reach it.
    Firewall,
    /// The same for only the replication links of a primary.
    UnlinkReplicas,
    /// The packets between a primary and its replicas are lost.
    CutReplicas,
    /// The replicas of a primary hang.
    PauseReplicas,
    /// They are killed, and started again later.
    CrashReplicas,
    /// A `crash-primary` or `firewall` that ends before the failure timeout, mostly after a fault of the replicas. The plan has
    /// those faults in its place.
    ShortOutage,
    /// A member of a group is killed, and starts again with an empty directory.
    Wipe,
    /// Most members restart empty at once, while the others are cut off.
    WipeMajority,
    /// All hosts of a group lose power. Half of the time one of them is lost.
    Blackout,
    /// The hosts of a group lose power one after another. Then a bare majority returns, and the others are lost.
    RollingBlackout,
    /// A host of a group loses power, and returns only after the others have served without it.
    HostLoss,
    /// A member gets `SIGTERM`, and is started again.
    Terminate,
    /// A member is cut off. At the end another is restored from a backup, and the host of a third is lost.
    RollBackUnseen,
    /// A member of a whole group is killed, and one bit of a value in its AOF flips before it starts again.
    FlipBit,
    /// A replica of a whole group is killed. Before it returns, one bit of a value flips in the running primary's AOF.
    BitRot,
    /// A member is added, replaced or removed.
    ChangeMembers,
    /// A primary keeps too few links to commit, while a connected majority remains. See `run/unfit.rs`.
    StrandPrimary,
    /// For a minute, a primary's process or disk stops for seconds at a time.
    StallPrimary,
    /// A server is killed, and its supervisor restarts it at once.
    Kill,
    /// The same again and again, during its load or soon after it.
    CrashLoop,
    /// A server's disk is full for a long time.
    FullDisk,
    /// The disks of all servers are.
    FullDisks,
    /// The fsyncs of a server's AOF fail, or all its writes do.
    FailingDisk,
    /// Each flush of a server takes 0.1 to 3 seconds, for a long time.
    DegradedDisk,
    /// The connections between a server and its peers drop all packets for good. New ones work.
    SilentLink,
    /// A server's wall clock is wrong by up to three hours, and is then corrected.
    WrongClock,
    /// All members get `SIGTERM` at once. One stays down until the end of the fault.
    StopAll,
    /// Any of the faults from `kill` on; one that hits all servers only in a group. The plan has that in its place.
    Sickness,
}

/// What happens to a classic Sentinel deployment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Episode {
    /// The primary returns empty or with older files. Its replicas and Sentinels may be late, reset or gone.
    LoseData,
    /// The primary's server and Sentinel are recreated from their templates.
    RebuildHost,
    /// The primary starts from a backup after a clean shutdown.
    Restore,
    /// The data start afresh while a replica is off, which returns when the whole site restarts.
    FreshStart,
    /// The primary hangs.
    Stall,
    /// The replicas restart empty while the primary is down.
    EmptyReplicas,
}

/// What goes wrong while a slot of a durable cluster moves. A seed draws all that is not said here.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Round {
    /// Nodes fail at any step of the move.
    FailedMove,
    /// The source's replicas receive the target's claim late. The source imports another slot, and fails.
    LateClaim,
    /// A third shard has an import mark from an abandoned move, and receives the target's claim late.
    LeftoverMark,
    /// The target fails as it takes its new epoch. Slots leave its successor, which it hears first when it returns.
    LostEpoch,
    /// Slots move while a zone is down. It returns just after another has failed.
    ZoneSwap,
}

const MOVES: [Name; 6] = [
    Name::Move(Round::FailedMove),
    Name::Move(Round::FailedMove),
    Name::Move(Round::LateClaim),
    Name::Move(Round::LeftoverMark),
    Name::Move(Round::LostEpoch),
    Name::Move(Round::ZoneSwap),
];

/// The faults that `run/sickness.rs` injects into one server.
const SICKNESSES: [Name; 7] = [
    Name::Kill,
    Name::CrashLoop,
    Name::FullDisk,
    Name::FailingDisk,
    Name::DegradedDisk,
    Name::SilentLink,
    Name::WrongClock,
];

const NAMES: &[(Name, &str)] = &[
    (Name::Crash, "crash"),
    (Name::Power, "power"),
    (Name::PowerInTurn, "power-in-turn"),
    (Name::Pause, "pause"),
    (Name::Partition, "partition"),
    (Name::OneWay, "one-way"),
    (Name::Isolate, "isolate"),
    (Name::Outage, "outage"),
    (Name::OneWayOutage, "one-way-outage"),
    (Name::SplitSite, "split-site"),
    (Name::MemoryPressure, "memory-pressure"),
    (Name::Slow, "slow"),
    (Name::Reset, "reset"),
    (Name::Clock, "clock"),
    (Name::CrashPrimary, "crash-primary"),
    (Name::PausePrimary, "pause-primary"),
    (Name::IsolatePrimary, "isolate-primary"),
    (Name::Fuse, "fuse"),
    (Name::Full, "full"),
    (Name::Lie, "lie"),
    (Name::SlowDisk, "slow-disk"),
    (Name::HangDisk, "hang-disk"),
    (Name::RollBack, "roll-back"),
    (Name::Clone, "clone"),
    (Name::RollBackAlone, "roll-back-alone"),
    (Name::RollBackLast, "roll-back-last"),
    (Name::ReplaceReplica, "replace-replica"),
    (Name::ReplaceSentinel, "replace-sentinel"),
    (Name::Rewrite, "rewrite"),
    (Name::Save, "save"),
    (Name::Users, "users"),
    (Name::Failover, "failover"),
    (Name::ForceFailover, "force-failover"),
    (Name::RestartEmpty, "restart-empty"),
    (Name::RestartAll, "restart-all"),
    (Name::Classic(Episode::LoseData), "lose-data"),
    (Name::Classic(Episode::RebuildHost), "rebuild-host"),
    (Name::Classic(Episode::Restore), "restore"),
    (Name::Classic(Episode::FreshStart), "fresh-start"),
    (Name::Classic(Episode::Stall), "stall"),
    (Name::Classic(Episode::EmptyReplicas), "empty-replicas"),
    (Name::RestartAlone, "restart-alone"),
    (Name::SwapAddresses, "swap-addresses"),
    (Name::ReuseAddress, "reuse-address"),
    (Name::Promote, "promote"),
    (Name::Shutdown, "shutdown"),
    (Name::Host, "host"),
    (Name::Zone, "zone"),
    (Name::ZoneOutage, "zone-outage"),
    (Name::CutBus, "cut-bus"),
    (Name::DelayBus, "delay-bus"),
    (Name::Move(Round::FailedMove), "failed-move"),
    (Name::Move(Round::LateClaim), "late-claim"),
    (Name::Move(Round::LeftoverMark), "leftover-mark"),
    (Name::Move(Round::LostEpoch), "lost-epoch"),
    (Name::Move(Round::ZoneSwap), "zone-swap"),
    (Name::AnyMove, "any-move"),
    (Name::PrimariesVote, "primaries-vote"),
    (Name::Handovers, "handovers"),
    (Name::HangPrimaries, "hang-primaries"),
    (Name::Firewall, "firewall"),
    (Name::UnlinkReplicas, "unlink-replicas"),
    (Name::CutReplicas, "cut-replicas"),
    (Name::PauseReplicas, "pause-replicas"),
    (Name::CrashReplicas, "crash-replicas"),
    (Name::ShortOutage, "short-outage"),
    (Name::Wipe, "wipe"),
    (Name::WipeMajority, "wipe-majority"),
    (Name::Blackout, "blackout"),
    (Name::RollingBlackout, "rolling-blackout"),
    (Name::HostLoss, "host-loss"),
    (Name::Terminate, "terminate"),
    (Name::RollBackUnseen, "roll-back-unseen"),
    (Name::FlipBit, "flip-bit"),
    (Name::BitRot, "bit-rot"),
    (Name::ChangeMembers, "change-members"),
    (Name::Kill, "kill"),
    (Name::CrashLoop, "crash-loop"),
    (Name::FullDisk, "full-disk"),
    (Name::FullDisks, "full-disks"),
    (Name::FailingDisk, "failing-disk"),
    (Name::DegradedDisk, "degraded-disk"),
    (Name::SilentLink, "silent-link"),
    (Name::StrandPrimary, "strand-primary"),
    (Name::StallPrimary, "stall-primary"),
    (Name::WrongClock, "wrong-clock"),
    (Name::StopAll, "stop-all"),
    (Name::Sickness, "sickness"),
];

impl Name {
    /// The kind of this name.
    pub fn parse(text: &str) -> Option<Name> {
        NAMES.iter().find(|(_, name)| *name == text).map(|(kind, _)| *kind)
    }

    /// As scenarios name it.
    pub fn text(self) -> &'static str {
        NAMES.iter().find(|(kind, _)| *kind == self).map_or("?", |(_, name)| name)
    }

    /// Whether it restores the backup of a group's member.
    pub fn restores(self) -> bool {
        matches!(self, Name::RollBack | Name::RollBackUnseen)
    }

    /// Whether `run/sickness.rs` injects it.
    pub fn is_sickness(self) -> bool {
        SICKNESSES.contains(&self) || self == Name::FullDisks
    }

    /// Whether its host is unhealthy for as long as it lasts, even while the process runs.
    pub fn impairs(self) -> bool {
        matches!(self, Name::CrashLoop | Name::Slow | Name::SlowDisk | Name::DegradedDisk | Name::HangDisk)
            || self == Name::StallPrimary
    }

    /// Whether it can make a primary unreachable for as long as it lasts.
    fn silences(self) -> bool {
        use Name::*;
        let stops = matches!(self, Crash | CrashPrimary | Power | RestartEmpty | Pause | PausePrimary | HangPrimaries);
        stops
            || matches!(self, HangDisk | PowerInTurn)
            || matches!(self, Partition | OneWay | Isolate | IsolatePrimary | Firewall | SwapAddresses | ReuseAddress)
    }
}

/// One fault.
#[derive(Clone, Debug)]
pub struct Fault {
    /// What happens.
    pub name: Name,
    /// When it begins.
    pub at: Micros,
    /// When it is over.
    pub until: Micros,
    /// To whom, if it is one. Faults of the primary find out when they begin.
    pub who: Pid,
    /// Which processes stand on one side, as bits.
    pub side: u64,
    /// How much: microseconds of delay, milliseconds of a clock's jump, or the peers of a primary that are spared, as bits.
    pub amount: i64,
}

impl Fault {
    /// Whether it can keep two processes from each other, if it has hit `who`.
    pub fn stands_between(&self, one: Pid, other: Pid, who: Pid) -> bool {
        match self.name {
            Name::Partition | Name::OneWay => self.has(one) != self.has(other),
            Name::IsolatePrimary => {
                let with = |pid: Pid| pid == who || self.has(pid);
                with(one) != with(other)
            }
            Name::Failover | Name::ForceFailover | Name::Handovers | Name::Rewrite | Name::Save | Name::Users => false,
            Name::RestartAll => true,
            // The second process is chosen when the fault begins.
            Name::SwapAddresses | Name::CutReplicas | Name::PauseReplicas | Name::CrashReplicas => true,
            _ => one == who || other == who,
        }
    }

    /// Whether a process stands on the side that the fault names.
    pub fn has(&self, pid: Pid) -> bool {
        self.side >> (pid.index() % 64) & 1 == 1
    }

    /// Whether a fault of a primary's peers leaves this one alone.
    pub fn spares(&self, pid: Pid) -> bool {
        self.amount >> (pid.index() % 64) & 1 == 1
    }
}

/// How long `hang-primaries` lasts.
const HANG: Micros = 14_000_000;

/// How much shorter than the failure timeout a short outage is, and how long the primary runs after it. The timeout counts from
/// the last answered ping, and until the next.
const OUTAGE_MARGIN: Micros = 3_000_000;

/// None of a primary's peers, one, or any.
fn spared_peers(targets: u64, random: &mut Random) -> i64 {
    let choices = [0, 0, 1 << random.below(targets), random.bits() as i64];
    *random.pick(&choices)
}

/// Up to `count` short outages, one after the other.
fn short_outages(settings: &Settings, count: u64, targets: u64, random: &mut Random) -> Vec<Fault> {
    let (mut all, mut begin) = (Vec::new(), settings.scenario.calm_ms * 1000);
    let longest = (settings.stated_failure_ms * 1000).checked_sub(OUTAGE_MARGIN).expect("the timeout is long enough");
    for _ in 0..count {
        let lead = *random.pick(&[500_000, 2_000_000, 5_000_000]);
        let at = begin + random.between(1_000, lead);
        let until = at + random.between(1_000, longest);
        if until > settings.scenario.run_ms * 1000 {
            break;
        }
        let name = if random.chance(600) { Name::CrashPrimary } else { Name::Firewall };
        let outage = Fault { name, at, until, who: Pid(0), side: random.bits(), amount: spared_peers(targets, random) };
        if random.chance(750) {
            let name = [Name::UnlinkReplicas, Name::CutReplicas, Name::PauseReplicas, Name::CrashReplicas];
            // The replicas return from just before the outage to well after an early failover would begin.
            let until = (at + random.below(3_000_000) - 500_000).clamp(begin + 1, settings.scenario.run_ms * 1000);
            all.push(Fault {
                name: *random.pick(&name),
                at: begin,
                until,
                amount: spared_peers(targets, random),
                ..outage
            });
        }
        all.push(outage);
        begin = until + OUTAGE_MARGIN;
    }
    all
}

/// Inserts time in the middle of the longest fault that silences a process, so that it lasts beyond a longer failure timeout just as
/// it would beyond the stated one. Returns the inserted time.
pub fn stretch(faults: &mut [Fault], extra: Micros) -> Micros {
    let longest = faults.iter().filter(|fault| fault.name.silences()).max_by_key(|fault| fault.until - fault.at);
    let Some(middle) = longest.map(|fault| fault.at.midpoint(fault.until)) else { return 0 };
    for fault in faults {
        if fault.at > middle {
            (fault.at, fault.until) = (fault.at + extra, fault.until + extra);
        } else if fault.until > middle && fault.name.silences() {
            fault.until += extra;
        }
    }
    extra
}

/// The simultaneous faults of the host or zone of `fault.who`. Processes are dealt to the `domains` in turn.
fn of_domain(fault: &Fault, domains: usize, targets: u64) -> Vec<Fault> {
    let members = || (0..64).filter(|n| n % domains == fault.who.index() % domains);
    match [Name::Crash, Name::Power, Name::Pause, Name::Partition][fault.side as usize % 4] {
        name @ Name::Partition => vec![Fault { name, side: members().map(|n| 1 << n).sum(), ..*fault }],
        name => {
            members().filter(|n| *n < targets as usize).map(|n| Fault { name, who: Pid(n as u16), ..*fault }).collect()
        }
    }
}

/// Draws the faults of a universe, whose first processes are `targets` that they may hit.
pub fn plan(settings: &Settings, targets: u64, random: &mut Random) -> Vec<Fault> {
    let (scenario, mut all) = (&settings.scenario, Vec::new());
    let run = scenario.run_ms * 1000;
    for (name, count) in &scenario.faults {
        let count = count.draw(random);
        if *name == Name::ShortOutage {
            all.extend(short_outages(settings, count, targets, random));
            continue;
        }
        for _ in 0..count {
            let name = match name {
                Name::Sickness if scenario.members.high > 0 && random.chance(200) => {
                    random.pick(&[Name::FullDisks, Name::StopAll])
                }
                Name::Sickness => random.pick(&SICKNESSES),
                Name::AnyMove => random.pick(&MOVES),
                name => name,
            };
            let at = random.between(scenario.calm_ms * 1000, run.saturating_sub(100_000));
            // Short ones and long ones are found by different time-outs.
            let length = match random.below(4) {
                _ if matches!(name, Name::Outage | Name::OneWayOutage | Name::MemoryPressure | Name::BitRot) => {
                    random.between(8_000_000, 16_000_000)
                }
                _ if *name == Name::SplitSite => run,
                _ if *name == Name::RollingBlackout => random.between(2_000_000, 16_000_000),
                _ if *name == Name::HangDisk => random.between(1_000_000, 16_000_000),
                _ if matches!(name, Name::Kill | Name::SilentLink) => 1,
                _ if *name == Name::FullDisks => random.between(200_000, 6_000_000),
                // These outlast the bound on an outage.
                _ if matches!(name, Name::StopAll | Name::StrandPrimary) => random.between(25_000_000, 30_000_000),
                _ if *name == Name::StallPrimary => 60_000_000,
                _ if name.is_sickness() => random.between(12_000_000, 20_000_000),
                0 => random.between(1_000, 200_000),
                1 => random.between(200_000, 1_500_000),
                // A group runs with its default timers.
                3 if scenario.members.high > 0 => random.between(6_000_000, 16_000_000),
                _ => random.between(1_500_000, 6_000_000),
            };
            let amount = match name {
                Name::Slow => random.between(1_000, 400_000) as i64,
                Name::SlowDisk => random.between(10_000, 2_000_000) as i64,
                Name::Clock => {
                    let far = if random.chance(300) { 3_600_000 } else { 5_000 };
                    random.between(0, 2 * far) as i64 - far as i64
                }
                Name::DegradedDisk => *random.pick(&[100_000, 300_000, 800_000, 1_500_000, 3_000_000]),
                Name::StallPrimary => random.between(800_000, 4_000_000) as i64,
                Name::WrongClock => random.between(60_000, 10_800_000) as i64 * random.pick(&[1, -1]),
                Name::Firewall | Name::SilentLink | Name::CutBus => spared_peers(targets, random),
                _ => 0,
            };
            let who = Pid(random.below(targets) as u16);
            let fault = Fault { name: *name, at, until: (at + length).min(run), who, side: random.bits(), amount };
            match name {
                Name::Host => all.extend(of_domain(&fault, 2 * scenario.zones, targets)),
                Name::Zone => all.extend(of_domain(&fault, scenario.zones, targets)),
                Name::StrandPrimary | Name::StallPrimary => {
                    let at = scenario.calm_ms * 1000 + at % 5_000_000;
                    all.push(Fault { at, until: (at + length).min(run), ..fault });
                }
                Name::SplitSite => all.push(Fault { at: scenario.calm_ms * 1000 + at % 1_000_000, ..fault }),
                Name::HangPrimaries => {
                    let at = scenario.calm_ms * 1000 + at % 1_000_000;
                    all.push(Fault { at, until: at + HANG, ..fault });
                }
                _ => all.push(fault),
            }
        }
    }
    all.sort_by_key(|fault| fault.at);
    all
}
