//! `CONFIG GET` and `CONFIG INFO`: the directives that patterns select.

use crate::directive::Directive;
use crate::directives::{self, Config};

/// The [`matching`] directives with their values.
pub fn get(config: &Config, patterns: &[&[u8]]) -> Vec<(Vec<u8>, Vec<u8>)> {
    matching(patterns).into_iter().map(|(name, directive)| (name.to_vec(), directive.show(config))).collect()
}

/// The directives that `patterns` name or match, sorted by name. An alias appears under the name that matched; a hidden
/// directive only when named exactly, with the name as given. O(patterns × table).
pub fn matching<'a>(patterns: &[&'a [u8]]) -> Vec<(&'a [u8], &'static Directive)> {
    let mut found: Vec<(&'a [u8], &'static Directive)> = Vec::new();
    let mut add = |name: &'a [u8], directive| {
        // One pattern meets no name twice.
        if patterns.len() == 1 || !found.iter().any(|(known, _)| known.eq_ignore_ascii_case(name)) {
            found.push((name, directive));
        }
    };
    for pattern in patterns {
        if !is_pattern(pattern) {
            if let Some(directive) = directives::find(pattern) {
                add(pattern, directive);
            }
            continue;
        }
        for directive in directives::all().filter(|directive| !directive.flags.hidden) {
            for name in directive.names().filter(|name| structures::glob::matches_nocase(pattern, name.as_bytes())) {
                add(name.as_bytes(), directive);
            }
        }
    }
    found.sort_unstable_by_key(|(name, _)| *name);
    found
}

/// Whether `pattern` has a character that makes it more than a name.
pub(crate) fn is_pattern(pattern: &[u8]) -> bool {
    pattern.iter().any(|byte| matches!(byte, b'[' | b'*' | b'?'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(patterns: &[&str], expect: &[&str]) {
        let patterns: Vec<&[u8]> = patterns.iter().map(|pattern| pattern.as_bytes()).collect();
        let shown = get(&Config::default(), &patterns);
        let shown: Vec<String> = shown
            .iter()
            .map(|(name, value)| format!("{} {}", String::from_utf8_lossy(name), String::from_utf8_lossy(value)))
            .collect();
        assert_eq!(shown, expect, "{patterns:?}");
    }

    /// What valkey-server 9.2 shows.
    #[test]
    fn names_and_patterns_show_as_the_peers_do() {
        check(&["MAXMEMORY"], &["MAXMEMORY 0"]);
        check(&["maxmemory", "MAXMEMORY"], &["maxmemory 0"]);
        check(
            &["maxmem*", "maxmemory"],
            &[
                "maxmemory 0",
                "maxmemory-clients 0",
                "maxmemory-eviction-tenacity 10",
                "maxmemory-policy noeviction",
                "maxmemory-samples 5",
                "maxmemory-scripts 0",
            ],
        );
        check(&["*slave-pri*"], &["slave-priority 100"]);
        check(&["rdb-key*", "rdb-key-save-delay"], &["rdb-key-save-delay 0"]);
        check(&["rdb-key*"], &[]);
        check(&["[h]z"], &["hz 10"]);
        check(&["nope"], &[]);
        check(
            &["client-output-buffer-limit"],
            &["client-output-buffer-limit normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60"],
        );
        check(&["bind"], &["bind * -::*"]);
        check(
            &["save", "io-threads", "unixsocketperm"],
            &["io-threads 1", "save 3600 1 300 100 60 10000", "unixsocketperm 0"],
        );
    }
}
