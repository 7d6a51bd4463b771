//! Arguments that the server would not take: it ends the connection at the first of them, and what was sent is lost
//! without a word. So it is asked for its limit before a long one is sent.

use crate::failure::Failure;
use crate::screen::complain;
use crate::session::Session;

/// The lowest limit that a server can be given: nobody is asked for shorter arguments.
const ALWAYS_TAKEN: usize = 1 << 20;

/// The limit of a server that does not tell it.
const USUAL: u64 = 512 << 20;

const NAME: &str = "proto-max-bulk-len";

impl Session {
    /// Refuses a command one of whose arguments is longer than the server takes.
    pub fn refuse_oversized(&mut self, words: &[Vec<u8>]) -> Result<(), Failure> {
        let Some((at, word)) = words.iter().enumerate().max_by_key(|(_, word)| word.len()) else { return Ok(()) };
        if word.len() <= ALWAYS_TAKEN {
            return Ok(());
        }
        // Where a reply would not be one, nothing is asked.
        let asks = !self.in_multi && !self.subscriptions.active && !self.debugger.active;
        let told = if asks { Some(self.call(&["CONFIG", "GET", NAME])?) } else { None };
        let told = told.as_ref().and_then(|reply| reply.field(NAME)?.as_str()?.parse().ok());
        let limit: u64 = told.unwrap_or(USUAL);
        if word.len() as u64 <= limit {
            return Ok(());
        }
        complain!("Not sent: argument {at} has {} bytes, and the server's {NAME} is {limit}.", word.len());
        Err(Failure::Unconnected)
    }
}
