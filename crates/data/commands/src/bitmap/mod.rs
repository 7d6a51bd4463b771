//! Bitmaps: strings seen as bits. Bit 0 is the most significant bit of the first byte.

use command::binding::{Binding, keys};
use command::context::Context;
use resp::error::{self, Error};
use structures::number;

mod bitconvert;
mod bitcount;
mod bitfield;
mod bitop;
mod bitpos;
mod range;
mod setbit;

pub(crate) const TABLE: &[Binding] = &[
    keys("bitconvert", bitconvert::bitconvert),
    keys("bitcount", bitcount::bitcount),
    keys("bitfield", bitfield::bitfield),
    keys("bitfield_ro", bitfield::bitfield_ro),
    keys("bitop", bitop::bitop),
    keys("bitpos", bitpos::bitpos),
    keys("bitroarop", bitop::bitop),
    keys("getbit", setbit::getbit),
    keys("setbit", setbit::setbit),
];

/// The offset of a bit that an argument names, counted in units of `width` bits. It lies within the longest string, unless
/// a primary or the AOF says otherwise.
fn offset(ctx: &Context<'_, '_>, text: &[u8], width: u32) -> Result<u64, Error> {
    let bit = number::parse_i64(text).and_then(|n| n.checked_mul(i64::from(width)));
    let bit = bit.and_then(|n| u64::try_from(n).ok()).ok_or(error::bitmap::BIT_OFFSET)?;
    if !ctx.env.obey && bit / 8 >= ctx.env.max_string as u64 {
        return Err(error::bitmap::BIT_OFFSET);
    }
    Ok(bit)
}

#[cfg(test)]
mod tests {
    use value::StringRef;

    use crate::testing::Keyspace;

    fn is_sparse(s: &mut Keyspace, name: &str) -> bool {
        s.look(|space| matches!(space.read_string(&space.key(name.as_bytes())), Ok(Some(StringRef::Sparse(_)))))
    }

    #[test]
    fn commands_keep_the_longest_bitmap_sparse() {
        let mut s = Keyspace::new();
        for (line, reply) in [
            ("SETBIT k 4294967000 1", "0"),
            ("APPEND k a", "536870877"),
            ("SETRANGE k 8191 ab", "536870877"),
            ("BITFIELD k INCRBY u16 65528 1 GET u8 4294967280", "[24931 0]"),
            ("BITFIELD_RO k GET u8 #8192", "[99]"),
            ("GETRANGE k 8191 8192", "\"ac\""),
            ("GETBIT k 4294967000", "1"),
            ("BITCOUNT k", "11"),
            ("BITPOS k 1 9000", "4294967000"),
            ("BITPOS k 0 65529 -1 BIT", "65531"),
            ("INCR k", "-ERR value is not an integer or out of range"),
            ("SET short a", "OK"),
            ("BITOP XOR k k short", "536870877"),
            ("BITOP DIFF k k short", "536870877"),
        ] {
            assert_eq!(s.run(line), reply, "{line}");
            assert!(is_sparse(&mut s, "k"), "{line}");
        }
        assert_eq!(s.effects()[..3], ["DEL k", "BITFIELD k SET u1 4294967015 0", "SETRANGE k 8191 a"]);
    }

    #[test]
    fn a_preallocated_bitmap_is_plain() {
        let mut s = Keyspace::new();
        for line in ["SETBIT k 100000 0", "SETRANGE k 100000 a"] {
            s.run("DEL k");
            s.run(line);
            s.run("SETBIT k 7 1");
            assert!(!is_sparse(&mut s, "k"), "{line}");
        }
    }
}
