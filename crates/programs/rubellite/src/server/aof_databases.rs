//! Which databases the files of an AOF name. They may have had keys that are gone by now.
//!
//! A start that lacks such a database fails.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use aof::{Item, Manifest, Names, Scanner};
use config::Config;
use platform::disk;
use rdb::{Decoder, Event};

/// The highest one. It reads all files, each up to its end, its unwritten space or its first damage.
pub fn highest(config: &Config) -> io::Result<u64> {
    let (dir, names) = (disk::path(&config.aof.appenddirname), Names::new(&config.aof.appendfilename));
    let manifest = Manifest::parse(&fs::read(dir.join(disk::path(&names.manifest())))?).map_err(io::Error::other)?;
    let mut files = manifest.base().into_iter().chain(manifest.increments());
    files.try_fold(0, |highest, file| Ok(in_file(&dir.join(disk::path(&file.name)))?.max(highest)))
}

fn in_file(path: &Path) -> io::Result<u64> {
    let (mut file, mut scanner, mut highest) =
        (BufReader::with_capacity(1 << 18, File::open(path)?), Scanner::new(0), 0);
    let mut decoder = aof::begins_with_snapshot(file.fill_buf()?).then(|| Decoder::new(Default::default()));
    while let chunk @ [_, ..] = file.fill_buf()? {
        let len = chunk.len();
        match &mut decoder {
            Some(decoder) if !decoder.is_done() => {
                decoder.feed(chunk);
                while !decoder.is_done() {
                    match decoder.next().map_err(io::Error::other)? {
                        Some(Event::SelectDb(db)) => highest = highest.max(db),
                        Some(Event::Eof(_)) => scanner.feed(decoder.rest()),
                        Some(_) => {}
                        None => break,
                    }
                }
            }
            _ => scanner.feed(chunk),
        }
        loop {
            match scanner.next() {
                Ok(Some(Item::Command(args, _))) => {
                    let is_naming = [&b"select"[..], b"swapdb"].iter().any(|it| args.at(0).eq_ignore_ascii_case(it));
                    let named = args.iter().filter(|_| is_naming).filter_map(structures::number::parse_i64);
                    highest = named.map(i64::unsigned_abs).fold(highest, u64::max);
                }
                Ok(Some(Item::Annotation(_))) => {}
                Ok(None) => break,
                Err(_) => return Ok(highest),
            }
        }
        file.consume(len);
    }
    Ok(highest)
}
