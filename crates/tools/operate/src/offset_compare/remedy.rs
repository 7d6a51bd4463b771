//! Prints the keys that differ, and how to repair them. No majority is called right: after a fault in propagation the replicas
//! agree, but clients have seen the primary's data. After a failover they have seen those of a replica.

use inspect::doctor::REFILL;
use inspect::picture::Server;
use inspect::text::{several, shell_word};

use super::keys::Found;
use crate::error::Result;
use crate::screen::say;

/// The most keys that are printed.
const SHOWN: usize = 100;

/// Journals the whole state of a key, or its absence. `DUMP` leaves out the rules of a time series, so that is refused.
const REWRITE: &str = "local k = KEYS[1] \
    if redis.call([[TYPE]], k).ok == [[TSDB-TYPE]] then return {err = [[ERR refill the replicas for a time series]]} end \
    local v = redis.call([[DUMP]], k) \
    if not v then redis.call([[SET]], k, 0) return redis.call([[DEL]], k) end \
    return redis.call([[RESTORE]], k, math.max(0, redis.call([[PEXPIRETIME]], k)), v, [[REPLACE]], [[ABSTTL]])";

/// `is_alone`: one replica differs, and another agrees with the primary.
pub(super) fn print(primary: &Server, different: &[&Server], is_alone: bool, found: &Found) -> Result<()> {
    for ((db, name), faults) in found.keys.iter().take(SHOWN) {
        let place = if *db < 0 { "function library".to_owned() } else { format!("db {db}, key") };
        let faults = Vec::from_iter(faults.iter().map(|(what, replicas)| format!("{what} {}", replicas.join(", "))));
        say(&format!("  {place} {} {}", quoted(name), faults.join("; it ")))?;
    }
    if found.keys.len() > SHOWN {
        say(&format!("  and {}", several((found.keys.len() - SHOWN) as i64, "other key")))?;
    }
    found.notes.iter().try_for_each(|note| say(&format!("  {note}")))?;
    let replicas = Vec::from_iter(different.iter().map(|replica| replica.address.to_string())).join(", ");
    if is_alone {
        say(&format!("Only {replicas} differs. Inspect the keys first: if it was the primary before a failover,"))?;
        say("clients have seen its values. Write those that you want to keep on the primary.")?;
        return say(&format!("Then refill it: {REFILL}. Compare again afterwards."));
    }
    say(
        "Clients see the primary's data, and before a failover they saw another copy's. Inspect the keys on each first.",
    )?;
    if (1..=SHOWN).contains(&found.keys.len()) && found.keys.keys().all(|(db, _)| *db >= 0) {
        say("To keep the primary's, write the keys again. That also repairs the AOF and the archive:")?;
        // Each key would prompt for the password.
        let cli = primary.command_line().replace(" --askpass", "");
        if cli != primary.command_line() {
            say("  # First export the password as REDISCLI_AUTH.")?;
        }
        say(&format!("  rewrite() {{ {cli} -n \"$1\" --quoted-input EVAL '\"{REWRITE}\"' 1 \"$2\"; }}"))?;
        found.keys.keys().try_for_each(|(db, name)| say(&format!("  rewrite {db} {}", shell_word(&quoted(name)))))?;
    }
    say(&format!("To replace all data of {replicas} with the primary's, refill one at a time: {REFILL}."))?;
    say("After a refill, run BGREWRITEAOF on the primary, and ARCHIVE BASE if it has an archive. Then compare again.")
}

/// In ASCII, as `--quoted-input` reads it.
fn quoted(name: &[u8]) -> String {
    let mut text = Vec::new();
    resp::inline::quote(&mut text, name);
    String::from_utf8_lossy_owned(text)
}
