//! What simulated universes have found about the append-only file, as small tests.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use aof::Manifest;
use bytes::Bytes;
use config::Config;
use config::directives::aof::AppendFsync;
use journal::{DbIndex, History, Journal, ReplId, ReplOffset};
use persistence::aof::{Aof, AofError, Trouble};
use platform::disk::Disk;
use sim::disk::SimDisk;
use sim::process::host::{Desk, platform};
use sim::random::Random;
use sim::world::Universe;

fn aof(disk: &SimDisk) -> Aof {
    with_journal(disk).1
}

fn with_journal(disk: &SimDisk) -> (Arc<Journal>, Aof) {
    let journal = Arc::new(Journal::new(History::new(ReplId::NONE), ReplOffset(0), 1 << 20));
    journal.wake(ReplId::NONE);
    let platform = platform(Desk::new(Random::new(1), false), disk, Universe::new(1, false).new_clock());
    (journal.clone(), Aof::new(journal, platform, Arc::default()))
}

/// An append-only file that is written, with one key in it.
fn begun(disk: &SimDisk) -> (Arc<Journal>, Aof) {
    let (journal, aof) = with_journal(disk);
    aof.open(&Config::default(), Manifest::default(), false).expect("it opens");
    write(&journal, &aof, "first").expect("it fits");
    (journal, aof)
}

/// Sets a key, and writes that as the end of a turn does.
fn write(journal: &Journal, aof: &Aof, key: &str) -> Result<(), AofError> {
    let mut unit = Vec::new();
    resp::encode::command(&mut unit, &["SET", key, "1"]);
    let len = unit.len();
    let (_, end) = journal.append_verbatim(&Bytes::from(unit), &[(len, Some(DbIndex(0)))]);
    aof.flush(end.0, &Config::default())
}

/// A rewrite begins here.
fn cut(aof: &Aof) -> PathBuf {
    aof.begin_rewrite(&Config::default())
}

/// Its base is complete.
fn finish(disk: &SimDisk, aof: &Aof, path: &Path) -> Result<(), AofError> {
    let mut file = disk.append(path)?;
    file.append(b"base")?;
    file.sync()?;
    aof.finish_rewrite(path, true, &Config::default())
}

/// What a start would read: the files that the manifest names, one after the other.
fn named(disk: &SimDisk) -> String {
    named_in(disk, "appendonlydir").expect("there is a manifest")
}

/// The same in another folder, if there is a manifest.
fn named_in(disk: &SimDisk, folder: &str) -> Option<String> {
    let folder = Path::new(folder);
    let manifest = Manifest::parse(&disk.look(&folder.join("appendonly.aof.manifest"))?).expect("it can be read");
    let files = manifest.base().into_iter().chain(manifest.increments());
    let read =
        |name: &[u8]| disk.look(&folder.join(String::from_utf8_lossy(name).as_ref())).expect("the file is there");
    Some(files.map(|file| String::from_utf8_lossy_owned(read(&file.name))).collect())
}

/// A life that ended before the manifest named its new increment has left a file of that name.
#[test]
fn what_a_former_life_has_left_is_no_part_of_a_new_increment() {
    let disk = SimDisk::default();
    let config = Config::default();
    let path = Path::new("appendonlydir/appendonly.aof.1.incr.aof");
    let mut left = disk.append(path).expect("it opens");
    left.append(b"*3\r\n$3\r\nSE").expect("it fits");
    left.sync().expect("it syncs");
    disk.sync_folder(Path::new(".")).expect("it syncs");
    aof(&disk).open(&config, Manifest::default(), false).expect("it opens");
    assert_eq!(disk.len(path), Some(0));
    disk.lose(&mut Random::new(1));
    assert_eq!(disk.len(path), Some(0), "not when the power fails, either");
}

#[test]
fn what_is_written_goes_to_a_file_that_the_manifest_names() {
    let disk = SimDisk::default();
    let (journal, aof) = begun(&disk);
    let base = cut(&aof);
    disk.fill(true);
    assert!(write(&journal, &aof, "second").is_err(), "the manifest does not fit");
    disk.fill(false);
    write(&journal, &aof, "third").expect("it fits");
    assert!(["first", "second", "third"].iter().all(|key| named(&disk).contains(key)));
    finish(&disk, &aof, &base).expect("it fits");
    let left = named(&disk);
    assert!(left.starts_with("base") && left.contains("second") && left.contains("third"), "{left}");
    assert!(!left.contains("first"), "{left}");
}

#[test]
fn the_manifest_names_no_increment_that_could_not_be_opened() {
    let disk = SimDisk::default();
    let (journal, aof) = begun(&disk);
    cut(&aof);
    disk.crowd(true);
    assert!(write(&journal, &aof, "second").is_err());
    assert!(!aof.fail_rewrite());
    write(&journal, &aof, "third").expect("without a rewrite nothing new is needed");
    disk.crowd(false);
    cut(&aof);
    write(&journal, &aof, "fourth").expect("it fits");
    assert!(["first", "second", "third", "fourth"].iter().all(|key| named(&disk).contains(key)));
}

#[test]
fn a_first_base_that_could_not_be_named_is_written_again() {
    let disk = SimDisk::default();
    let (journal, aof) = with_journal(&disk);
    aof.open(&Config::default(), Manifest::default(), true).expect("it opens");
    let base = cut(&aof);
    write(&journal, &aof, "first").expect("it fits");
    disk.append(&base).expect("it opens").append(b"base").expect("it fits");
    disk.fill(true);
    assert!(aof.finish_rewrite(&base, true, &Config::default()).is_err());
    assert!(aof.is_incomplete() && aof.fail_rewrite(), "another rewrite is needed");
    disk.fill(false);
    let base = cut(&aof);
    write(&journal, &aof, "second").expect("it fits");
    finish(&disk, &aof, &base).expect("it fits");
    let left = named(&disk);
    assert!(!aof.is_incomplete() && left.starts_with("base") && left.contains("second"), "{left}");
}

/// After a full sync the old files stay in force until the new base is there, and nothing of the new history gets into them.
#[test]
fn a_new_history_is_not_written_behind_the_old_one() {
    let disk = SimDisk::default();
    let (journal, aof) = begun(&disk);
    disk.crowd(true);
    journal.restart(History::new(ReplId::NONE), ReplOffset(5), Some(DbIndex(0)));
    aof.restart();
    let base = cut(&aof);
    assert!(write(&journal, &aof, "second").is_err());
    disk.crowd(false);
    write(&journal, &aof, "third").expect("it fits");
    assert!(!named(&disk).contains("second") && !named(&disk).contains("third"));
    finish(&disk, &aof, &base).expect("it fits");
    let left = named(&disk);
    assert!(left.starts_with("base") && left.contains("second") && left.contains("third"), "{left}");
}

#[test]
fn what_could_not_be_synced_is_not_called_durable_until_a_sync_succeeds() {
    let disk = SimDisk::default();
    let (journal, aof) = begun(&disk);
    aof.sync().expect("it syncs");
    write(&journal, &aof, "second").expect("it fits");
    let end = journal.end();
    disk.sicken(true);
    assert!(aof.sync().is_err() && aof.sync().is_err());
    assert!(journal.fsynced.get() < end);
    disk.sicken(false);
    aof.sync().expect("it syncs");
    assert_eq!(journal.fsynced.get(), end);
}

/// The system drops what it could not write, and says of the next sync that all is well.
#[test]
fn what_a_failed_sync_has_lost_is_written_to_a_new_file() {
    for later in [false, true] {
        let disk = SimDisk::default();
        let (journal, aof) = begun(&disk);
        aof.sync().expect("it syncs");
        write(&journal, &aof, "second").expect("it fits");
        disk.sicken(true);
        assert!(aof.sync().is_err());
        if later {
            write(&journal, &aof, "third").expect("it fits");
            assert!(aof.sync().is_err());
        }
        disk.sicken(false);
        aof.sync().expect("it syncs");
        aof.check_files();
        assert_eq!(aof.trouble(&Config::default()), None);
        disk.lose(&mut Random::new(1));
        let left = named(&disk);
        assert!(left.contains("second") && left.contains("third") == later && !left.contains('\0'), "{left:?}");
    }
}

/// With `appendfsync always` the server ends then, and the next life cannot know what the disk has not.
#[test]
fn a_life_that_ends_with_a_failed_sync_leaves_no_hole_to_the_next() {
    let disk = SimDisk::default();
    let mut config = Config::default();
    config.aof.appendfsync = AppendFsync::Always;
    let (journal, aof) = begun(&disk);
    aof.sync().expect("it syncs");
    write(&journal, &aof, "second").expect("it fits");
    disk.sicken(true);
    assert!(aof.flush(journal.end().0, &config).is_err());
    disk.sicken(false);
    drop(aof);
    let manifest = disk.look(Path::new("appendonlydir/appendonly.aof.manifest")).expect("there is one");
    let (journal, aof) = with_journal(&disk);
    aof.open(&config, Manifest::parse(&manifest).expect("it can be read"), false).expect("it opens");
    write(&journal, &aof, "third").expect("it fits");
    aof.flush(journal.end().0, &config).expect("it syncs");
    disk.lose(&mut Random::new(1));
    let left = named(&disk);
    assert!(left.contains("first") && left.contains("third") && !left.contains('\0'), "{left:?}");
}

#[test]
fn a_member_is_failing_until_a_retry_has_synced_the_bytes() {
    let (disk, mut config) = (SimDisk::default(), Config::default());
    (config.aof.appendfsync, config.membership) = (AppendFsync::Always, Some(Default::default()));
    let (journal, aof) = begun(&disk);
    aof.sync().expect("it syncs");
    let synced = journal.fsynced.get();
    write(&journal, &aof, "second").expect("it fits");
    disk.sicken(true);
    for _ in 0..5 {
        assert!(aof.flush(journal.end().0, &config).is_err());
        aof.check_files();
        assert!(aof.is_failing() && aof.holds_acknowledged(&config) && journal.fsynced.get() == synced);
    }
    disk.sicken(false);
    aof.flush(journal.end().0, &config).expect("it syncs");
    assert!(!aof.is_failing());
    disk.lose(&mut Random::new(1));
    let left = named(&disk);
    assert!(left.matches("second").count() == 1 && !left.contains('\0'), "{left:?}");
}

#[test]
fn what_is_lost_and_not_in_memory_any_more_needs_a_new_base() {
    let disk = SimDisk::default();
    let (journal, aof) = begun(&disk);
    aof.sync().expect("it syncs");
    // Three times what the journal keeps.
    let large = "x".repeat(100_000);
    (0..30).for_each(|_| write(&journal, &aof, &large).expect("it fits"));
    disk.sicken(true);
    assert!(aof.sync().is_err());
    disk.sicken(false);
    assert!(aof.sync().is_err() && aof.sync().is_err(), "nobody knows what the disk has");
    aof.check_files();
    assert_eq!(aof.trouble(&Config::default()), Some(Trouble::Lost));
    let base = cut(&aof);
    write(&journal, &aof, "second").expect("it fits");
    assert!(aof.sync().is_err());
    finish(&disk, &aof, &base).expect("it fits");
    aof.check_files();
    assert_eq!(aof.trouble(&Config::default()), None);
    aof.sync().expect("it syncs");
    disk.lose(&mut Random::new(1));
    let left = named(&disk);
    assert!(left.starts_with("base") && left.contains("second") && !left.contains("xxx"), "{}", left.len());
}

/// Reads have nothing to write.
#[test]
fn that_there_is_nothing_to_do_does_not_mean_that_the_disk_has_room() {
    let disk = SimDisk::default();
    let (journal, aof) = begun(&disk);
    let (config, before) = (Config::default(), journal.end().0);
    disk.fill(true);
    assert!(write(&journal, &aof, "second").is_err());
    for to in [0, before, journal.end().0] {
        assert!(aof.flush(to, &config).is_err());
    }
    disk.fill(false);
    aof.flush(journal.end().0, &config).expect("it fits");
    aof.flush(before, &config).expect("it is there");
    assert!(named(&disk).contains("second"));
}

#[test]
fn a_folder_that_was_deleted_is_made_anew() {
    let disk = SimDisk::default();
    let config = Config::default();
    let (journal, aof) = begun(&disk);
    aof.check_files();
    assert_eq!(aof.trouble(&config), None);
    for name in ["appendonly.aof.manifest", "appendonly.aof.1.incr.aof"] {
        disk.remove(&Path::new("appendonlydir").join(name));
    }
    aof.check_files();
    assert_eq!(aof.trouble(&config), Some(Trouble::Gone));
    write(&journal, &aof, "second").expect("it goes where nobody finds it");
    let base = cut(&aof);
    write(&journal, &aof, "third").expect("it fits");
    finish(&disk, &aof, &base).expect("it fits");
    aof.check_files();
    assert_eq!(aof.trouble(&config), None);
    write(&journal, &aof, "fourth").expect("it fits");
    let left = named(&disk);
    assert!(left.starts_with("base") && left.contains("third") && left.contains("fourth"), "{left}");
    assert!(!left.contains("second"), "the base has it: {left}");
}

/// A full sync. A start finds the old data or the copy, never a part of both, and the copy once that was said to be in force.
#[test]
fn a_copy_becomes_the_base_in_one_step_wherever_the_power_fails() {
    let config = Config::default();
    let (mut old, mut new) = (0, 0);
    for (fuse, seed) in (1..40).flat_map(|fuse| (0..10).map(move |seed| (fuse, seed))) {
        let disk = SimDisk::default();
        let (journal, aof) = begun(&disk);
        aof.sync().expect("it syncs");
        disk.light(fuse);
        let is_in_force = (|| {
            let mut base = aof.receive(&config)?.expect("it is on");
            base.write(b"copy")?;
            let base = base.finish()?;
            journal.restart(History::new(ReplId::NONE), ReplOffset(500), None);
            aof.restart();
            aof.take_as_base(&base, &config)
        })()
        .is_ok();
        let is_kept = is_in_force && write(&journal, &aof, "second").and_then(|()| aof.sync()).is_ok();
        disk.lose(&mut Random::new(seed));
        disk.restart();
        let left = named(&disk);
        let is_new = left.starts_with("copy");
        *(if is_new { &mut new } else { &mut old }) += 1;
        assert_eq!(left.contains("first"), !is_new, "fuse {fuse}, seed {seed}: {left}");
        assert!((is_new || !is_in_force) && (left.contains("second") || !is_kept), "fuse {fuse}, seed {seed}: {left}");
    }
    assert!(old > 50 && new > 50, "{old} {new}");
}

/// `CONFIG SET dir`, and a rewrite. What was synced is in one folder whole, and in the new one when the rewrite is over.
#[test]
fn a_log_that_moves_is_whole_in_one_folder_wherever_the_power_fails() {
    let new = {
        let mut config = Config::default();
        config.general.dir = b"new".to_vec();
        config
    };
    let set = |journal: &Journal, aof: &Aof, key: &str| write(journal, aof, key).and_then(|()| aof.sync());
    let (mut moved, mut stayed) = (0, 0);
    for fuse in 1..60 {
        for seed in 0..10 {
            let disk = SimDisk::default();
            let (journal, aof) = begun(&disk);
            aof.sync().expect("it syncs");
            let mut safe = vec!["first"];
            disk.light(fuse);
            let done = (|| {
                let base = aof.begin_rewrite(&new);
                set(&journal, &aof, "second")?;
                safe.push("second");
                let mut file = disk.append(&base)?;
                file.append(b"base: first")?;
                file.sync()?;
                aof.finish_rewrite(&base, true, &new)?;
                set(&journal, &aof, "third")?;
                safe.push("third");
                Ok::<(), AofError>(())
            })();
            disk.lose(&mut Random::new(seed));
            disk.restart();
            let there = named_in(&disk, "new/appendonlydir");
            assert!(there.is_some() || done.is_err());
            *(if there.is_some() { &mut moved } else { &mut stayed }) += 1;
            let left = there.unwrap_or_else(|| named(&disk));
            assert!(safe.iter().all(|key| left.contains(key)), "fuse {fuse}, seed {seed}: {safe:?} in {left}");
        }
    }
    assert!(moved > 50 && stayed > 50, "{moved} {stayed}");
}
