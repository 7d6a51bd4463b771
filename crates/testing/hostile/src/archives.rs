//! Archives: object names, JSON documents and logs, through listing, planning and reading.

use std::collections::BTreeMap;
use std::io::Read;
use std::ops::Range;

use archive::catalog::Catalog;
use archive::format::BaseInfo;
use archive::plan::{Point, plan};
use archive::read::Target;
use archive::{Listing, Object, Store, StoreError};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

struct Objects(BTreeMap<String, Vec<u8>>);

impl Store for Objects {
    fn put(&self, key: &str, _: u64, _: &mut dyn Read) -> Result<(), StoreError> {
        panic!("a reader writes {key}")
    }

    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        let content = self.0.get(key).ok_or(StoreError::NotFound)?;
        Ok(content.iter().take(range.end as usize).skip(range.start as usize).copied().collect())
    }

    fn list<'a>(&'a self, _: &str, after: &str, before: &str) -> Listing<'a> {
        let found = Vec::from_iter(self.0.iter().filter(|(key, _)| key.as_str() > after && key.as_str() < before));
        Box::new(found.into_iter().map(|(key, content)| Ok(Object { key: key.clone(), size: content.len() as u64 })))
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        panic!("a reader deletes {key}")
    }
}

struct Discard;

impl Target for Discard {
    fn snapshot(&mut self, _: &[u8]) -> Result<(), String> {
        Ok(())
    }

    fn begin_stream(&mut self, _: &BaseInfo, _: u64) -> Result<(), String> {
        Ok(())
    }

    fn stream(&mut self, _: &[u8]) -> Result<(), String> {
        Ok(())
    }
}

/// A log with a valid checksum, which a fuzzer would not find.
fn log(key: &str, notes: &[u8], stream: &[u8], marks: &[Vec<u8>]) -> Vec<u8> {
    let mut body = (marks.len() as u32 / 2).to_le_bytes().to_vec();
    for word in marks.as_chunks::<2>().0.iter().flatten() {
        body.extend(structures::number::parse_i64(word).unwrap_or(i64::MAX).to_le_bytes());
    }
    body.extend([&(notes.len() as u32).to_le_bytes(), notes, stream].concat());
    let object = [&b"RBLOG001"[..], &lz4_flex::block::compress_prepend_size(&body)].concat();
    [&object[..], &xxh3_64_with_seed(&object, xxh3_64(key.as_bytes())).to_le_bytes()].concat()
}

/// Each line is `key content`, or for a log `key notes stream time offset...`.
pub fn archive(bytes: &[u8]) {
    let object = |words: Vec<Vec<u8>>| {
        let key = String::from_utf8_lossy(words.first()?).into_owned();
        let content = match &words[1..] {
            [notes, stream, marks @ ..] => log(&key, notes, stream, marks),
            content => content.concat(),
        };
        Some((key, content))
    };
    let store = Objects(crate::lines_of_words(bytes).filter_map(object).collect());
    let Ok(catalog) = Catalog::read(&store) else { return };
    for shard in catalog.shards.values() {
        assert!(shard.ranges().windows(2).all(|pair| pair[0].1 < pair[1].0));
        shard.flushes(&store, &mut Vec::new()).expect("damage is collected");
        shard.check(&store, &mut Vec::new(), &|_| ()).expect("damage is collected");
    }
    for point in [Point::Latest, Point::Time(15), Point::Offset(20)] {
        let Ok(plan) = plan(&store, &catalog, point, None) else { continue };
        let ids = vec![String::new(); plan.shards.len()];
        assert_eq!(plan.nodes_conf(0, &ids).lines().count(), ids.len() + 1);
        for shard in &plan.shards {
            let _ = shard.base_info(&store).and_then(|info| shard.restore(&store, &info, &mut Discard, &|_| ()));
        }
    }
}
