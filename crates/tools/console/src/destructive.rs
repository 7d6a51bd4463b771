//! Commands that the prompt runs only after a confirmation. The command table decides: a row's flags, key specs and traits.

use command::row::{Arg, Categories};
use command::traits::Traits;
use command::{Flags, Group, KeyFlags, Row};
use resp::OwnedArgs;

/// Administrative commands that destroy nothing. Their rows do not differ from those that do.
const HARMLESS: &[&str] = &[
    "acl|digest",
    "acl|dryrun",
    "acl|getrole",
    "acl|getuser",
    "acl|list",
    "acl|log",
    "acl|logins",
    "acl|roles",
    "acl|users",
    "bgrewriteaof",
    "bgsave",
    "client|unpause",
    "config|get",
    "config|info",
    "durability|compare",
    "durability|digests",
    "durability|status",
    "module|list",
];

pub struct Risk<'a> {
    /// What the command does, to follow its name in a sentence.
    pub effect: &'static str,
    /// If there are any, the command is harmless while none of these keys exists.
    pub replaced: Vec<&'a [u8]>,
}

/// Why a command that does more than read needs a confirmation, if it does. `row` is `None` for an unknown command, which may be
/// a module's or a renamed `FLUSHALL`.
pub fn risk<'a>(row: Option<&Row>, words: &'a [Vec<u8>]) -> Option<Risk<'a>> {
    let always = |effect| Some(Risk { effect, replaced: Vec::new() });
    let Some(row) = row else { return always("is unknown to the console and may change or delete data") };
    if row.has(Flags::READONLY) || HARMLESS.contains(&row.fullname) || !row.accepts(words.len()) {
        return None;
    }
    let keys = row.keys_of(&OwnedArgs::from_slices(words).as_args()).unwrap_or_default();
    let any_key = |flags: &[KeyFlags]| keys.iter().any(|key| key.flags.contains(KeyFlags::of(flags)));
    let trim = row.args.iter().find(|arg| arg.name == "trim");
    let discards = row.is(Traits::DISCARDS) && trim.is_none_or(|trim| is_given(trim, words));
    // A write that is allowed while memory is full is one that can free memory.
    let frees = row.has(Flags::WRITE) && !row.has(Flags::DENYOOM);
    let loads_code = row.has(Flags::WRITE) && row.group == Group::Scripting;
    let overwrites = any_key(&[KeyFlags::OW, KeyFlags::UPDATE]);
    match () {
        () if row.is(Traits::RUNS_SCRIPT) => always("runs a script, which may change or delete data"),
        () if any_key(&[KeyFlags::DELETE]) => always("removes data"),
        () if frees && any_key(&[KeyFlags::UPDATE]) => always("can remove data"),
        () if keys.is_empty() && (frees || discards || loads_code) => always("can remove or replace data"),
        () if row.acl().contains(Categories::DANGEROUS) => {
            always("is in the ACL category @dangerous: it can lose data or disrupt clients")
        }
        () if overwrites && any_key(&[KeyFlags::RO]) => always("replaces the destination key if it exists"),
        () if overwrites || discards => Some(Risk {
            effect: "can replace or remove data of an existing key",
            replaced: keys.iter().filter_map(|key| words.get(key.index as usize)).map(Vec::as_slice).collect(),
        }),
        () => None,
    }
}

fn is_given(arg: &Arg, words: &[Vec<u8>]) -> bool {
    arg.token.is_some_and(|token| words.iter().any(|word| word.eq_ignore_ascii_case(token.as_bytes())))
        || arg.args.iter().any(|arg| is_given(arg, words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_can_expire_or_overwrite_a_string_is_a_risk() {
        for (line, is_risk) in [("increx k EX 1", true), ("setrange k 0 x", true), ("incr k", false)] {
            let words: Vec<_> = line.split(' ').map(Vec::from).collect();
            let row = command::table::rows().find(|row| row.fullname.as_bytes() == words[0]);
            assert_eq!(risk(row, &words).is_some(), is_risk, "{line}");
        }
    }

    #[test]
    fn listed_commands_exist() {
        for name in HARMLESS {
            assert!(command::table::rows().any(|row| row.fullname == *name), "{name}");
        }
    }
}
