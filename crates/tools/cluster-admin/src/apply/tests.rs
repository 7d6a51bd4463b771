//! Single passes over nodes in a given state. A node's port is its name and its ID, and a layout is written `1 2 3/4 5 6/7 8 9`.

use std::collections::BTreeMap;
use std::time::Duration;

use resp::Value;

use super::pacer::Pacer;
use super::*;
use crate::execute::{Refusal, block_on};
use crate::layout::Layout;
use crate::planner::Command;

const NINE: &str = "1 2 3/4 5 6/7 8 9";

#[derive(Clone, Default)]
struct Server {
    /// 0 for a node that has not joined.
    shard: u16,
    primary: Option<u16>,
    slots: &'static str,
    /// As its peers see it.
    flag: &'static str,
    is_down: bool,
    is_forgotten: bool,
    /// Overrides fields of a healthy node.
    info: &'static str,
    function: Option<Value>,
    migration: Option<Value>,
}

struct Servers(BTreeMap<u16, Server>);

fn bulk(text: impl ToString) -> Value {
    Value::Bulk(text.to_string().into_bytes())
}

fn map<const N: usize>(pairs: [(&str, Value); N]) -> Value {
    Value::Map(pairs.into_iter().map(|(name, value)| (bulk(name), value)).collect())
}

impl Servers {
    fn blank() -> Servers {
        Servers((1..=12).map(|port| (port, Server::default())).collect())
    }

    fn formed() -> Servers {
        Servers::blank().shard(1, "0-5460").shard(4, "5461-10922").shard(7, "10923-16383")
    }

    fn shard(self, first: u16, slots: &'static str) -> Servers {
        self.with(&[first], |it| (it.shard, it.slots) = (first, slots)).replicas(first, &[first + 1, first + 2])
    }

    fn replicas(self, primary: u16, ports: &[u16]) -> Servers {
        self.with(ports, |it| (it.shard, it.primary) = (primary, Some(primary)))
    }

    fn failed(self, ports: &[u16]) -> Servers {
        self.with(ports, |it| (it.is_down, it.flag) = (true, ",fail?"))
    }

    fn with(mut self, ports: &[u16], change: impl Fn(&mut Server)) -> Servers {
        ports.iter().for_each(|port| change(self.0.get_mut(port).unwrap()));
        self
    }

    fn reply(&self, port: u16, command: &str) -> Value {
        let own = &self.0[&port];
        let known =
            || self.0.iter().filter(|(at, it)| **at == port || own.shard > 0 && it.shard > 0 && !it.is_forgotten);
        match command {
            "INFO" => bulk(format!(
                "role:{}\ncluster_enabled:1\ncluster_name:shop\nmaster_link_status:up\ndurability_state:leading\n\
                 durability_min_copies:2\ndurability_member:1\ndurability_copy:c\ndurability_replica0:copy=c,member=1\n{}",
                if own.primary.is_some() { "slave" } else { "master" },
                own.info
            )),
            "CLUSTER NODES" => bulk(String::from_iter(known().map(|(at, it)| {
                let (role, primary) = it.primary.map_or(("master", "-".to_owned()), |it| ("slave", it.to_string()));
                let flag = if *at == port { ",myself" } else { it.flag };
                format!("{at} 10.0.0.{}:{at}@0 {role}{flag} {primary} 0 0 1 connected {}\n", at % 3, it.slots)
            }))),
            "CLUSTER SHARDS" => Value::Array(Vec::from_iter((1..=12).map(|shard| {
                let nodes = known().filter(|(_, it)| it.shard == shard).map(|(at, _)| map([("id", bulk(at))]));
                map([("nodes", Value::Array(nodes.collect()))])
            }))),
            "DURABILITY STATUS" => {
                map([("witnesses", Value::Array([1, 4, 7, 2, 5].map(|it| map([("name", bulk(it))])).to_vec()))])
            }
            "CLUSTER SLOT-STATS SLOTSRANGE 0 16383" => {
                Value::Array(vec![Value::Array(vec![Value::Integer(0), map([("key-count", Value::Integer(1))])])])
            }
            "FUNCTION LIST WITHCODE" => own.function.clone().unwrap_or(Value::Array(Vec::new())),
            "CLUSTER GETSLOTMIGRATIONS" => Value::Array(Vec::from_iter(own.migration.clone())),
            "CLUSTER INFO" => bulk(""),
            _ => panic!("a pass only reads, but has sent {command}"),
        }
    }

    fn next(&mut self, layout: &str) -> Next {
        let address = |port: &str| format!("10.0.0.{}:{port} ", port.parse::<u16>().unwrap() % 3);
        let (layout, flag) = layout.split_once(" --").unwrap_or((layout, ""));
        let lines = layout.split('/').map(|line| match line {
            "balance manual" => format!("{line}\n"),
            _ => String::from_iter(line.split(' ').map(address)) + "\n",
        });
        let parsed = Layout::parse(String::from_iter(lines).as_bytes()).unwrap();
        let survey = block_on(read(self, &parsed));
        match flag {
            "lost-shards" => survey.lost_shards_refusal().unwrap_or(Next::Wait(format!("{}", survey.lost_slots()))),
            "restored" => survey.next_after_restore(),
            _ => survey.next(flag == "remove"),
        }
    }

    /// A step is written as its commands, in brackets.
    #[track_caller]
    fn expect(mut self, layout: &str, part: &str) -> Servers {
        let text = match self.next(layout) {
            Next::Step(step) => {
                let commands = step.commands.iter().map(|(name, command)| format!("{name} {}", words(command)));
                format!("[{}]", Vec::from_iter(commands).join(", ").replace("CLUSTER ", ""))
            }
            other => format!("{other:?}").replace('"', ""),
        };
        let text = (0..3).fold(text, |text, host| text.replace(&format!("10.0.0.{host}:"), ""));
        assert!(text.contains(part), "{text}");
        self
    }
}

fn words(command: &Command) -> String {
    String::from_utf8(command.join(&b' ')).unwrap()
}

impl Network for Servers {
    async fn exchange(&mut self, requests: &[(String, Vec<Command>)]) -> Vec<Result<Vec<Value>, Refusal>> {
        let answer = |(name, commands): &(String, Vec<Command>)| match HostPort::parse(name).unwrap().port {
            port if self.0[&port].is_down => Err(Refusal::Lost("timed out".to_owned())),
            port => Ok(commands.iter().map(|command| self.reply(port, &words(command))).collect()),
        };
        requests.iter().map(answer).collect()
    }
}

#[test]
fn new_primaries_are_on_different_hosts_and_an_interrupted_assignment_resumes() {
    Servers::blank().expect(NINE, "[2 MEET 10.0.0.1 1, 3 MEET 10.0.0.1 1, 4 MEET 10.0.0.2 5, ");
    let met = (1..=9).fold(Servers::blank(), |all, port| all.with(&[port], |it| it.shard = port));
    met.expect(NINE, "[2 REPLICATE 1, 3 REPLICATE 1, 4 REPLICATE 5, 6 REPLICATE 5, 7 REPLICATE 9, 8 REPLICATE 9]");
    Servers::formed()
        .expect("9 8 7/1 2 3/6 4 5", "Done")
        .with(&[1, 7], |it| it.slots = "")
        .expect(NINE, "[1 ADDSLOTSRANGE 0 5460, 7 ADDSLOTSRANGE 10923 16383]")
        .failed(&[6])
        .expect(NINE, "Wait(6 does not answer");
}

#[test]
fn failed_primaries_are_left_to_an_election_while_most_voting_nodes_run() {
    let without_two_primaries =
        |info| Servers::formed().with(&[2, 3, 5, 6, 8, 9], move |it| it.info = info).failed(&[1, 4]);
    without_two_primaries("cluster_voting:primaries").expect(NINE, "FAILOVER TAKEOVER");
    without_two_primaries("cluster_voting:nodes\ncluster_voters:9\ncluster_voters_up:7")
        .expect(NINE, "Wait(1 does not answer");
}

#[test]
fn waiting_for_a_node_says_whether_the_cluster_serves() {
    Servers::formed().failed(&[3]).expect(NINE, "Wait(3 does not answer: timed out; every shard takes writes)");
    Servers::formed().failed(&[1]).expect(NINE, "Wait(1 does not answer: timed out)");
}

#[test]
fn a_wrong_layout_is_refused_with_its_line() {
    Servers::blank().failed(&[5]).expect(NINE, "BadInput, line 2: 5 does not answer");
    Servers::blank().with(&[1], |it| it.slots = "0-16383").expect(NINE, "BadInput, line 1: 1 has slots or keys");
    Servers::formed()
        .expect("1 2 3/4 5 6 --remove", "at least 3 shards")
        .expect("1 2 3/4 5/7 8 9 --remove", "BadInput, line 2: the shard of 4 needs 3 nodes")
        .expect("1 2 3/4 5 6/7 8 9 1", "BadInput, line 3: 1 is already on line 1")
        .expect("1 2 6/4 5 3/7 8 9", "BadInput, line 1: 6 and 1 are in different shards")
        .expect("1 2 10/3 11 12/4 5 6/7 8 9", "BadInput, line 2: 3 is in the same shard as 1 on line 1")
        .expect("balance manual/10 11 12/4 5 6/7 8 9 --remove", "DataWouldBeLost, 1 still has 5461 slots")
        .with(&[10], |it| it.info = "cluster_name:staging")
        .expect("10 1 2 3/4 5 6/7 8 9", "BadInput, line 1: 10 has `cluster staging`")
        .with(&[10], |it| it.info = "db0:keys=1")
        .expect("10 1 2 3/4 5 6/7 8 9", "BadInput, line 1: 10 has slots or keys");
}

#[test]
fn an_outdated_layout_removes_not_even_a_failed_node() {
    Servers::formed()
        .replicas(1, &[10])
        .expect(NINE, "the layout lacks: 10.")
        .failed(&[10])
        .expect(NINE, "the layout lacks: 10.")
        .expect("1 2 3/4 5 6 11/7 8 9", "the layout lacks: 10.")
        .expect("1 2 3/4 5 6/7 8 9 --remove", "[1 FORGET 10, ")
        .failed(&[9])
        .expect("1 2 3/4 5 6/7 8 9 --remove", "Wait(9 does not answer");
}

#[test]
fn a_replaced_node_is_forgotten_once_its_peers_report_it_as_failed() {
    let layout = "1 2 10/4 5 6/7 8 9";
    Servers::formed()
        .expect(layout, "pass --remove")
        .with(&[3], |it| it.is_down = true)
        .expect(layout, "Wait(3 does not answer, but its peers")
        .failed(&[3, 9])
        .expect(layout, "[10 MEET 10.0.0.1 1]")
        .with(&[10], |it| it.shard = 10)
        .expect(layout, "[1 FORGET 3, ")
        .with(&[3], |it| it.shard = 0)
        .expect(layout, "[10 REPLICATE 1]");
}

#[test]
fn a_primary_hands_over_only_when_its_replacement_is_in_sync() {
    let layout = "10 2 3/4 5 6/7 8 9 --remove";
    let mut servers = Servers::formed()
        .replicas(1, &[10])
        .with(&[10], |it| it.info = "durability_copy:new")
        .expect(layout, "Wait(10 is not in sync with 1)")
        .with(&[10], |it| it.info = "")
        .expect(layout, "[2 FAILOVER]");
    let (Next::Step(step), mut pacer) = (servers.next(layout), Pacer::default()) else { panic!("no step") };
    assert_eq!([0, 5, 8].map(|seconds| pacer.admits(&step, Duration::from_secs(seconds))), [true, false, true]);
}

#[test]
fn only_roster_members_take_over_and_only_with_witnesses() {
    Servers::formed()
        .failed(&[1])
        .expect(NINE, "Wait(")
        .failed(&[4])
        .with(&[3], |it| it.info = "durability_member:0\nslave_repl_offset:9")
        .expect(NINE, "[2 FAILOVER TAKEOVER, 6 FAILOVER TAKEOVER]")
        .failed(&[5])
        .expect(NINE, "RecoveryNeeded, the shard of 2 has no primary, and no majority of its witnesses");
    let unwitnessed = Servers::formed().with(&[2, 3, 5, 6], |it| it.info = "durability_state:off");
    unwitnessed.failed(&[1, 4]).expect(NINE, "Wait(");
}

#[test]
fn a_lost_shard_is_not_replaced() {
    let layout = "1 2 3/4 5 6/10 11 12 --remove";
    Servers::formed()
        .failed(&[7, 8, 9])
        .expect(layout, "7, 8, 9 may return")
        .with(&[7, 8, 9], |it| it.flag = ",noaddr")
        .expect(layout, "were wiped (blank now: 10, 11, 12). To do without")
        .with(&[1, 4], |it| it.info = "archive_url:file:///a")
        .expect(layout, "rubellite restore --lost-shards");
}

#[test]
fn a_shard_is_restored_only_if_no_copy_can_answer() {
    let layout = "1 2 3/4 5 6/10 11 12 --lost-shards";
    Servers::blank().expect(layout, "no listed node has slots");
    Servers::formed()
        .failed(&[7, 8])
        .expect(layout, "the layout lacks: 9.")
        .with(&[9], |it| it.is_down = true)
        .expect(layout, "9 does not answer, but its peers")
        .failed(&[9])
        .expect(layout, "[10923-16383]")
        .with(&[7, 8, 9], |it| it.is_forgotten = true)
        .expect(layout, "[10923-16383]")
        .failed(&[6])
        .expect(layout, "BadInput, 6 does not answer");
}

#[test]
fn a_restored_shard_joins_after_the_lost_one_is_forgotten_and_leads_before_it_has_replicas() {
    let layout = "balance manual/1 2 3/4 5 6/10 11 12 --restored";
    let restored = || Servers::formed().with(&[10], |it| it.slots = "10923-16383");
    restored().failed(&[7, 8]).expect(layout, "has slots that were restored to 10");
    let met = |servers: Servers| (10..=12).fold(servers, |all, port| all.with(&[port], |it| it.shard = port));
    let forgotten = restored()
        .failed(&[7, 8, 9])
        .expect(layout, "[1 FORGET 7, ")
        .with(&[7, 8, 9], |it| it.is_forgotten = true)
        .expect(layout, "[10 MEET");
    met(forgotten)
        .with(&[10], |it| it.info = "durability_member:0")
        .expect(layout, "Wait(10 does not lead")
        .with(&[10], |it| it.info = "durability_member:0\ndurability_reason:not-a-member")
        .expect(layout, "[10 DURABILITY FORCE]")
        .with(&[10], |it| it.info = "")
        .expect(layout, "[11 REPLICATE 10, 12 REPLICATE 10]")
        .replicas(10, &[11, 12])
        .with(&[10], |it| it.slots = "")
        .expect(layout, "no node has the data of the slots [10923-16383]");
}

#[test]
fn slots_move_only_after_the_functions_and_within_the_memory_limit() {
    let layout = "1 2 3/4 5 6/7 8 9/10 11 12";
    let library = Value::Array(vec![map([("library_name", bulk("a")), ("library_code", bulk("code"))])]);
    Servers::formed()
        .shard(10, "")
        .with(&[4], |it| it.function = Some(Value::Error(b"BUSY".to_vec())))
        .expect(layout, "Wait(4: FUNCTION LIST")
        .with(&[4], |it| it.function = Some(library.clone()))
        .expect(layout, "[10 FUNCTION LOAD REPLACE code]")
        .with(&[10], |it| it.function = Some(library.clone()))
        .expect(layout, "[4 MIGRATESLOTS SLOTSRANGE 5461 6826 NODE 10]")
        .expect(&format!("{layout}/balance manual"), "Done")
        .with(&[1, 10], |it| it.info = "mem_keyspace:950\nmaxmemory:1000\ndb0:keys=1")
        .expect(layout, "DataWouldNotFit, with 4 shards, 10 would use over 90%")
        .with(&[1], |it| it.migration = Some(map([("operation", bulk("EXPORT")), ("target_node", bulk(10))])))
        .expect(layout, "Wait(a slot migration is running")
        .with(&[10], |it| it.info = "used_memory:980\nmaxmemory:1000")
        .expect(layout, "[1 CANCELSLOTMIGRATIONS]");
}

#[test]
fn a_cluster_that_refuses_writes_is_not_done() {
    for info in ["serving_write_error:MISCONF", "serving_reason:disk-stalled", "durability_state:taking-over"] {
        Servers::formed().with(&[4], |it| it.info = info).expect(NINE, "Wait(4 takes no writes");
    }
}

#[test]
fn a_primary_that_cannot_lead_starts_over_only_without_slots_and_keys() {
    let (layout, stuck) = ("1 2 3/4 5 6/7 8 9/10 11 12", "loading:0\ndurability_reason:not-a-member");
    Servers::formed()
        .shard(10, "")
        .with(&[1, 2, 3, 10, 11, 12], |it| it.info = stuck)
        .expect(layout, "[10 RESET HARD]")
        .with(&[11], |it| it.info = "loading:0\ndb0:keys=1")
        .expect(layout, "Wait(1 takes no writes: not-a-member");
}

#[test]
fn a_forgotten_replica_rejoins_with_a_new_id_unless_its_copy_or_its_vote_may_be_needed() {
    let forgotten =
        |port| Servers::formed().with(&[port], |it| (it.is_forgotten, it.info) = (true, "durability_copy:d"));
    forgotten(6).expect(NINE, "[6 RESET HARD]");
    forgotten(5).expect(NINE, "[5 MEET");
    forgotten(6).failed(&[9]).expect(NINE, "[6 MEET");
    forgotten(6).with(&[4], |it| it.info = "durability_state:taking-over").expect(NINE, "[6 MEET");
    for info in ["durability_copy:c", "durability_copy:d\nmaster_link_status:down"] {
        forgotten(6).with(&[6], |it| it.info = info).expect(NINE, "[6 MEET");
    }
}

#[test]
fn a_replaced_node_stays_known_while_its_copy_or_its_vote_may_be_needed() {
    let met = || (10..=12).fold(Servers::formed(), |all, port| all.with(&[port], |it| it.shard = port));
    met().failed(&[7, 8]).expect("1 2 3/4 5 6/9 10 11 12", "Wait(");
    met().failed(&[2, 5, 7]).expect("1 10 3/4 11 6/12 8 9", "lacks a majority of witnesses, and needs 2");
}

#[test]
fn a_leaving_shard_keeps_the_failed_copies_that_it_needs_to_commit() {
    let four = || Servers::formed().with(&[1], |it| it.slots = "1-5460").shard(10, "0");
    let layout = "1 2 3/4 5 6/7 8 9 --remove";
    four().failed(&[12]).expect(layout, "[1 FORGET 12");
    four().failed(&[11, 12]).expect(layout, "Wait(");
}

#[test]
fn without_witnesses_the_suspicion_of_a_minority_promotes_no_replica() {
    let (layout, info) =
        ("10 2 3/4 5 6/7 8 9", "durability_state:off\ndurability_member:0\nloading:0\nslave_repl_offset:1");
    Servers::formed()
        .with(&[10], |it| it.shard = 10)
        .with(&[2, 3, 7, 10], |it| it.info = info)
        .failed(&[1, 4, 5])
        .with(&[6], |it| it.info = info)
        .expect(layout, "Wait(")
        .with(&[1], |it| it.flag = ",fail")
        .expect(layout, "[3 FAILOVER TAKEOVER]");
}

#[test]
fn a_drained_shard_is_reset_only_with_a_working_archive() {
    let layout = "1 2 3/4 5 6/7 8 9 --remove";
    Servers::formed()
        .shard(10, "")
        .with(&[10], |it| it.info = "archive_state:failing")
        .expect(layout, "Wait(the archive of 10")
        .with(&[10], |it| it.info = "archive_state:archiving")
        .expect(layout, "[10 ARCHIVE FLUSH, 11 RESET HARD]");
}

#[test]
fn a_leaving_shard_that_was_abandoned_takes_its_slots_again() {
    let layout = Layout::parse(b"a:1 a:2 a:3\na:4 a:5 a:6").unwrap();
    let survey = block_on(read(&mut Servers::formed().shard(7, ""), &layout));
    let cluster = planner::Cluster { is_attended: false, ..survey.cluster() };
    let Some(Next::Step(step)) = planner::assign(&cluster) else { panic!("no step") };
    assert_eq!(step.commands[0].0, "10.0.0.1:7");
}

#[test]
fn neither_a_tunnel_nor_an_alias_changes_the_name_that_clients_get() {
    let mut survey = block_on(read(&mut Servers::formed(), &Layout::parse(b"db1:1 localhost:2 db3:3").unwrap()));
    survey.cluster.lines[0][0].report.nodes[0].hostname = "db1.example.com".to_owned();
    let Some(Next::Step(step)) = survey.set_host_names() else { panic!("no step") };
    assert_eq!(
        Vec::from_iter(step.commands.iter().map(|it| words(&it.1))),
        ["CONFIG SET cluster-announce-hostname db3"]
    );
    assert_eq!(Vec::from_iter(survey.named_otherwise().map(|it| it.name.as_str())), ["db1:1"]);
}
