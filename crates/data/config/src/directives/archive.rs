//! Continuous backups.

use super::{INT_MAX, LONG_MAX};
use crate::kind::{Period, YES_NO, anything, int, only_empty, optional_text, text};

const NO_BACKUP: &str = "`BACKUP` is not supported; use `archive-url`.";

section! {
    /// Continuous backups.
    Archive in archive;

    /// Where backups are stored continuously: a `file://`, `s3://`, `gs://` or `az://` URL. Empty disables archiving.
    url: Option<Vec<u8>> = None => "archive-url", optional_text(anything), [immutable, restatable];
    /// Seconds between two uploads of the latest writes, which is what a disaster can cost.
    interval: u32 = 1 => "archive-interval", int(1, INT_MAX), [shared];
    /// Time between two base snapshots in the archive: seconds, or a number with `m`, `h` or `d`.
    base_interval: u64 = 86_400 => "archive-base-interval", Period::Positive, [shared];
    /// How far back the archive stays restorable, in the same notation.
    retention: u64 = 7 * 86_400 => "archive-retention", Period::Positive, [shared];
    /// A primary that starts without a snapshot file or an AOF first restores the latest data of its archive.
    restore_on_start: bool = false => "archive-restore-on-start", YES_NO;
    /// Directory for the files of `BACKUP`, inside `dir`.
    backupdirname: Vec<u8> = b"backupdir".to_vec() => "backupdirname", text(anything),
        [immutable, restatable, per_host], accepted NO_BACKUP;
    /// Seconds after which the files of `BACKUP` are deleted; 0 keeps them.
    backup_sealed_ttl: u64 = 0 => "backup-sealed-ttl", int(0, LONG_MAX), accepted NO_BACKUP;
    /// RDB file or AOF to load at the start, instead of the usual files.
    preload_file: Option<Vec<u8>> = None => "preload-file", optional_text(only_empty),
        [immutable, restatable, per_process],
        accepted "Any value is refused. Copy the files into `dir` instead.";
}
