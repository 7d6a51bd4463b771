//! MEMORY USAGE: how many bytes a key takes.
//!
//! ```text
//!   slot in the table ─► entry: header, key, expiry, short value ─► what the value owns
//!      not counted           its allocation, as given out            its running total
//! ```
//!
//! Every value knows its size, so `SAMPLES` is checked and has no effect.
//! Field names are divided among the hashes that share them. On an active-active site, the key's metadata count too.
//! What the tables take MEMORY STATS tells. Looking is no access, and finds nothing to count a miss for.

use command::context::{Context, Done};
use keyspace::View;
use resp::error;
use structures::entry::Payload;
use value::Value;

use crate::options::{integer, is};

pub(super) fn usage(ctx: &mut Context<'_, '_>) -> Done {
    let mut next = 3;
    while let Some(option) = ctx.args.get(next) {
        let (true, Some(count)) = (is(option, "SAMPLES"), ctx.args.get(next + 1)) else {
            return Err(error::common::SYNTAX.into());
        };
        usize::try_from(integer(count)?).map_err(|_| error::common::SYNTAX)?;
        next += 2;
    }
    let key = ctx.key(2);
    let Some(view) = ctx.space.peek(&key) else {
        ctx.reply.null();
        return Ok(());
    };
    let own = bytes_of(view);
    let metadata: usize = ctx.space.hidden_entries(&key, ctx.env.databases.into()).map(bytes_of).sum();
    ctx.reply.integer((own + metadata) as i64);
    Ok(())
}

fn bytes_of(view: View<'_>) -> usize {
    let beside = match view.payload() {
        Payload::Int(_) | Payload::Bytes { .. } | Payload::Id(_) => 0,
        Payload::Value(Value::Hash(hash)) => hash.memory() + hash.memory_of_names(),
        Payload::Value(value) => value.memory(),
    };
    view.allocation_size() + beside
}

#[cfg(test)]
mod tests {
    use crate::testing::Keyspace;

    fn bytes(keyspace: &mut Keyspace, line: &str) -> i64 {
        let reply = keyspace.run(line).replace("(integer) ", "");
        reply.trim().parse().unwrap_or_else(|_| panic!("{line}: {reply}"))
    }

    #[test]
    fn more_takes_more() {
        let mut keyspace = Keyspace::new();
        keyspace.run(&format!("SET short {}", "x".repeat(10)));
        keyspace.run(&format!("SET long {}", "x".repeat(10_000)));
        let short = bytes(&mut keyspace, "MEMORY USAGE short");
        assert!((16..100).contains(&short), "{short}");
        let long = bytes(&mut keyspace, "MEMORY USAGE long");
        assert!((10_000..11_000).contains(&long), "{long}");
    }

    #[test]
    fn keys_and_strings_that_are_ids_are_packed() {
        let (mut keyspace, id) = (Keyspace::new(), "0f8fad5b-d9cb-469f-a165-70867728950e");
        keyspace.run(&format!("SET idempotency:{id} {id}"));
        keyspace.run(&format!("COPY idempotency:{id} copied:{id}"));
        keyspace.run(&format!("RENAME idempotency:{id} renamed:{id}"));
        for key in [format!("copied:{id}"), format!("renamed:{id}")] {
            assert_eq!(bytes(&mut keyspace, &format!("MEMORY USAGE {key}")), 40);
            assert_eq!(bytes(&mut keyspace, &format!("STRLEN {key}")), 36);
            assert!(keyspace.run("KEYS *").contains(&key));
            assert!(keyspace.run(&format!("OBJECT ENCODING {key}")).contains("embstr"));
            keyspace.run(&format!("APPEND {key} !"));
            assert!(keyspace.run(&format!("GET {key}")).contains(&format!("{id}!")));
        }
    }

    #[test]
    fn samples_make_no_difference() {
        let mut keyspace = Keyspace::new();
        for n in 0..1000 {
            keyspace.run(&format!("HSET h field:{n:04} {}", "v".repeat(100)));
        }
        let all = bytes(&mut keyspace, "MEMORY USAGE h SAMPLES 0");
        assert!((110_000..200_000).contains(&all), "{all}");
        let some = bytes(&mut keyspace, "MEMORY USAGE h");
        assert_eq!(some, all);
    }
}
