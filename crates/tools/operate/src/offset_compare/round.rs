//! One comparison of a shard: starts it on the primary, and waits for the verdict of each replica.

use client::Address;
use discovery::Fields;
use inspect::access::Access;
use inspect::picture::Server;
use resp::error::replication::{COMPARE_NOT_WRITING, COMPARE_RUNNING};

use crate::error::{Error, Result};
use crate::interrupt::Interrupt;
use crate::link::Link;
use crate::screen::Screen;
use crate::wait::{self, Seen, TIMEOUT, Waiter};

/// A flush, a slot migration or another comparison can end one, so it is tried this often.
const ATTEMPTS: usize = 3;

/// A primary, and the replicas whose verdicts are wanted.
pub(super) struct Shard<'a> {
    pub access: &'a Access,
    pub interrupt: &'a Interrupt,
    pub screen: Screen,
    pub primary: &'a Server,
    pub replicas: Vec<&'a Server>,
}

/// What one comparison has shown of a replica.
#[derive(PartialEq, Eq)]
pub(super) enum Outcome {
    Equal,
    /// With its digest.
    Different(String),
    /// Another comparison may succeed.
    Missed,
    Unchecked(String),
}

/// A comparison that the primary has finished.
pub(super) struct Round {
    pub id: String,
    pub digest: String,
    /// In the order of the replicas.
    pub outcomes: Vec<Outcome>,
}

impl Waiter for Shard<'_> {
    fn interrupt(&self) -> &Interrupt {
        self.interrupt
    }

    fn report(&mut self, state: &str, has_changed: bool) -> bool {
        self.screen.progress(state);
        has_changed
    }
}

impl Shard<'_> {
    /// Compares the copies. They also list the keys of `buckets`.
    pub(super) fn round(&mut self, step: &str, buckets: &[usize]) -> Result<Round> {
        self.screen.begin(step);
        let mut result = self.attempt(buckets);
        for _ in 1..ATTEMPTS {
            if matches!(&result, Ok(round) if round.as_ref().is_none_or(|it| it.outcomes.contains(&Outcome::Missed))) {
                result = self.attempt(buckets);
            }
        }
        let abandoned = || Error::Check(format!("{} has abandoned {ATTEMPTS} comparisons", self.primary.address));
        let result = result.and_then(|round| round.ok_or_else(abandoned));
        self.screen.end(result.is_ok());
        result
    }

    /// `None` if the primary has no result.
    fn attempt(&mut self, buckets: &[usize]) -> Result<Option<Round>> {
        if let Some(why) = lacks_support(self.primary) {
            return Err(Error::Check(why));
        }
        if self.replicas.is_empty() {
            return Err(Error::Check("it has no replica that answers".to_owned()));
        }
        let mut link = Link::open(self.access, &self.primary.address)?;
        let words = ["DURABILITY", "COMPARE"].map(str::to_owned);
        let words = Vec::from_iter(words.into_iter().chain(buckets.iter().map(usize::to_string)));
        let id = wait::until(self, "waiting to begin", TIMEOUT, |_| {
            let reply = link.try_ask(&words)?;
            match (reply.as_error(), reply.as_str()) {
                (Some(error), _) if error == COMPARE_RUNNING.text() => {
                    Ok(Seen::NotYet(format!("an earlier one has {}", progress(&info(&mut link)?))))
                }
                // A planned failover begins with a pause.
                (Some(error), _)
                    if error == COMPARE_NOT_WRITING.text() && !link.info()?.is("paused_actions", "none") =>
                {
                    Ok(Seen::NotYet("its writes are paused".to_owned()))
                }
                (Some(error), _) => Err(link.refused(&["DURABILITY COMPARE"], error)),
                (None, id) => id.map(|id| Seen::Is(id.to_owned())).ok_or_else(|| link.bad_reply("DURABILITY COMPARE")),
            }
        })?;
        let own = wait::until(self, "waiting for the primary", TIMEOUT, |_| {
            let own = info(&mut link)?;
            let is_over = own.is("compare_last_id", &id) || !own.is("compare_in_progress", "1");
            Ok::<_, Error>(if is_over { Seen::Is(own) } else { Seen::NotYet(progress(&own)) })
        })?;
        if !own.is("compare_last_id", &id) {
            return Ok(None);
        }
        let mut outcomes = Vec::new();
        for replica in self.replicas.clone() {
            let waited = match lacks_support(replica) {
                Some(why) => Ok(Outcome::Unchecked(why)),
                None => self.await_verdict(&replica.address, &id, own.number("master_repl_offset")),
            };
            self.interrupt.check()?;
            outcomes.push(waited.unwrap_or_else(|error| Outcome::Unchecked(error.to_string())));
        }
        Ok(Some(Round { id, digest: own.text("compare_last_digest").to_owned(), outcomes }))
    }

    /// The primary's result is in its stream before `end`.
    fn await_verdict(&mut self, replica: &Address, id: &str, end: u64) -> Result<Outcome> {
        let mut link = Link::open(self.access, replica)?;
        wait::until(self, "waiting for its result", TIMEOUT, |_| {
            let own = info(&mut link)?;
            let behind = end.saturating_sub(own.number("slave_repl_offset"));
            Ok(Seen::Is(match (own.text("compare_last_status"), own.text("compare_failed_reason")) {
                ("equal", _) if own.is("compare_last_id", id) => Outcome::Equal,
                ("different", _) if own.is("compare_last_id", id) => {
                    Outcome::Different(own.text("compare_last_digest").to_owned())
                }
                (_, "local-writes") if own.is("compare_failed_id", id) => {
                    Outcome::Unchecked("it has taken writes or evicted keys since its last full sync".to_owned())
                }
                _ if own.is("compare_failed_id", id) || own.is("compare_last_id", id) => Outcome::Missed,
                _ if own.is("master_sync_in_progress", "1") => Outcome::Unchecked("it is in a full sync".to_owned()),
                _ if !own.is_linked() => Outcome::Unchecked("its link to the primary is down".to_owned()),
                _ if behind > 0 => return Ok(Seen::NotYet(format!("{replica} is {behind} bytes behind"))),
                _ => return Ok(Seen::NotYet(format!("{replica} has {}", progress(&own)))),
            }))
        })
    }
}

fn info(link: &mut Link) -> Result<Fields> {
    Ok(Fields::of_info(&link.ask(&["INFO", "replication"])?))
}

fn progress(info: &Fields) -> String {
    format!("{} keys and elements hashed", info.number("compare_processed"))
}

fn lacks_support(server: &Server) -> Option<String> {
    let (name, version) = server.program();
    server.info.get("compare_in_progress").is_none().then(|| format!("{name} {version} cannot take part"))
}
