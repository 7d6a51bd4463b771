//! Whether the restored snapshots fit on the servers' disks and into their memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use inspect::picture::{Server, order};
use inspect::text::bytes;
use rdb::decode::Options;
use rdb::{Decoder, Event};

use super::directory::Directory;
use super::plan::ensure;
use crate::error::{Error, Result};
use crate::screen::say;

/// Fails if a disk is too small, and warns of a `maxmemory` that is too low. Each snapshot comes with the indexes of the
/// servers that will hold it, beginning with the founder.
pub fn check(shards: &[(PathBuf, Vec<usize>)], servers: &[Server], directories: &[Directory<'_>]) -> Result<()> {
    // Several nodes may share a disk.
    let (mut disks, mut excess) = (BTreeMap::<_, u64>::new(), None);
    for (snapshot, shard) in shards {
        let (file_size, memory) = sizes(snapshot).map_err(Error::file(snapshot))?;
        for &at in shard {
            let (Server { address, info, .. }, (disk, free)) = (&servers[at], directories[at].free_bytes()?);
            let needed = disks.entry((order(address).0, disk)).or_default();
            // The founder writes the base of its AOF beside the snapshot.
            *needed += if at == shard[0] && info.is("aof_enabled", "1") { 2 * file_size } else { file_size };
            let [needed_text, free_text] = [*needed, free].map(|it| bytes(it as i64));
            ensure!(
                free >= *needed,
                "the restored data need {needed_text} beside the former data, but the disk of {address} has {free_text} \
                 free. No server was changed"
            );
        }
        let limits = shard.iter().map(|at| servers[*at].info.number("maxmemory"));
        excess = excess.max(limits.filter(|limit| (1..memory).contains(limit)).min().map(|limit| [memory, limit]));
    }
    let Some([memory, limit]) = excess.map(|sizes| sizes.map(|it| bytes(it as i64))) else { return Ok(()) };
    say(&format!(
        "Warning: the restored data take about {memory} on a server whose maxmemory is {limit}. It will evict keys or refuse \
         writes."
    ))
}

/// The size of the file, and the memory that its data took when it was saved.
fn sizes(snapshot: &Path) -> io::Result<(u64, u64)> {
    let (file, mut head, mut decoder) = (File::open(snapshot)?, Vec::new(), Decoder::new(Options::default()));
    let file_size = file.metadata()?.len();
    file.take(rdb::envelope::HEAD as u64).read_to_end(&mut head)?;
    decoder.feed(&head);
    while let Ok(Some(event)) = decoder.next() {
        if let Event::Aux { name: b"used-mem", value } = event {
            return Ok((file_size, String::from_utf8_lossy(value).parse().unwrap_or(file_size)));
        }
    }
    Ok((file_size, file_size))
}
