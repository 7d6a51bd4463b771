//! The moment in which writes wait: a primary and its replica change roles and ports.
//!
//! ```text
//!   leader  CLIENT PAUSE WRITE ─► offsets equal? keys the same?
//!   heir    REPLICAOF NO ONE                                       at a port that no client knows
//!   leader  leaves its port, sends its clients away, REPLICAOF     in one piece, so that nobody sees half of it
//!   heir    takes the port                                         clients come back, and write
//! ```
//!
//! Before the heir can be reached the leader takes no writes any more, so none can get lost between them. After an error everything
//! is put back, and writes go on where they were. Should this program die in the middle, the pause ends by itself: either the leader goes
//! on, or nobody listens until somebody goes on here.

use std::time::{Duration, Instant};

use discovery::Fields;

use super::seat::{SEND_AWAY, Seated};
use crate::compare::{self, Key};
use crate::error::{Error, Result};
use crate::work::{Link, Work};

/// How long writes wait at most, and how long for the heir to have everything.
const PAUSE: Duration = Duration::from_secs(5);
const TO_CATCH_UP: Duration = Duration::from_secs(3);

/// Bytes that the heir may be behind when the pause begins, and how long is waited for that.
const CLOSE: i64 = 1 << 20;
const TO_COME_CLOSE: Duration = Duration::from_secs(20);

const INTERVAL: Duration = Duration::from_micros(500);

/// A PING that the leader has sent meanwhile is no write.
const PING: i64 = 14;

/// Two servers, the second a replica of the first.
pub struct Succession<'a> {
    pub leader: &'a mut Seated,
    pub heir: &'a mut Seated,

    /// Keys that are still to be compared.
    pub busy: Vec<Key>,
}

impl Succession<'_> {
    /// How long writes had to wait.
    pub fn carry_out(mut self, work: &mut Work) -> Result<Duration> {
        self.come_close(work)?;
        let begun = Instant::now();
        // A proxy finishes its requests before it exits, which it could not do during the pause.
        if self.leader.proxy.is_some() {
            self.leader.close()?;
        }
        let paused = Instant::now();
        let ready = self.leader.link.ask(&["CLIENT", "PAUSE", &PAUSE.as_millis().to_string(), "WRITE"]);
        let ready = ready
            .and_then(|_| self.catch_up(paused))
            .and_then(|()| compare::check_paused(&mut self.leader.link, &mut self.heir.link, &self.busy));
        if let Err(why) = ready {
            // The first error is the one to tell.
            let _ = self.leader.link.try_ask(&["CLIENT", "UNPAUSE"]);
            let _ = self.leader.open();
            return Err(self.aborted(why));
        }
        if let Err(why) = self.change_places() {
            self.put_back();
            return Err(self.aborted(why));
        }
        Ok(begun.elapsed())
    }

    fn aborted(&self, cause: Error) -> Error {
        Error::SwitchoverAborted { cause: cause.into(), primary: self.leader.link.address.clone() }
    }

    fn change_places(&mut self) -> Result<()> {
        let before = replication(&mut self.leader.link)?.int("master_repl_offset");
        self.heir.link.ask(&self.heir.replicaof(None))?;
        let who = self.leader.who;
        let leave = self.leader.doors.iter().map(|door| door.command(door.private(who)));
        let mut commands: Vec<Vec<String>> = leave.collect();
        commands.extend(SEND_AWAY.map(|kind| ["CLIENT", "KILL", "TYPE", kind].map(str::to_owned).to_vec()));
        commands.push(self.leader.replicaof(Some(&self.heir.upstream)));
        commands.push(["INFO", "replication"].map(str::to_owned).to_vec());
        let replies = self.leader.link.pipeline(&commands)?;
        if let Some((words, refusal)) =
            commands.iter().zip(&replies).find_map(|(words, reply)| Some((words, reply.as_error()?)))
        {
            return Err(self.leader.link.refused(words, refusal));
        }
        let after = replies.last().and_then(|info| Fields::of_info(info).int("master_repl_offset"));
        // This program may have been held up for longer than the pause.
        if !matches!((before, after), (Some(before), Some(after)) if [0, PING].contains(&(after - before))) {
            return Err(Error::LateWrite);
        }
        self.heir.open()
    }

    /// Nobody has written to the heir, whose port no client knows.
    fn put_back(&mut self) {
        let _ = self.heir.follow(&self.leader.upstream);
        let _ = self.heir.close();
        let _ = self.leader.open();
        let _ = self.leader.link.try_ask(&self.leader.replicaof(None));
        let _ = self.leader.link.try_ask(&["CLIENT", "UNPAUSE"]);
    }

    fn come_close(&mut self, work: &mut Work) -> Result<()> {
        let begun = Instant::now();
        loop {
            work.check_interrupt()?;
            let (is_up, behind) = self.behind()?;
            if is_up && behind < CLOSE {
                return Ok(());
            }
            work.screen.progress(&format!("{} is {behind} bytes behind", self.heir.link.address));
            if begun.elapsed() > TO_COME_CLOSE {
                let heir = self.heir.link.address.clone();
                return Err(self.aborted(if is_up { Error::Lagging(heir) } else { Error::LinkDown(heir) }));
            }
            std::thread::sleep(INTERVAL * 50);
        }
    }

    /// Whether the heir's link stands, and how many bytes it is behind.
    fn behind(&mut self) -> Result<(bool, i64)> {
        let led = replication(&mut self.leader.link)?.int("master_repl_offset").unwrap_or(0);
        let heir = replication(&mut self.heir.link)?;
        Ok((heir.is_linked(), led - heir.int("slave_repl_offset").unwrap_or(0)))
    }

    fn catch_up(&mut self, begun: Instant) -> Result<()> {
        loop {
            let (is_up, behind) = self.behind()?;
            if is_up && behind <= 0 {
                return Ok(());
            }
            if begun.elapsed() > TO_CATCH_UP {
                return Err(Error::Lagging(self.heir.link.address.clone()));
            }
            std::thread::sleep(INTERVAL);
        }
    }
}

pub fn replication(link: &mut Link) -> Result<Fields> {
    Ok(Fields::of_info(&link.ask(&["INFO", "replication"])?))
}
