//! The process in which a server runs, and what it can tell of itself and its machine.

use std::path::PathBuf;
use std::time::Duration;

use config::{Config, Directive, Reason};
use keyspace::Heap;

use super::LogLevel;

/// See the head of this file.
pub trait Process: Send + Sync {
    /// Writes a log line.
    fn log(&self, level: LogLevel, text: &str);
    /// Writes a routine step of loading, replication or a failover, at the level that Redis gives it. A member of a group logs
    /// its changes of state instead, so there the level is `verbose`.
    fn log_step(&self, level: LogLevel, text: &str) {
        self.log(if self.logs_as_member() { LogLevel::Verbose } else { level }, text);
    }
    /// Whether the log is that of a group's member.
    fn logs_as_member(&self) -> bool {
        false
    }
    /// This server is a member of a group from now on, or is not any more.
    fn membership_changed(&self, _is_member: bool) {}
    /// This server follows a primary from now on, or does not any more; its log lines say so.
    fn role_changed(&self, _is_replica: bool) {}
    /// Lets a new configuration take effect where that is outside of the node: sockets, log, working directory, limits of
    /// the process. On error everything is as before; the error names the directive at fault.
    fn config_changed(
        &self,
        old: &Config,
        new: &mut Config,
        changed: &[&'static Directive],
    ) -> Result<(), (&'static Directive, Reason)>;
    /// Fails if the further ports of a group's member cannot be opened.
    fn check_group_ports(&self, _config: &Config) -> Result<(), Reason> {
        Ok(())
    }
    /// What does not change while it runs.
    fn process(&self) -> &ProcessFacts;
    /// 64 random bits.
    fn entropy(&self) -> u64;
    /// A random key.
    fn secret(&self) -> [u8; 32];
    /// Bytes that the allocator has given out.
    fn used_memory(&self) -> usize;
    /// The bytes that count against `maxmemory`, given those that are declared. A test may pretend another number.
    fn counted_memory(&self, declared: u64) -> u64 {
        declared
    }
    /// The memory limit of the process's cgroup, in bytes. It can change while the process runs.
    fn memory_limit(&self) -> Option<u64> {
        None
    }
    /// How many bytes the cgroup may swap out beyond that limit.
    fn swap_limit(&self) -> u64 {
        0
    }
    /// What memory it uses. It goes over the allocator's tables: not for every command.
    fn memory(&self) -> MemoryFacts;
    /// Looks at the memory in use, so that its peak is known.
    fn note_memory(&self);
    /// What the allocator tells of itself, as text.
    fn allocator_report(&self) -> Vec<u8> {
        Vec::new()
    }
    /// Gives free memory back to the system.
    fn purge_memory(&self) {}
    /// The allocator, if it supports active defragmentation.
    fn defrag_heap(&self) -> Option<&dyn Heap> {
        None
    }
    /// What processor time it has used.
    fn cpu(&self) -> CpuFacts;
    /// Starts a process that stands for a snapshot, as administrators know it. The work does not need it.
    fn stand_in(&self, _name: &str, _config: &Config) -> Option<Box<dyn StandIn>> {
        None
    }
    /// Sleeps on this thread.
    fn sleep(&self, time: Duration);
    /// A SHUTDOWN has been given up: signals count afresh.
    fn shutdown_aborted(&self) {}
    /// Ends the process (DEBUG SEGFAULT, DEBUG PANIC).
    fn crash(&self, how: Crash) -> !;
}

/// A process that stands for a snapshot under way, for as long as this is there. Whoever ends it ends the snapshot.
pub trait StandIn: Send {
    /// Its process id.
    fn pid(&self) -> u32;
    /// Which signal has ended it, if one has.
    fn ended_by(&mut self) -> Option<Ended>;
}

/// How a stand-in has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ended {
    /// The signal's number.
    pub signal: i32,
    /// It says that nobody wants the snapshot, rather than that something has failed.
    pub is_unwanted: bool,
}

/// What does not change while the process runs.
#[derive(Clone, Debug, Default)]
pub struct ProcessFacts {
    /// Our version.
    pub version: String,
    /// The fingerprint of the source code, in hex digits.
    pub source: String,
    /// What tells this build from others, in hex digits.
    pub build: String,
    /// Whether it was built with profile-guided optimisation.
    pub has_pgo: bool,
    /// The process id.
    pub pid: u32,
    /// Name, release and machine of the operating system.
    pub os: String,
    /// The compiler.
    pub compiler: String,
    /// The path of the program.
    pub executable: String,
    /// The configuration file, if there is one.
    pub config_file: Option<PathBuf>,
    /// The allocator and its version.
    pub allocator: String,
    /// How sockets are polled.
    pub poll: String,
    /// Who supervises the process: `systemd`, `upstart`, or empty for nobody.
    pub supervisor: &'static str,
    /// Memory of the machine, in bytes.
    pub system_memory: u64,
    /// Identifies the running kernel, and so its page cache; empty if unknown.
    pub boot_id: String,
}

/// Memory of the process, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemoryFacts {
    /// What was asked of the allocator and not given back.
    pub used: u64,
    /// The most of it at any time that was looked at.
    pub peak: u64,
    /// Resident, as the system sees it.
    pub rss: u64,
    /// The allocator's view: in blocks.
    pub allocated: u64,
    /// In pages with such blocks.
    pub active: u64,
    /// In pages that the system has given.
    pub resident: u64,
}

/// Processor time, in microseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct CpuFacts {
    /// In the kernel.
    pub system: u64,
    /// In the program.
    pub user: u64,
    /// Of ended children, in the kernel.
    pub system_children: u64,
    /// Of ended children, in the program.
    pub user_children: u64,
}

/// How DEBUG ends the process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Crash {
    /// An access to memory that is not ours.
    Segfault,
    /// A failed assertion.
    Assertion,
    /// Like the end of a crash, after which the same program begins anew in so much time.
    Recover(Duration),
}
