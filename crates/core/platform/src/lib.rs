//! What a server needs from the operating system, as traits. `rubellite` and the simulator implement them.
//!
//! | Trait | Provides |
//! |---|---|
//! | [`Disk`] | Files |
//! | [`Process`] | The log, memory figures, entropy, exit |
//! | [`Background`] | Work on background threads |
//! | [`Sockets`] | Sockets of other threads, and connections to other servers |
//! | [`links::Network`] | The links of the cluster bus, Sentinel, sites and the proxy |
//! | [`Clock`] | The time |
#![forbid(unsafe_code)]

use std::sync::Arc;

use engine::Clock;
use journal::ReplId;

pub mod background;
pub mod disk;
pub mod disk_monitor;
pub mod disk_thread;
pub mod event_loop;
pub mod links;
pub mod process;
pub mod product;
pub mod sockets;
pub mod state_file;

pub use background::Background;
pub use disk::{Disk, DiskError};
pub use disk_thread::DiskThread;
pub use newtypes::LogLevel;
pub use process::Process;
pub use sockets::Sockets;

/// The platform without its files and clock.
pub trait Host: Process + Background + Sockets {}

impl<T: Process + Background + Sockets> Host for T {}

/// Shared handles to the operating system, real or simulated.
#[derive(Clone)]
pub struct Platform {
    /// The files.
    pub disk: Arc<dyn Disk>,
    /// The time.
    pub clock: Arc<dyn Clock>,
    /// The rest.
    pub host: Arc<dyn Host>,
}

impl Platform {
    /// Writes a log line.
    pub fn notice(&self, text: impl AsRef<str>) {
        self.host.log(LogLevel::Notice, text.as_ref());
    }

    /// A notice by [`Process::log_step`].
    pub fn log_step(&self, text: impl AsRef<str>) {
        self.host.log_step(LogLevel::Notice, text.as_ref());
    }

    /// Writes a log line.
    pub fn warning(&self, text: impl AsRef<str>) {
        self.host.log(LogLevel::Warning, text.as_ref());
    }

    /// Microseconds since some moment.
    pub fn micros(&self) -> u64 {
        self.clock.nanos() / 1000
    }
}

/// A new replication id.
pub fn replication_id(host: &dyn Host) -> ReplId {
    let mut entropy = [0; 20];
    for chunk in entropy.chunks_mut(8) {
        chunk.copy_from_slice(&host.entropy().to_le_bytes()[..chunk.len()]);
    }
    ReplId::from_entropy(entropy)
}
