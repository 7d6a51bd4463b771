//! The connections to the primaries of the source or the target. None is ever replaced: a lost one ends the attempt.

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

use client::Value;
use discovery::Fields;
use inspect::access::Access;
use inspect::text::shown;

use super::topology::Topology;
use crate::error::{Error, Result};
use crate::link::Link;

/// The connections of a run have this name, followed by a random number.
pub const CLIENT_NAME: &str = "rubellite-move-";
/// For dumping or restoring a very large key.
const DATA_TIMEOUT: Duration = Duration::from_secs(60);
/// Less than the shortest `timeout`.
const IDLE: Duration = Duration::from_millis(400);

pub struct Side {
    pub topology: Topology,
    /// With the selected database, in the order of the primaries.
    links: Vec<(Link, u32)>,
    pinged: Instant,
}

/// The keys of one database of one primary that are still to be read.
pub struct Page {
    pub node: usize,
    pub db: u32,
    pub keys: Vec<Vec<u8>>,
    /// How many keys to read at once. It starts low, and follows the sizes of the values.
    pub batch: usize,
}

impl Page {
    pub fn new(node: usize, db: u32, keys: Vec<Vec<u8>>) -> Page {
        Page { node, db, keys, batch: 8 }
    }
}

impl Side {
    pub fn open(access: &Access, topology: Topology) -> Result<Side> {
        let links = topology.primaries.iter().map(|it| Ok((Link::pinned(access, &it.address)?, 0)));
        let mut side = Side { links: links.collect::<Result<_>>()?, topology, pinged: Instant::now() };
        side.set_timeout(DATA_TIMEOUT);
        Ok(side)
    }

    pub fn set_timeout(&mut self, timeout: Duration) {
        self.links().for_each(|link| link.set_timeout(timeout));
    }

    pub fn links(&mut self) -> impl Iterator<Item = &mut Link> {
        self.links.iter_mut().map(|(link, _)| link)
    }

    /// The connection to a primary, in whatever database it is.
    pub fn link(&mut self, node: usize) -> &mut Link {
        &mut self.links[node].0
    }

    pub fn select(&mut self, node: usize, db: u32) -> Result<&mut Link> {
        let (link, selected) = &mut self.links[node];
        if *selected != db {
            link.ask(&["SELECT", &db.to_string()])?;
            *selected = db;
        }
        Ok(link)
    }

    /// The connection for a key.
    pub fn route(&mut self, db: u32, key: &[u8]) -> Result<&mut Link> {
        self.select(self.topology.owner(key), db)
    }

    /// Divides keys among their primaries.
    pub fn pages(&self, db: u32, keys: impl IntoIterator<Item = Vec<u8>>) -> Vec<Page> {
        let mut pages = Vec::from_fn(self.links.len(), |node| Page::new(node, db, Vec::new()));
        keys.into_iter().for_each(|key| pages[self.topology.owner(&key)].keys.push(key));
        pages
    }

    /// Keeps the servers' `timeout` from closing the connections that are not in use.
    pub fn keep_alive(&mut self) -> Result<()> {
        if self.pinged.elapsed() > IDLE {
            self.links().try_for_each(|link| link.try_ask(&["PING"]).map(drop))?;
            self.pinged = Instant::now();
        }
        Ok(())
    }

    /// A section of `INFO` of each primary.
    pub fn info(&mut self, section: &str) -> Result<Vec<Fields>> {
        self.links().map(|link| Ok(Fields::of_info(&link.ask(&["INFO", section])?))).collect()
    }

    /// Each primary with each of its databases that has keys now. Some services list none, and have only database 0.
    fn places(&mut self) -> Result<BTreeSet<(usize, u32)>> {
        let all = self.info("keyspace")?;
        let own = |(node, info)| databases(info).chain([0]).map(move |db| (node, db));
        Ok(all.iter().enumerate().flat_map(own).collect())
    }

    pub fn databases(&mut self) -> Result<BTreeSet<u32>> {
        Ok(self.places()?.into_iter().map(|(_, db)| db).collect())
    }

    /// The number of keys without a TTL, unless `INFO` lists no database.
    pub fn persistent_keys(&mut self) -> Result<Option<u64>> {
        let all = self.info("keyspace")?;
        let databases = all.iter().flat_map(|info| info.numbered("db"));
        Ok(databases.map(|(_, db)| db.number("keys").saturating_sub(db.number("expires"))).reduce(u64::saturating_add))
    }

    pub fn evicted_keys(&mut self) -> Result<u64> {
        Ok(self.info("stats")?.iter().map(|info| info.number("evicted_keys")).fold(0, u64::wrapping_add))
    }

    /// By how many milliseconds a primary's clock is ahead of this host's, if it allows `TIME`.
    pub fn clock_offset(&mut self, node: usize) -> Result<Option<i64>> {
        let (before, reply) = (now(), self.link(node).try_ask(&["TIME"])?);
        let Some([seconds, micros]) = reply.as_array() else { return Ok(None) };
        let time =
            seconds.as_int().zip(micros.as_int()).map(|(s, us)| s.saturating_mul(1000).saturating_add(us / 1000));
        Ok(time.map(|time| time.saturating_sub(before.midpoint(now()))))
    }

    /// Fails if another run is connected. It closes the connections that this run has given up, so that no write of an earlier
    /// attempt arrives late.
    pub fn check_alone(&mut self, own_name: &str) -> Result<()> {
        for link in self.links() {
            let mut clients = other_movers(link)?;
            if clients.iter().any(|it| !it.is("name", own_name)) {
                // The server may not have noticed yet that the last run has ended.
                std::thread::sleep(IDLE);
                clients = other_movers(link)?;
            }
            for client in clients {
                let (id, from) = (client.text("id"), client.text("addr"));
                if !client.is("name", own_name) {
                    return Err(Error::Check(shown(&format!(
                        "another move is connected to {} from {from}. If its host is down, run CLIENT KILL ID {id} there",
                        link.address
                    ))));
                }
                link.try_ask(&["CLIENT", "KILL", "ID", id])?;
            }
        }
        Ok(())
    }
}

fn other_movers(link: &mut Link) -> Result<Vec<Fields>> {
    let own = link.try_ask(&["CLIENT", "ID"])?.as_int();
    let list = link.try_ask(&["CLIENT", "LIST"])?;
    let list = String::from_utf8_lossy(list.as_bytes().unwrap_or_default());
    let clients = list.lines().filter(|line| line.contains(CLIENT_NAME)).map(|line| Fields::of_words(line, ' '));
    Ok(clients.filter(|it| it.text("name").starts_with(CLIENT_NAME) && own.is_some() && it.int("id") != own).collect())
}

pub fn databases(info: &Fields) -> impl Iterator<Item = u32> {
    info.numbered("db").filter_map(|(number, _)| number.parse().ok())
}

/// This host's time, in Unix milliseconds.
pub fn now() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as i64)
}

/// `SCAN` of every database of every primary.
pub struct Scan {
    places: std::collections::btree_set::IntoIter<(usize, u32)>,
    /// `None` before the first page of a database.
    cursor: Option<Vec<u8>>,
    of_type: Option<&'static str>,
    page: Page,
}

impl Scan {
    pub fn new(side: &mut Side, of_type: Option<&'static str>) -> Result<Scan> {
        Ok(Scan { places: side.places()?.into_iter(), cursor: None, of_type, page: Page::new(0, 0, Vec::new()) })
    }

    pub fn next(&mut self, side: &mut Side) -> Result<Option<&mut Page>> {
        if self.cursor.is_none() {
            let Some((node, db)) = self.places.next() else { return Ok(None) };
            self.page = Page::new(node, db, Vec::new());
        }
        let link = side.select(self.page.node, self.page.db)?;
        let mut words = vec![&b"SCAN"[..], self.cursor.as_deref().unwrap_or(b"0"), b"COUNT", b"1000"];
        words.extend(self.of_type.iter().flat_map(|name| [b"TYPE", name.as_bytes()]));
        let Value::Array(reply) = link.ask(&words)? else { return Err(link.bad_reply("SCAN")) };
        let Ok([Value::Bulk(cursor), Value::Array(keys)]) = <[Value; 2]>::try_from(reply) else {
            return Err(link.bad_reply("SCAN"));
        };
        self.cursor = Some(cursor).filter(|cursor| cursor != b"0");
        self.page.keys = keys.into_iter().filter_map(into_bytes).collect();
        Ok(Some(&mut self.page))
    }
}

pub fn into_bytes(value: Value) -> Option<Vec<u8>> {
    if let Value::Bulk(bytes) = value { Some(bytes) } else { None }
}
