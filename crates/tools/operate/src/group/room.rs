//! Whether a restored snapshot fits on the members' disks and into their memory.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use inspect::picture::Server;
use inspect::text::bytes;
use rdb::decode::Options;
use rdb::{Decoder, Event};

use super::directory::Directory;
use super::plan::ensure;
use crate::error::{Error, Result};
use crate::screen::say;

/// Fails if a disk is too small, and warns of a `maxmemory` that is too low. The first member is the founder.
pub fn check(snapshot: &Path, members: &[Server], directories: &[Directory<'_>]) -> Result<()> {
    let (file_size, memory) = sizes(snapshot).map_err(Error::file(snapshot))?;
    for (at, (Server { address, info, .. }, directory)) in members.iter().zip(directories).enumerate() {
        // The founder writes the base of its AOF beside the snapshot.
        let needed = if at == 0 && info.is("aof_enabled", "1") { 2 * file_size } else { file_size };
        let free = directory.free_bytes()?;
        let [needed_text, free_text] = [needed, free].map(|it| bytes(it as i64));
        ensure!(
            free >= needed,
            "the restored data need {needed_text} beside the former data, but the disk of {address} has {free_text} \
             free. No server was changed"
        );
    }
    let limits = members.iter().map(|it| it.info.number("maxmemory"));
    let Some(limit) = limits.filter(|limit| (1..memory).contains(limit)).min() else { return Ok(()) };
    let [memory, limit] = [memory, limit].map(|it| bytes(it as i64));
    say(&format!(
        "Warning: the restored data take about {memory}, and maxmemory is {limit}. The group will evict keys or refuse \
         writes."
    ))
}

/// The size of the file, and the memory that its data took when it was saved.
fn sizes(snapshot: &Path) -> io::Result<(u64, u64)> {
    let (file, mut head, mut decoder) = (File::open(snapshot)?, Vec::new(), Decoder::new(Options::default()));
    let file_size = file.metadata()?.len();
    file.take(4096).read_to_end(&mut head)?;
    decoder.feed(&head);
    while let Ok(Some(event)) = decoder.next() {
        if let Event::Aux { name: b"used-mem", value } = event {
            return Ok((file_size, String::from_utf8_lossy(value).parse().unwrap_or(file_size)));
        }
    }
    Ok((file_size, file_size))
}
