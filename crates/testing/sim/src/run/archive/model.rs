//! What each primary held at each time, and the comparison of restores with it. The data are one string, which each write extends.

use std::collections::BTreeMap;

use aof::{Item, Scanner};
use archive::Store;
use archive::catalog::Catalog;
use archive::format::{BaseInfo, ONLY_SHARD};
use archive::plan::{Point, plan};
use archive::read::Target;
use rdb::{Content, Decoder, Event};

/// The time as a primary of one replication ID.
pub struct Primary {
    pub began: i64,
    pub initial: String,
    pub writes: Vec<(i64, String)>,
}

impl Primary {
    pub fn at(&self, time: i64) -> String {
        self.writes.iter().filter(|(at, _)| *at < time).fold(self.initial.clone(), |value, (_, text)| value + text)
    }
}

/// A time that a server has reported as restorable.
#[derive(Clone, Debug)]
pub struct Report {
    pub id: String,
    pub epoch: u64,
    pub time: i64,
}

#[derive(Default)]
pub struct Model {
    pub primaries: BTreeMap<String, Primary>,
    /// Those within retention.
    pub reports: Vec<Report>,
}

impl Model {
    /// The reported time must restore to the reporter's data. If another server was a primary then too, and has become the writer
    /// afterwards, that takes the reporter's `--history`.
    pub fn check(&self, store: &dyn Store, report: &Report) -> Result<(), String> {
        let catalog = Catalog::read(store).map_err(|error| error.to_string())?;
        let is_contested = catalog.shards[ONLY_SHARD].histories.iter().any(|(id, history)| {
            *id != report.id
                && self.primaries[id].began <= report.time
                && history.terms.iter().any(|term| term.epoch > report.epoch && term.since < report.time)
        });
        let found = restore(store, &catalog, Point::Time(report.time), is_contested.then_some(&*report.id));
        let expected = self.primaries[&report.id].at(report.time);
        match found {
            Ok(found) if found == expected => Ok(()),
            Ok(found) => Err(format!("a reported time restores other data: {report:?}: {found:?}, not {expected:?}")),
            Err(error) => Err(format!("a reported time cannot be restored: {report:?}: {error}")),
        }
    }
}

pub fn restore(
    store: &dyn Store,
    catalog: &Catalog,
    point: Point,
    history: Option<&str>,
) -> Result<String, archive::Error> {
    let plan = plan(store, catalog, point, history)?;
    let mut data = Data { value: Vec::new(), decoder: Decoder::new(Default::default()), scanner: Scanner::new(0) };
    plan.shards[0].restore(store, &plan.shards[0].base_info(store)?, &mut data, &|_| ())?;
    Ok(String::from_utf8_lossy(&data.value).into_owned())
}

struct Data {
    value: Vec<u8>,
    decoder: Decoder,
    scanner: Scanner,
}

impl Target for Data {
    fn snapshot(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.decoder.feed(bytes);
        while let Some(event) = self.decoder.next().map_err(|error| format!("{error:?}"))? {
            if let Event::Key(record) = event {
                let Content::Bytes(bytes) = record.content else { return Err("the key is no string".to_owned()) };
                self.value = bytes.to_vec();
            }
        }
        Ok(())
    }

    fn begin_stream(&mut self, _: &BaseInfo, _: u64) -> Result<(), String> {
        Ok(())
    }

    fn stream(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.scanner.feed(bytes);
        while let Some(Item::Command(args, _)) = self.scanner.next().map_err(|error| format!("{error:?}"))? {
            if args.at(0).eq_ignore_ascii_case(b"append") {
                self.value.extend_from_slice(args.at(2));
            }
        }
        Ok(())
    }
}
