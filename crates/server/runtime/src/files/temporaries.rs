//! The paths of temporary files, where a signal handler can read them.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::atomic::{AtomicPtr, Ordering};

static PATHS: [AtomicPtr<libc::c_char>; 16] = [const { AtomicPtr::new(std::ptr::null_mut()) }; 16];

/// Notes a path; `None` when there are too many, whose files then stay after an unclean end.
pub(super) fn register(path: &Path) -> Option<usize> {
    let text = CString::new(path.as_os_str().as_bytes()).ok()?.into_raw();
    for (slot, entry) in PATHS.iter().enumerate() {
        let null = std::ptr::null_mut();
        if entry.compare_exchange(null, text, Ordering::AcqRel, Ordering::Relaxed).is_ok() {
            return Some(slot);
        }
    }
    // SAFETY: made by `into_raw` above, and stored nowhere.
    drop(unsafe { CString::from_raw(text) });
    None
}

pub(super) fn unregister(slot: usize) {
    let path = PATHS[slot].swap(std::ptr::null_mut(), Ordering::AcqRel);
    if !path.is_null() {
        // SAFETY: made by `into_raw`, and whoever takes it out of its slot is the only one who has it.
        drop(unsafe { CString::from_raw(path) });
    }
}

/// Removes the temporary files of replacements in progress; callable from a signal handler that is about to end the process.
pub fn remove_temporaries() {
    for entry in &PATHS {
        let path = entry.swap(std::ptr::null_mut(), Ordering::AcqRel);
        if !path.is_null() {
            // SAFETY: a C string, which nobody frees once it is out of its slot.
            unsafe { libc::unlink(path) };
        }
    }
}
