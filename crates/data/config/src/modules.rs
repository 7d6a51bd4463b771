//! The arguments of `loadmodule`, and the options of `FT.CONFIG`: the names that the modules' directives had before Redis 8.
//!
//! `MAXSEARCHRESULTS` of the module `search` is `search-max-search-results`: the names are equal apart from the prefix, case and
//! punctuation.

use command::family::Family;

use crate::directive::Directive;
use crate::directives::{self, Config};
use crate::reason::{self, Reason};

/// The module of each prefix of directives.
const PREFIXES: &[(&str, &str)] =
    &[("search", "search-"), ("timeseries", "ts-"), ("bf", "bf-"), ("bf", "cf-"), ("ReJSON", "json-")];
const RENAMED: &[(&str, &str)] = &[("CHUNK_TYPE", "ENCODING"), ("IGNORE_MAX_VALUE_DIFF", "IGNORE_MAX_VAL_DIFF")];
/// They take no value.
const FLAGS: &[&str] =
    &["NOGC", "NO_MEM_POOLS", "CONCURRENT_WRITE_MODE", "SAFEMODE", "FORK_GC_CLEAN_NUMERIC_EMPTY_NODES"];
/// They have no directive, and change no result.
const OBSOLETE: &[&str] = &[
    "GC_POLICY",
    "MT_MODE",
    "WORKER_THREADS",
    "PRIVILEGED_THREADS_NUM",
    "PARTITIONS",
    "SAFEMODE",
    "OSS_GLOBAL_PASSWORD",
];
/// Redis Stack loads it, and it only reports a version.
const COMPATIBILITY_LIBRARY: &[u8] = b"rediscompat.so";

/// An argument's directive, and its value.
pub type Setting = (&'static Directive, Vec<u8>);

/// Whether a directive, known or not, belongs to one of the built-in modules.
pub fn is_of_module(name: &str) -> bool {
    PREFIXES.iter().any(|(_, prefix)| name.starts_with(prefix))
}

/// The directive for one of a module's arguments.
pub fn directive(module: &str, argument: &[u8]) -> Option<&'static Directive> {
    let letters =
        |name: &[u8]| Vec::from_iter(name.iter().filter(|it| it.is_ascii_alphanumeric()).map(u8::to_ascii_lowercase));
    let renamed = RENAMED.iter().find(|(old, _)| argument.eq_ignore_ascii_case(old.as_bytes()));
    let wanted = letters(renamed.map_or(argument, |(_, new)| new.as_bytes()));
    let is_wanted = |name: &str| {
        let mut rests =
            PREFIXES.iter().filter(|(of, _)| *of == module).filter_map(|(_, prefix)| name.strip_prefix(prefix));
        rests.any(|rest| letters(rest.as_bytes()) == wanted || letters(name.as_bytes()) == wanted)
    };
    directives::all().find(|directive| directive.names().any(is_wanted))
}

/// The settings that the arguments of a module stand for.
pub fn settings(module: &str, arguments: &[Vec<u8>]) -> Result<Vec<Setting>, Reason> {
    let (mut settings, mut words) = (Vec::new(), arguments.iter());
    while let Some(name) = words.next() {
        let is_among = |names: &[&str]| names.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()));
        let refuse = |why| Reason::new(format!("The module argument {} {why}", name.escape_ascii()));
        let found = directive(module, name);
        if found.is_none() && !is_among(OBSOLETE) {
            return Err(refuse("is not supported"));
        }
        let value = if is_among(FLAGS) {
            b"yes".to_vec()
        } else {
            words.next().ok_or_else(|| refuse("needs a value"))?.clone()
        };
        settings.extend(found.map(|directive| (directive, value)));
    }
    Ok(settings)
}

/// The settings of a `loadmodule` line, given its words after the first.
pub(crate) fn of_line(path: &[u8], arguments: &[Vec<u8>]) -> Result<Vec<Setting>, Reason> {
    match Family::of_library(path) {
        Some(family) => settings(family.module, arguments),
        None if path.rsplit(|byte| *byte == b'/').next() == Some(COMPATIBILITY_LIBRARY) => Ok(Vec::new()),
        None => Err(reason::NO_MODULES),
    }
}

/// Applies a `loadmodule` line.
pub(crate) fn load(config: &mut Config, path: &[u8], arguments: &[Vec<u8>]) -> Result<(), Reason> {
    for (directive, value) in of_line(path, arguments)? {
        directive.set(config, &[value]).map_err(|why| Reason::new(format!("{}: {why}", directive.name)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(module: &str, line: &str) -> String {
        match settings(module, &Vec::from_iter(line.split(' ').map(Vec::from))) {
            Ok(all) => {
                Vec::from_iter(all.iter().map(|(it, value)| format!("{} {}", it.name, value.escape_ascii()))).join(", ")
            }
            Err(reason) => reason.to_string(),
        }
    }

    #[test]
    fn arguments_become_directives() {
        for (module, line, expected) in [
            ("search", "NOGC maxexpansions 5 GC_POLICY FORK", "search-no-gc yes, search-max-prefix-expansions 5"),
            ("search", "SEARCH_THREADS 2 ON_TIMEOUT FAIL", "search-threads 2, search-on-timeout FAIL"),
            ("timeseries", "CHUNK_TYPE compressed RETENTION_POLICY 9", "ts-encoding compressed, ts-retention-policy 9"),
            ("bf", "INITIAL_SIZE 400 CF_MAX_EXPANSIONS 8", "bf-initial-size 400, cf-max-expansions 8"),
            ("bf", "TIMEOUT 1", "The module argument TIMEOUT is not supported"),
            ("search", "TIMEOUT", "The module argument TIMEOUT needs a value"),
        ] {
            assert_eq!(translated(module, line), expected);
        }
    }
}
