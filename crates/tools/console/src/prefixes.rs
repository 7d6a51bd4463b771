//! The memory of each prefix. A scan takes many requests, as in `keys.rs`, and its totals are kept here between them.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use cli::{Prefixes, Usage};
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::heavy::measure;
use crate::json;
use crate::keys::{CELL, Search};
use crate::pattern::Pattern;
use crate::target::Target;

/// Unfinished scans that are kept. The one that has paused longest is dropped.
const MAX_SCANS: usize = 8;

#[derive(Default)]
pub struct Scans(Mutex<VecDeque<Scan>>);

struct Scan {
    id: String,
    after: String,
    prefixes: Prefixes,
}

impl Scans {
    /// Scans the next page, and reports the totals so far. `search.after` is the `after` of the previous reply.
    pub fn proceed(&self, target: &Target<'_>, search: &Search<'_>, separator: &str) -> Result<Json, Error> {
        let scans = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Scan { id, after, mut prefixes } = match search.after {
            "" => Scan {
                id: String::from_utf8_lossy(&runtime::entropy::hex_id()).into_owned(),
                after: String::new(),
                prefixes: Prefixes::new(separator.as_bytes(), &Pattern::new(search.pattern).glob),
            },
            id => {
                let mut scans = scans();
                let at = scans.iter().position(|scan| scan.id == id);
                at.and_then(|at| scans.remove(at)).ok_or(Error::ScanExpired)?
            }
        };
        let search = Search { after: &after, ..*search };
        let page = measure(target, &search, &["MEMORY", "USAGE"], |_, key, bytes| prefixes.add(&key, bytes))?;
        let usage = |it: Usage| json!({ "keys": it.keys, "memory": it.bytes, "missed": it.missed });
        let (rows, rest) = prefixes.report();
        let rows = rows.into_iter().map(|(prefix, own)| json!([json::bytes(prefix, CELL), usage(own)]));
        let reply = json!({ "prefixes": Json::from_iter(rows), "rest": usage(rest), "total": usage(prefixes.total),
            "after": page.after.as_ref().map(|_| &id), "looked": page.looked, "refused": page.refused });
        if let Some(after) = page.after {
            let mut scans = scans();
            scans.push_front(Scan { id, after, prefixes });
            scans.truncate(MAX_SCANS);
        }
        Ok(reply)
    }
}
