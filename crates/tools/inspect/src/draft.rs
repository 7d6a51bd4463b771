//! The command lines of tools that look at a deployment: one of its servers, as a word or by flags, and what is the tool's own.

use std::ffi::OsString;
use std::time::Duration;

use arguments::Action::{Help, Switch};
use arguments::{Ended, Flag, Server, Table, bytes};

use crate::access::{Access, SentinelLogin};

/// What has been read so far; `own` is the tool's.
pub struct Draft<O> {
    server: Server,
    place: Option<Vec<u8>>,
    asks_password: bool,
    sentinel: SentinelLogin,
    pub own: O,
}

impl<O> AsMut<Server> for Draft<O> {
    fn as_mut(&mut self) -> &mut Server {
        &mut self.server
    }
}

impl<O> AsMut<SentinelLogin> for Draft<O> {
    fn as_mut(&mut self) -> &mut SentinelLogin {
        &mut self.sentinel
    }
}

impl<O> Draft<O> {
    pub fn new(own: O) -> Self {
        Draft { server: Server::default(), place: None, asks_password: false, sentinel: SentinelLogin::default(), own }
    }

    /// Flags that all of these tools have.
    pub const fn flags() -> [Flag<Self>; 4] {
        let [user, password] = SentinelLogin::flags();
        [
            user,
            password,
            Flag::new(&["--askpass"], None, "Prompt for the password.", Switch(|draft| draft.asks_password = true)),
            Flag::new(&["--help"], None, "Print this help.", Help),
        ]
    }

    /// For `Table::claim`: the server, as one word among the flags.
    pub fn claim(&mut self, words: &[OsString]) -> usize {
        if self.place.is_some() {
            return 0;
        }
        self.place = words.first().map(|word| bytes(word).to_vec());
        1
    }

    /// Reads a command line. What is asked for with `--help` is answered: the flags between `begin` and `end`. `enough` is said to who
    /// names too much.
    pub fn read(
        &mut self,
        table: &Table<Self>,
        words: &[OsString],
        [begin, end]: [&str; 2],
        enough: &str,
    ) -> Result<Option<String>, String> {
        match table.read(self, words)? {
            Ended::Help | Ended::Version => Ok(Some(format!("{begin}{}{end}", table.help(&[("{scheme}", "redis")])))),
            Ended::Command(at) => match words.get(at) {
                Some(word) => Err(format!("{enough}: {:?}", word.display().to_string())),
                None => Ok(None),
            },
        }
    }

    /// Whether there was a word for the server.
    pub fn names_place(&self) -> bool {
        self.place.is_some()
    }

    /// Whether the command line names a server at all.
    pub fn names_server(&self) -> bool {
        self.place.is_some() || self.server != Server::default()
    }

    /// The server that it names.
    pub fn server(&mut self) -> Result<&Server, String> {
        if let Some(place) = self.place.take() {
            self.server.take_place(&place)?;
        }
        Ok(&self.server)
    }

    /// How that is reached, and what is the tool's own.
    pub fn finish(mut self, patience: Duration) -> Result<(Access, O), String> {
        self.server()?;
        let mut access = Access::prepare(self.server, self.asks_password, patience)?;
        access.sentinel = self.sentinel.or_from_environment();
        Ok((access, self.own))
    }
}

/// For `Table::unknown`.
pub fn unknown(word: &[u8]) -> String {
    format!("unknown option or missing argument: {}; see --help", word.escape_ascii())
}
