//! How a primary gives its place to a replica: by itself, by its Sentinels, or by its cluster. Each holds writes back until the replica
//! has all of them, so none is lost; and where that does not come about, the primary goes on.

use std::time::{Duration, Instant};

use client::Value;
use cluster_admin::order::{Members, Part, Way};
use discovery::Fields;
use discovery::sentinel::instances;
use inspect::picture::order;

use super::run::Upgrade;
use crate::cluster::hand_over::urge;
use crate::work::Seen;

/// How long a primary holds writes back for a replica that lags, in milliseconds.
const PAUSE_MS: &str = "10000";

/// How often a failover that has not come about is asked for.
const TRIES: usize = 3;

/// The priority of the replica that Sentinels choose before all others.
const FIRST: &str = "1";

/// After how long Sentinels are asked again.
const ASK_AGAIN: Duration = Duration::from_secs(12);

impl Upgrade {
    /// `chosen`: this replica and no other.
    pub fn hand_over(&mut self, members: &Members, from: usize, to: usize, chosen: bool) -> Result<(), String> {
        let begun = match &members.0[from].way {
            Way::Alone => self.by_itself(from, to)?,
            Way::Cluster => {
                let mut asked = None;
                self.wait("waiting for the failover", |fleet| Ok(urge(&mut fleet.connect(to)?, &mut asked)?))?;
                asked
            }
            Way::Sentinels(name) => {
                let sentinel = members.0.iter().position(|member| member.part == Part::Sentinel);
                let sentinel = sentinel.ok_or("no Sentinel was found")?;
                let priority = if chosen { Some(self.prefer(sentinel, name, to)?) } else { None };
                let result = self.by_sentinel(sentinel, name, from);
                if let Some(priority) = priority {
                    self.tell(to, &["CONFIG", "SET", "replica-priority", &priority])?;
                }
                result?
            }
        };
        if let Some(begun) = begun {
            let took = begun.elapsed().as_millis();
            self.screen.tell(&format!("the failover from {} took {took} ms", members.0[from].name));
        }
        // A new process reads from its file whose replica it is.
        let not_told = |at: &usize| members.0[*at].way != Way::Cluster && members.0[*at].remembers;
        [from, to].into_iter().filter(not_told).try_for_each(|at| self.tell(at, &["CONFIG", "REWRITE"]))
    }

    /// Has a server do something. Clients are sent away while roles change, and we are one, so a lost connection is tried again.
    fn tell(&mut self, at: usize, words: &[&str]) -> Result<(), String> {
        self.wait("sending a command", |fleet| {
            let reply = fleet.connect(at).and_then(|mut link| Ok(link.try_ask(words)?));
            match reply.as_ref().map(Value::as_error) {
                Ok(None) => Ok(Seen::Is(())),
                Ok(Some(refusal)) => {
                    Err(format!("{}: {}: {}", fleet.seats[at].name, words.join(" "), String::from_utf8_lossy(refusal)))
                }
                Err(line) => Ok(Seen::NotYet(line.clone())),
            }
        })
    }

    /// The answer is when it began, if it was our doing.
    fn by_itself(&mut self, from: usize, to: usize) -> Result<Option<Instant>, String> {
        let (hosts, port) = self.listed_as(to)?;
        let (mut tries, mut asked) = (0, None);
        self.wait("waiting for the failover", |fleet| {
            let info = match fleet.info(from) {
                Ok(info) => info,
                Err(line) => return Ok(Seen::NotYet(line)),
            };
            if info.is("role", "slave") {
                return Ok(Seen::Is(()));
            }
            if !info.is("master_failover_state", "no-failover") {
                return Ok(Seen::NotYet("the replica is catching up".to_owned()));
            }
            let Some(replica) = find_replica(&info, &hosts, port).filter(|replica| replica.is("state", "online"))
            else {
                return Ok(Seen::NotYet(format!("{} is not yet an online replica", fleet.seats[to].name)));
            };
            if tries == TRIES {
                return Err(format!(
                    "{} aborted the failover {TRIES} times, and accepts writes again",
                    fleet.seats[from].name
                ));
            }
            (tries, asked) = (tries + 1, Some(Instant::now()));
            fleet.connect(from)?.ask(&[
                "FAILOVER",
                "TO",
                replica.text("ip"),
                &port.to_string(),
                "TIMEOUT",
                PAUSE_MS,
            ])?;
            Ok(Seen::NotYet("writes are paused".to_owned()))
        })?;
        Ok(asked)
    }

    /// The hosts under which its primary may list a replica, the likeliest first, and the port.
    fn listed_as(&self, replica: usize) -> Result<(Vec<String>, i64), String> {
        let mut link = self.fleet.connect(replica)?;
        let (host, port) = order(&self.fleet.seats[replica].address);
        let announced_port = link.setting("replica-announce-port")?.and_then(|port| port.parse().ok());
        let announced = link.setting("replica-announce-ip")?.filter(|host| !host.is_empty());
        let client = link.try_ask(&["CLIENT", "LIST", "TYPE", "master"])?;
        let client = Fields::of_words(client.as_str().unwrap_or_default().trim(), ' ');
        let source = client.text("laddr").rsplit_once(':').map(|(ip, _)| ip.trim_matches(['[', ']']).to_owned());
        let hosts = announced.into_iter().chain(source).chain([host]).collect();
        Ok((hosts, announced_port.filter(|port| *port != 0).unwrap_or(i64::from(port))))
    }

    /// The answer is when it began, if it was our doing.
    fn by_sentinel(&mut self, sentinel: usize, name: &str, from: usize) -> Result<Option<Instant>, String> {
        let mut asked: Option<Instant> = None;
        self.wait("waiting for the failover", |fleet| {
            match fleet.info(from) {
                Ok(info) if info.is("role", "slave") => return Ok(Seen::Is(())),
                Ok(_) => {}
                Err(line) => return Ok(Seen::NotYet(line)),
            }
            if asked.is_none_or(|asked| asked.elapsed() > ASK_AGAIN) {
                // It may not know yet that a replica is back, or be busy with the failover before.
                let reply = fleet.connect(sentinel)?.try_ask(&["SENTINEL", "FAILOVER", name])?;
                if let Some(refusal) = reply.as_error() {
                    return Ok(Seen::NotYet(format!("the Sentinel: {}", String::from_utf8_lossy(refusal))));
                }
                asked = Some(Instant::now());
            }
            Ok(Seen::NotYet("the Sentinels are failing over".to_owned()))
        })?;
        Ok(asked)
    }

    /// Has Sentinels choose this replica before the others, and waits until they know. The answer is its priority of before.
    fn prefer(&mut self, sentinel: usize, name: &str, replica: usize) -> Result<String, String> {
        let before = self.fleet.connect(replica)?.setting("replica-priority")?;
        self.tell(replica, &["CONFIG", "SET", "replica-priority", FIRST])?;
        let id = self.fleet.info(replica)?.text("run_id").to_owned();
        self.wait("waiting for the Sentinels to see the new replica-priority", |fleet| {
            let known = fleet.connect(sentinel)?.ask(&["SENTINEL", "REPLICAS", name])?;
            let mut known = instances(&known).map(|known| known.fields);
            let is_known = known.any(|known| known.is("runid", &id) && known.is("slave-priority", FIRST));
            Ok(if is_known { Seen::Is(()) } else { Seen::NotYet("the Sentinels poll every ten seconds".to_owned()) })
        })?;
        before.ok_or_else(|| format!("{} does not report its replica-priority", self.fleet.seats[replica].name))
    }
}

/// A replica in its primary's INFO. The port alone decides only if no other replica has it: NAT may hide the host.
fn find_replica(info: &Fields, hosts: &[String], port: i64) -> Option<Fields> {
    let replicas = info.numbered("slave").map(|(_, replica)| replica);
    let replicas: Vec<Fields> = replicas.filter(|replica| replica.int("port") == Some(port)).collect();
    let exact = hosts.iter().find_map(|host| replicas.iter().find(|replica| replica.is("ip", host)));
    exact.or(replicas.first().filter(|_| replicas.len() == 1)).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_with_the_same_port_are_told_apart_by_host() {
        let info = Fields::of_lines(
            "slave0:ip=10.0.0.2,port=6379\nslave1:ip=10.0.0.3,port=6379\nslave2:ip=10.0.0.4,port=6380",
        );
        let found = |host: &str, port| {
            find_replica(&info, &[host.to_owned()], port).map(|replica| replica.text("ip").to_owned())
        };
        assert_eq!(found("10.0.0.3", 6379).as_deref(), Some("10.0.0.3"));
        assert_eq!(found("behind-nat", 6379), None);
        assert_eq!(found("behind-nat", 6380).as_deref(), Some("10.0.0.4"));
    }
}
