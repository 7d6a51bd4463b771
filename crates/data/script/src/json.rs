//! The settings of `cjson`, which outlive the script that changes them.
//!
//! Redis has one Lua state for all scripts and one for all functions, so `cjson.encode_sparse_array(true)` holds until
//! `SCRIPT FLUSH` or `FUNCTION FLUSH`. Here a run starts with a copy of the settings. A run that ends with other settings stores
//! them, under the global lock, so that no script is ordered after it and still has the old ones.

use std::sync::atomic::{AtomicBool, Ordering};

use lua::JsonSettings;
use parking_lot::Mutex;

/// The settings of all scripts, or of all functions.
#[derive(Default)]
pub(crate) struct SharedJson {
    /// While this is false, a run starts without taking the mutex.
    is_changed: AtomicBool,
    settings: Mutex<JsonSettings>,
}

impl SharedJson {
    pub fn get(&self) -> JsonSettings {
        if self.is_changed.load(Ordering::Acquire) { *self.settings.lock() } else { JsonSettings::default() }
    }

    pub fn set(&self, settings: JsonSettings) {
        *self.settings.lock() = settings;
        self.is_changed.store(settings != JsonSettings::default(), Ordering::Release);
    }
}
