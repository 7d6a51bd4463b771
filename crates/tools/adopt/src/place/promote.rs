//! The moment in which writes wait: a primary and its replica change roles and ports.
//!
//! ```text
//!   leader  CLIENT PAUSE WRITE ─► offsets equal? keys the same?
//!   leader  leaves its port, and disconnects its clients           the pause may have ended: offsets equal?
//!   heir    REPLICAOF NO ONE                                       at a port that no client knows
//!   leader  REPLICAOF ─► does it end where the heir was promoted?  it may have a Unix socket
//!   heir    takes the port                                         clients come back, and write
//! ```
//!
//! The heir can be reached only when the leader is a replica and has nothing that the heir lacks, however long the
//! pause has lasted. After an error everything is put back, and writes go on where they were. Should this program die
//! in the middle, the pause ends by itself: either the leader goes on, or nobody listens until somebody goes on here.

use std::time::{Duration, Instant};

use client::Value;
use discovery::Fields;
use operate::link::Link;
use operate::scan_compare::{self, Key};

use super::seated::{PROMOTE, SEND_AWAY, Seated, replicaof};
use crate::error::{Error, Result};
use crate::work::Work;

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
        let ready = self.leader.link.ask(&["CLIENT", "PAUSE", &PAUSE.as_millis().to_string(), "WRITE"]);
        let ready = ready
            .map_err(Error::from)
            .and_then(|_| self.catch_up(begun))
            .and_then(|()| Ok(scan_compare::check_paused(&mut self.leader.link, &mut self.heir.link, &self.busy)?));
        if let Err(why) = ready {
            // The first error is the one to tell.
            let _ = self.leader.link.try_ask(&["CLIENT", "UNPAUSE"]);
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
        let [clients @ .., replicas] =
            SEND_AWAY.map(|kind| ["CLIENT", "KILL", "TYPE", kind].map(str::to_owned).to_vec());
        let who = self.leader.who;
        let leave: Vec<_> =
            self.leader.doors.iter().map(|door| door.command(door.private(who))).chain(clients).collect();
        self.send_to_leader(&leave)?;
        self.catch_up(Instant::now())?;
        self.heir.link.ask(&PROMOTE)?;
        let fork = replication(&mut self.heir.link)?.int("second_repl_offset").map(|next| next - 1);
        let follow = replicaof(&self.heir.upstream);
        let replies = self.send_to_leader(&[replicas, follow, ["INFO", "replication"].map(str::to_owned).to_vec()])?;
        let end = replies.last().and_then(|info| Fields::of_info(info).int("master_repl_offset"));
        if !matches!((fork, end), (Some(fork), Some(end)) if [0, PING].contains(&(end - fork))) {
            return Err(Error::LateWrite);
        }
        self.heir.open()
    }

    /// Sends a pipeline, and fails on any error reply.
    fn send_to_leader(&mut self, commands: &[Vec<String>]) -> Result<Vec<Value>> {
        let replies = self.leader.link.pipeline(commands)?;
        match commands.iter().zip(&replies).find_map(|(words, reply)| Some((words, reply.as_error()?))) {
            Some((words, refusal)) => Err(self.leader.link.refused(words, refusal).into()),
            None => Ok(replies),
        }
    }

    /// Nobody has written to the heir, whose port no client knows.
    fn put_back(&mut self) {
        let _ = self.heir.follow(&self.leader.upstream);
        let _ = self.heir.close();
        let _ = self.leader.open();
        let _ = self.leader.link.try_ask(&PROMOTE);
        let _ = self.leader.link.try_ask(&["CLIENT", "UNPAUSE"]);
    }

    fn come_close(&mut self, work: &mut Work) -> Result<()> {
        let begun = Instant::now();
        loop {
            work.interrupt.check()?;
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

    /// Whether the heir's offset is one of the leader's history, and how many bytes it is behind.
    fn behind(&mut self) -> Result<(bool, i64)> {
        let leader = replication(&mut self.leader.link)?;
        let (led, heir) = (leader.int("master_repl_offset").unwrap_or(0), replication(&mut self.heir.link)?);
        // A leader that answers MISCONF admits no replica. If it has written nothing since it took over from the heir,
        // the heir needs no link.
        let is_unchanged = leader.int("second_repl_offset") == Some(led + 1)
            && heir.get("master_replid").is_some_and(|id| leader.is("master_replid2", id))
            && heir.int("slave_repl_offset") == Some(led);
        Ok((heir.is_linked() || is_unchanged, led - heir.int("slave_repl_offset").unwrap_or(0)))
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

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::sync::mpsc;

    use client::{Address, Client, Options, Security};

    use super::*;
    use crate::place::doors::Who;

    /// A server that replies to each command with the text that `answer` returns for its name.
    fn server(who: Who, mut answer: impl FnMut(&str) -> String + Send + 'static) -> Seated {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let upstream = ("127.0.0.1".to_owned(), listener.local_addr().unwrap().port());
        std::thread::spawn(move || {
            let (stream, _) = listener.accept().unwrap();
            let mut lines = BufReader::new(&stream).lines().map_while(std::io::Result::ok);
            while let Some(head) = lines.next() {
                let words: Vec<String> = lines.by_ref().take(2 * head[1..].parse::<usize>().unwrap()).collect();
                let text = answer(&words[1]);
                (&stream).write_all(format!("${}\r\n{text}\r\n", text.len()).as_bytes()).unwrap();
            }
        });
        let address = Address::tcp(&upstream.0, upstream.1);
        let link = Link::over(address.clone(), Client::connect(&address, &Options::new(Security::Plain)).unwrap());
        Seated { who, link, info: Fields::default(), is_public: false, doors: Vec::new(), upstream }
    }

    /// The leader is at offset 200, or at `last` once it is a replica. The heir gains 50 bytes, from 100, each time
    /// that it is asked. Returns the offset at which the heir was promoted.
    fn change_places(last: i64) -> Result<i64> {
        let mut end = 200;
        let mut leader = server(Who::Old, move |command| {
            end = if command == "REPLICAOF" { last } else { end };
            format!("master_repl_offset:{end}")
        });
        let (mut offset, mut is_promoted, (promotions, promoted)) = (50, false, mpsc::channel());
        let mut heir = server(Who::Ours, move |command| {
            if command == "REPLICAOF" {
                is_promoted = true;
                promotions.send(offset).unwrap();
            } else if !is_promoted {
                offset = (offset + 50).min(200);
            }
            let fork = if is_promoted { offset + 1 } else { -1 };
            format!("role:slave\nmaster_link_status:up\nslave_repl_offset:{offset}\nsecond_repl_offset:{fork}")
        });
        Succession { leader: &mut leader, heir: &mut heir, busy: Vec::new() }.change_places()?;
        Ok(promoted.recv().unwrap())
    }

    #[test]
    fn writes_that_arrived_after_the_pause_had_ended_are_not_lost() {
        assert_eq!(change_places(200).unwrap(), 200);
        assert_eq!(change_places(200 + PING).unwrap(), 200);
        assert_matches!(change_places(230), Err(Error::LateWrite));
    }
}
