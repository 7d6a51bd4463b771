//! Who we are called as, and so which words we use.
//!
//! The tool is one program under several names. As `redis-cli` it prints the texts of Redis, and as `valkey-cli` those of Valkey.
//! As `rubellite cli` it has Valkey's formats with its own name. Both spellings of every option and environment variable work
//! under every name.

use arguments::version::client_line;

/// The words that differ between the two families.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vocabulary {
    /// The command that starts the tool, for messages, usage and examples.
    pub tool: &'static str,
    /// How messages name the server.
    pub server: &'static str,
    /// How messages name the server that a replica follows.
    pub primary: &'static str,
    /// The scheme of connection strings in examples.
    pub scheme: &'static str,
    /// What stands around a key that a report names, besides its own quotes.
    pub key_quote: &'static str,
    /// The title of the last part of a report on keys.
    pub summary: &'static str,
    /// The first word of the prompt when connected through a Unix socket.
    pub socket_prompt: &'static str,
    /// Prefixes of environment variables, the preferred one first.
    pub env: [&'static str; 2],
    /// In the home directory.
    pub history_file: &'static str,
    /// In the home directory.
    pub rc_file: &'static str,
    /// The field of INFO in which the server tells its version.
    pub version_field: &'static str,
}

pub const REDIS: Vocabulary = Vocabulary {
    tool: "redis-cli",
    server: "Redis",
    primary: "master",
    scheme: "redis",
    key_quote: "",
    summary: "-------- summary -------",
    socket_prompt: "redis",
    env: ["REDISCLI", "VALKEYCLI"],
    history_file: ".rediscli_history",
    rc_file: ".redisclirc",
    version_field: "redis_version",
};

pub const VALKEY: Vocabulary = Vocabulary {
    tool: "valkey-cli",
    server: "Valkey",
    primary: "primary",
    scheme: "valkey",
    key_quote: "'",
    summary: "-------- Summary --------",
    socket_prompt: "valkey",
    env: ["VALKEYCLI", "REDISCLI"],
    history_file: ".valkeycli_history",
    rc_file: ".valkeyclirc",
    version_field: "valkey_version",
};

const OWN: Vocabulary =
    Vocabulary { tool: "rubellite cli", server: "Rubellite", scheme: "redis", socket_prompt: "rubellite", ..VALKEY };

impl Vocabulary {
    /// The words for a program name, which may carry a path.
    pub fn of(program: &str) -> Self {
        let name = program.rsplit('/').next().unwrap_or(program);
        if name.starts_with("redis") {
            REDIS
        } else if name.starts_with("valkey") {
            VALKEY
        } else {
            let has_valkey_file = std::env::home_dir().is_some_and(|home| home.join(VALKEY.rc_file).exists());
            Vocabulary { rc_file: if has_valkey_file { VALKEY.rc_file } else { REDIS.rc_file }, ..OWN }
        }
    }

    /// The first of this name's environment variables that is set: `<PREFIX>_<what>`.
    pub fn env(&self, what: &str) -> Option<std::ffi::OsString> {
        self.env.iter().find_map(|prefix| std::env::var_os(format!("{prefix}_{what}")))
    }

    /// Only `rubellite cli` reads `RUBELLITE_CONFIG` and implies `-e`, so that scripts for Redis and Valkey work as before.
    pub fn is_own(&self) -> bool {
        self.tool == OWN.tool
    }

    /// What `--version` prints.
    pub fn version_line(&self) -> String {
        client_line(self.tool)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_chooses_the_words() {
        assert_eq!(Vocabulary::of("/usr/bin/redis-cli"), REDIS);
        assert_eq!(Vocabulary::of("valkey-cli"), VALKEY);
        assert_eq!(Vocabulary { rc_file: OWN.rc_file, ..Vocabulary::of("rubellite") }, OWN);
    }
}
