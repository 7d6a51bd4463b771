//! The planned failovers of an upgrade. Only the forms of [`Failover`] that lose no write are used; after an abort the primary continues.

use std::time::{Duration, Instant};

use cluster_admin::failover::{Failover, Next, Requests, TRIES, is_handing_over};
use cluster_admin::order::{Members, Way};
use discovery::{Fields, HostPort};
use inspect::picture::{Server, order};

use super::operation::{Operation, answer};
use crate::error::{Error, Result};
use crate::wait::Seen;

impl Operation {
    /// `chosen`: this replica and no other.
    pub fn hand_over(&mut self, members: &Members, from: usize, to: usize, chosen: bool) -> Result<()> {
        let (recipient, failover) = match &members.0[from].way {
            Way::Alone => (from, self.direct(from, to)?),
            Way::Cluster => (to, Failover::Cluster),
            Way::Sentinels(group) => self.by_sentinel(group, from, chosen.then_some(to))?,
        };
        if failover.can_lose_writes() {
            return Err(Error::LossyFailover(members.0[from].name.clone()));
        }
        if let Some(took) = self.request(recipient, &failover, from, to)? {
            self.screen.tell(&format!("the failover from {} took {} ms", members.0[from].name, took.as_millis()));
        }
        // A restarted server reads its role from its configuration file, unless a state file has it.
        let has_state = members.0[from].way == Way::Cluster || self.read(from)?.is_member();
        let has_file = |at: &usize| !has_state && members.0[*at].remembers;
        [from, to].into_iter().filter(has_file).try_for_each(|at| self.send(at, &["CONFIG", "REWRITE"]))
    }

    /// Requests a failover until it is complete. Returns the time since the last request, if there was one.
    fn request(&mut self, recipient: usize, failover: &Failover, from: usize, to: usize) -> Result<Option<Duration>> {
        let (begun, mut requests, command) = (Instant::now(), Requests::default(), failover.command());
        let words: Vec<&str> = command.iter().map(String::as_str).collect();
        let is_cluster = *failover == Failover::Cluster;
        self.wait("waiting for the failover", |fleet| {
            let server = match answer(fleet, if is_cluster { to } else { from }) {
                Seen::Is(server) => server,
                Seen::NotYet(state) => return Ok(Seen::NotYet(state)),
            };
            if failover.is_complete(&server.info, server.myself()) {
                return Ok(Seen::Is(requests.since_last(begun.elapsed())));
            }
            if is_handing_over(&server.info) {
                return Ok(Seen::NotYet("the replica is catching up".to_owned()));
            }
            match requests.next(failover, begun.elapsed()) {
                Next::Wait => {}
                Next::GiveUp => {
                    let primary = fleet.names[from].clone();
                    return Err(Error::FailoverAborted { primary, tries: TRIES, advice: failover.advice() });
                }
                Next::Request => match fleet.ask(recipient, &words) {
                    Ok(_) => requests.accepted(begun.elapsed()),
                    Err(refusal @ Error::Refused { .. }) if matches!(failover, Failover::Direct { .. }) => {
                        return Err(refusal);
                    }
                    // It may not know yet that a replica is back, or be busy with the previous failover.
                    Err(error) => return Ok(Seen::NotYet(error.to_string())),
                },
            }
            Ok(Seen::NotYet("the failover is in progress".to_owned()))
        })
    }

    /// `FAILOVER`, once the primary lists the replica as online.
    fn direct(&mut self, from: usize, to: usize) -> Result<Failover> {
        let (hosts, port) = self.listed_as(to)?;
        self.wait("waiting for the replica", |fleet| {
            let replica = find_replica(&fleet.read(from).info, &hosts, port.into());
            Ok(match replica.filter(|it| it.is("state", "online")) {
                Some(replica) => Seen::Is(Failover::Direct { host: replica.text("ip").to_owned(), port }),
                None => Seen::NotYet(format!("{} is not yet an online replica", fleet.names[to])),
            })
        })
    }

    /// A Sentinel of the group that knows the `replica`, if one is named, and the command for it.
    fn by_sentinel(&mut self, group: &str, from: usize, replica: Option<usize>) -> Result<(usize, Failover)> {
        let primary = self.read(from)?.info;
        let run_id = replica.map(|at| self.read(at)).transpose()?.map(|it| it.info.text("run_id").to_owned());
        self.wait("waiting for a Sentinel", |fleet| {
            let through = |(at, server): (usize, &Server)| {
                let sentinel = server.sentinel.as_deref().unwrap_or(server);
                let mut known = sentinel.instances.iter().filter(|(name, _)| name == group).map(|(_, it)| it);
                let found = known.find(|it| run_id.as_ref().is_none_or(|id| it.fields.is("runid", id)))?;
                let address = run_id.is_some().then(|| found.address.clone());
                Some((at, Failover::by_sentinel(group, &sentinel.info, &primary, address)))
            };
            let picture = fleet.read_all();
            let choices = picture.servers.iter().enumerate().filter_map(through);
            let best = choices.min_by_key(|(_, failover)| failover.can_lose_writes());
            Ok(best.map_or_else(|| Seen::NotYet(format!("no Sentinel knows the servers of {group}")), Seen::Is))
        })
    }

    /// The hosts under which its primary may list a replica, the likeliest first, and the port.
    fn listed_as(&mut self, replica: usize) -> Result<(Vec<String>, u16)> {
        let Server { address, config, .. } = self.read(replica)?;
        let (host, port) = order(&address);
        let announced = config.get("replica-announce-ip").filter(|host| !host.is_empty()).map(str::to_owned);
        let client = self.fleet.ask(replica, &["CLIENT", "LIST", "TYPE", "master"]).ok();
        let client = Fields::of_words(client.as_ref().and_then(|list| list.as_str()).unwrap_or_default().trim(), ' ');
        let source = HostPort::parse(client.text("laddr")).map(|local| local.host.to_owned());
        let hosts = announced.into_iter().chain(source).chain([host]).collect();
        let announced = config.int("replica-announce-port").and_then(|port| u16::try_from(port).ok());
        Ok((hosts, announced.filter(|port| *port != 0).unwrap_or(port)))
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
