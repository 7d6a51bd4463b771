//! What servers do not replicate between shards, and clients expect on every node: users, functions and notifications.
//!
//! Differences are reported and not repaired. The proxy stores nothing, so it cannot know which node is right.

use std::collections::BTreeMap;

use discovery::Address;
use resp::Value;

use crate::scripts::{self, Sha};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Users,
    Functions,
    Notifications,
}

/// A digest of each user, library or directive of one node, by name.
pub type Digests = BTreeMap<Vec<u8>, Sha>;

/// Default rules that only some versions list.
const IMPLIED_RULES: [&[u8]; 3] = [b"sanitize-payload", b"alldbs", b"resetchannels"];

impl Subject {
    pub const ALL: [Subject; 3] = [Subject::Users, Subject::Functions, Subject::Notifications];

    pub fn name(self) -> &'static str {
        ["users", "functions", "notifications"][self as usize]
    }

    pub fn command(self) -> &'static [&'static str] {
        match self {
            Subject::Users => &["ACL", "LIST"],
            Subject::Functions => &["FUNCTION", "LIST", "WITHCODE"],
            Subject::Notifications => &["CONFIG", "GET", "notify-keyspace-events"],
        }
    }

    /// Reads the reply to [`Subject::command`]. Versions list rules and flags in different orders.
    pub fn read(self, reply: &Value) -> Option<Digests> {
        let user = |line: &Value| {
            let mut words = line.as_bytes()?.split(|&byte| byte == b' ');
            let name = match (words.next()?, words.next()?) {
                (b"role", name) => [b"role ", name].concat(),
                (_, name) => name.to_vec(),
            };
            let mut rules: Vec<&[u8]> = words.filter(|rule| !IMPLIED_RULES.contains(rule)).collect();
            rules.sort_unstable();
            Some((name, scripts::sha(&rules.join(&b' '))))
        };
        let library = |library: &Value| {
            let field = |name| library.field(name)?.as_bytes();
            Some((field("library_name")?.to_vec(), scripts::sha(field("library_code")?)))
        };
        let directive = |(name, value): (&Value, &Value)| {
            let mut flags = value.as_bytes()?.to_vec();
            flags.sort_unstable();
            Some((name.as_bytes()?.to_vec(), scripts::sha(&flags)))
        };
        let items = reply.as_array()?.iter();
        match self {
            Subject::Users => items.map(user).collect(),
            Subject::Functions => items.map(library).collect(),
            Subject::Notifications => reply.pairs().map(directive).collect(),
        }
    }

    /// Describes the first difference between these nodes.
    pub fn difference<'a>(self, mut nodes: impl Iterator<Item = (&'a Address, &'a Digests)>) -> Option<String> {
        let (first, expected) = nodes.next()?;
        let (other, found) = nodes.find(|(_, digests)| *digests != expected)?;
        let name = expected.keys().chain(found.keys()).find(|name| expected.get(*name) != found.get(*name))?;
        let noun = ["ACL user", "function library", "directive"][self as usize];
        Some(format!("the {noun} '{}' differs between {first} and {other}", name.escape_ascii()))
    }
}
