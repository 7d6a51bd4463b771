//! The habits of scans.

use std::collections::BTreeSet;

use e2e::{Connection, Reply};

use super::Subject;

/// Runs `command` so many times, with a number in place of `#`.
pub fn fill(client: &mut Connection, command: &str, count: usize) {
    let lines = Vec::from_fn(count, |n| command.replace('#', &n.to_string()));
    assert!(!client.run_all(&lines).unwrap().iter().any(Reply::is_error));
}

/// The cursors and elements of a whole scan. `#` in `command` stands for the cursor.
fn scan(client: &mut Connection, command: &str) -> (Vec<u64>, Vec<String>) {
    let (mut cursors, mut elements) = (Vec::<u64>::new(), Vec::new());
    while cursors.last() != Some(&0) {
        let page = client.run(&command.replace('#', &cursors.last().unwrap_or(&0).to_string()));
        cursors.push(page.items()[0].text().parse().unwrap());
        elements.extend(page.items()[1].items().iter().map(Reply::text));
    }
    (cursors, elements)
}

fn scan_keys(subject: &Subject<'_>, count: usize, command: &str) -> (Vec<u64>, Vec<String>) {
    let mut client = subject.connect();
    fill(&mut client, "SET key:# v", count);
    let (cursors, keys) = scan(&mut client, command);
    assert_eq!(BTreeSet::from_iter(&keys).len(), count);
    (cursors, keys)
}

fn bits(cursors: Vec<u64>) -> u64 {
    cursors.into_iter().max().and_then(u64::checked_ilog2).map_or(0, |log| u64::from(log) + 1)
}

pub fn bits_of_scan(subject: &Subject<'_>) -> u64 {
    bits(scan_keys(subject, 5000, "SCAN #").0)
}

pub fn bits_of_element_scans(subject: &Subject<'_>) -> u64 {
    let mut client = subject.connect();
    ["HSET hash f# v", "SADD set m#", "ZADD zset 1 m#"].into_iter().for_each(|add| fill(&mut client, add, 5000));
    bits(["HSCAN hash #", "SSCAN set #", "ZSCAN zset #"].into_iter().flat_map(|it| scan(&mut client, it).0).collect())
}

pub fn found_by_script(subject: &Subject<'_>) -> u64 {
    const SCRIPT: &str = "
        local cursor, found = 0, 0
        for _ = 1, 5000 do
            local page = redis.call('SCAN', tostring(cursor))
            cursor = tonumber(page[1])
            for _, key in ipairs(page[2]) do found = found + redis.call('DEL', key) end
            if cursor == 0 then return found end
        end
        return 0";
    let mut client = subject.connect();
    fill(&mut client, "SET key:# v", 1000);
    match client.call(&["EVAL", SCRIPT, "0"]).unwrap() {
        error if error.is_error() => 0,
        found => found.integer().unsigned_abs(),
    }
}

pub fn repeated(subject: &Subject<'_>) -> u64 {
    scan_keys(subject, 2000, "SCAN #").1.len() as u64 - 2000
}

pub fn calls_for_few_keys(subject: &Subject<'_>) -> u64 {
    scan_keys(subject, 5, "SCAN #").0.len() as u64
}

pub fn calls_with_large_count(subject: &Subject<'_>) -> u64 {
    scan_keys(subject, 500, "SCAN # COUNT 1000").0.len() as u64
}
