//! The form in which a running server reports to the check of its next start: lines of words, of which the first is a name.
//!
//! The two sides may be different releases. A line that is missing refuses nothing, and one that is unknown is ignored.

use std::str::FromStr;

use resp::inline;

pub type Words = Vec<Vec<u8>>;

#[derive(Default)]
pub struct Lines(Vec<Words>);

impl Lines {
    pub fn add(&mut self, name: &str, words: impl IntoIterator<Item = impl Into<Vec<u8>>>) {
        self.0.push([name.into()].into_iter().chain(words.into_iter().map(Into::into)).collect());
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut text = Vec::new();
        for line in &self.0 {
            for word in line {
                inline::quote(&mut text, word);
                text.push(b' ');
            }
            text.push(b'\n');
        }
        text
    }

    pub fn decode(text: &[u8]) -> Lines {
        Lines(text.split(|byte| *byte == b'\n').filter_map(|line| inline::split_owned(line).ok()).collect())
    }

    /// The values of each line with this name.
    pub fn all(&self, name: &'static str) -> impl Iterator<Item = &[Vec<u8>]> {
        self.0.iter().filter_map(|line| line.split_first().filter(|it| it.0 == name.as_bytes())).map(|it| it.1)
    }

    pub fn get(&self, name: &'static str) -> Option<&[u8]> {
        Some(self.all(name).next()?.first()?)
    }

    pub fn parse<T: FromStr>(&self, name: &'static str) -> Option<T> {
        parse(self.get(name)?)
    }
}

pub fn parse<T: FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

/// Declares each fact once: its field, its type and its name in the lines.
macro_rules! facts {
    ($($(#[$doc:meta])* $field:ident: $kind:ty = $name:literal,)*) => {
        /// The facts that are single values.
        pub struct Facts {
            $($(#[$doc])* pub $field: Option<$kind>,)*
        }

        impl Facts {
            pub fn add_to(&self, lines: &mut Lines) {
                $(self.$field.iter().for_each(|value| lines.add($name, [value.to_string()]));)*
            }

            pub fn of(lines: &Lines) -> Facts {
                Facts { $($field: lines.parse($name),)* }
            }
        }
    };
}

/// The values of [`Facts::role`].
pub const PRIMARY: &str = "primary";
pub const REPLICA: &str = "replica";

facts! {
    role: String = "role",
    needs_password: bool = "needs-password",
    files_need_password: bool = "files-need-password",
    needs_certificate: bool = "needs-certificate",
    maxmemory: u64 = "maxmemory",
    files_maxmemory: u64 = "files-maxmemory",
    files_min_replicas: u32 = "files-min-replicas",
    /// Only of a primary.
    replicas: u32 = "replicas",
    databases: u16 = "databases",
    /// One more than the highest database that has keys.
    databases_used: usize = "databases-used",
    memory: u64 = "memory",
    memory_without_ttl: u64 = "memory-without-ttl",
}
