//! A model of Kubernetes and the servers, in which every action succeeds at once. It panics at an action that would lose data.

use std::collections::BTreeMap;

use cluster_admin::planner::Report;
use cluster_admin::{Node, NodeId, Slot, SlotSet};
use discovery::sentinel::Instance;
use discovery::{Address, Fields};
use serde_json::Value;

use crate::desired::migration::{LIMITS, fence};
use crate::desired::secrets::Secrets;
use crate::desired::{Desired, defaults, final_size};
use crate::names::{Group, Names, PORT};
use crate::objects;
use crate::observed::{Claim, Member, Observed, Pod, Trial, text};
use crate::plan::{self, Action, Next, health};
use crate::problem::Problem;
use crate::resource::{Files, Spec, Topology};

pub struct Model {
    pub spec: Value,
    pub secrets: BTreeMap<String, Files>,
    pub observed: Observed,
    /// How many servers that request CPU can be scheduled.
    pub room: usize,
    /// The seconds since the last pod was started or lost.
    pub age: u64,
    /// These pods wait in `pod-init`.
    pub waiting: Vec<&'static str>,
    /// False leaves the spec as it is, as for a deployment of 0.9.0.
    pub applies_defaults: bool,
    /// The role of each server, in every topology. A lost server's node stays until it is forgotten.
    nodes: Vec<Node>,
    /// Each pod's node.
    ids: BTreeMap<String, NodeId>,
    joined: Vec<NodeId>,
    starts: usize,
    is_cut_over: bool,
}

impl Model {
    pub fn new(spec: Value) -> Model {
        families::install();
        let names = Names { resource: "db".into(), namespace: "test".into(), domain: "local".into() };
        let observed =
            Observed::new(names, "uid".into(), serde_json::from_value(spec["topology"].clone()).unwrap(), &[]);
        Model {
            spec,
            observed,
            room: 0,
            age: 0,
            waiting: Vec::new(),
            applies_defaults: false,
            secrets: BTreeMap::new(),
            nodes: Vec::new(),
            ids: BTreeMap::new(),
            joined: Vec::new(),
            starts: 0,
            is_cut_over: false,
        }
    }

    pub fn settled(spec: Value) -> Model {
        let mut model = Model::new(spec);
        // The first run starts the pods, and the second records that they serve.
        model.run();
        assert_eq!(model.run().1, Next::Done);
        model
    }

    pub fn with_desired<T>(
        &mut self,
        image: &str,
        work: impl FnOnce(&mut Model, &Desired<'_>, &Secrets) -> T,
    ) -> Result<T, Problem> {
        let spec: Spec = serde_json::from_value(self.spec.clone()).unwrap();
        let mut secrets = Secrets::new(&self.observed.names, self.secrets.clone(), [0; 32]);
        let spec = if self.applies_defaults { defaults::apply(&spec, &mut secrets, &self.observed) } else { spec };
        self.observed.had_volumes = secrets.state.had_volumes;
        let desired = Desired::new(&spec, &secrets, &self.observed, image, health::outage(&self.observed).is_none())?;
        Ok(work(self, &desired, &secrets))
    }

    /// Takes steps until there is none, and returns their messages.
    pub fn run(&mut self) -> (Vec<String>, Next) {
        let mut messages = Vec::new();
        loop {
            assert!(messages.len() < 100, "{messages:#?}");
            match self.with_desired("first", |model, desired, _| model.pass(desired)) {
                Ok(None) => {}
                Ok(Some(Next::Step(step))) => messages.push(step.message),
                Ok(Some(end)) => return (messages, end),
                Err(problem) => return (messages, Next::Blocked(problem)),
            }
        }
    }

    pub fn member(&mut self, pod: &str) -> &mut Member {
        self.observed.members.iter_mut().find(|member| member.pod.name == pod).unwrap()
    }

    pub fn lose_volume(&mut self, pod: &str) {
        self.observed.members.retain(|member| member.pod.name != pod);
        self.observed.claims.retain(|claim| claim.name != pod);
        self.ids.remove(pod);
    }

    pub fn lose_all(&mut self) {
        (self.observed.members, self.observed.claims, self.ids, self.nodes) = Default::default();
    }

    pub fn promote(&mut self, pod: &str) {
        let (new, old) = (self.ids[pod].clone(), self.node(pod).primary.take().unwrap());
        let mut slots = SlotSet::new();
        for node in self.nodes.iter_mut().filter(|node| node.id == old || node.primary.as_ref() == Some(&old)) {
            slots.unite(&std::mem::take(&mut node.slots));
            node.primary = Some(new.clone());
        }
        self.node(pod).slots = slots;
    }

    pub fn set_source_limits(&mut self, limits: [u64; 2]) {
        let source = self.observed.source.iter_mut().flatten().next().unwrap();
        LIMITS.iter().zip(limits).for_each(|(name, value)| source.set(name, value));
    }

    fn node(&mut self, pod: &str) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == self.ids[pod]).unwrap()
    }

    /// `None` if a pod has started that a trial depends on.
    fn pass(&mut self, desired: &Desired<'_>) -> Option<Next> {
        let starts = self.starts;
        self.secrets.insert("db-config".into(), desired.files.clone());
        (self.observed.sets, self.observed.missing_service) = (desired.sets.clone(), None);
        let works = desired.image != "broken";
        let proxy =
            Pod { has_started: works, is_ready: works, revision: desired.revisions.proxy.clone(), ..Pod::default() };
        self.observed.proxies = vec![proxy; desired.proxies()];
        for (&group, &size) in &desired.sets {
            if !desired.trials.held.contains(&group) {
                self.observed.tried.insert(group, desired.revisions.tried.clone());
                (0..size).for_each(|ordinal| self.start(desired, group, ordinal));
            }
        }
        if let Some(group) = desired.trials.current {
            let revision = desired.revisions.trial(&self.observed.names, group);
            if self.observed.trial.as_ref().is_none_or(|trial| trial.pods[0].revision != revision) {
                let pod = Pod { revision, ..self.schedule(desired, group, "trial") };
                self.observed.trial = Some(Trial { pods: vec![pod], failure: None });
                self.starts += 1;
            }
        }
        self.observed.members.sort_by_key(|member| member.pod.name.clone());
        self.report(desired.spec);
        if self.starts != starts && !desired.trials.held.is_empty() {
            return None;
        }
        let next = plan::next(desired, &self.observed);
        if let Next::Step(step) = &next {
            step.actions.iter().for_each(|action| self.execute(desired, action));
        }
        Some(next)
    }

    fn schedule(&self, desired: &Desired<'_>, group: Group, name: &str) -> Pod {
        let is_server = group != Group::Sentinels;
        let is_large = is_server && desired.spec.resources.as_ref().is_some_and(|it| it.requests.contains_key("cpu"));
        let trial = self.observed.trial.iter().flat_map(|trial| &trial.pods);
        let pods = self.observed.members.iter().map(|member| &member.pod).chain(trial);
        let fits = !is_large || pods.filter(|pod| pod.node.starts_with("large-")).count() < self.room;
        let works = fits && (desired.image != "broken-server" || !is_server);
        if self.waiting.contains(&name) {
            return Pod {
                name: name.into(),
                node: name.into(),
                is_initializing: true,
                revision: desired.revision(group).into(),
                ..Pod::default()
            };
        }
        let template = objects::pod::template(desired, &self.observed.names, &Default::default(), Some(group));
        Pod {
            name: name.into(),
            memory_limit: text(&template["spec"]["containers"][0]["resources"]["limits"]["memory"]).into(),
            image: desired.image.clone(),
            ip: name.into(),
            node: if fits { format!("{}{name}", if is_large { "large-" } else { "" }) } else { String::new() },
            revision: desired.revision(group).into(),
            is_running: works,
            has_started: works,
            is_ready: works,
            failure: (!works).then(|| "it cannot start".to_owned()),
            ..Pod::default()
        }
    }

    fn start(&mut self, desired: &Desired<'_>, group: Group, ordinal: usize) {
        let (name, topology) = (self.observed.names.pod(group, ordinal), self.observed.topology);
        if self.observed.member(&name).is_some() {
            return;
        }
        self.starts += 1;
        if !self.ids.contains_key(&name) {
            let mut node = Node::new(NodeId::new(&self.starts.to_string()), &name, PORT);
            node.hostname = self.observed.names.host(&name);
            if topology != Topology::Cluster && group != Group::Sentinels {
                node.primary = self.nodes.iter().find(|node| !node.slots.is_empty()).map(|node| node.id.clone());
                node.slots = if node.primary.is_none() { SlotSet::full() } else { SlotSet::new() };
            }
            self.ids.insert(name.clone(), node.id.clone());
            self.nodes.push(node);
            let claim = |size| Claim {
                name: name.clone(),
                group,
                ordinal,
                topology: Some(topology),
                size,
                capacity: None,
                origin: None,
                may_start_empty: false,
                has_safe_defaults: false,
                is_terminating: false,
            };
            self.observed.claims.extend(desired.spec.storage.as_ref().map(|storage| claim(storage.size.clone())));
        }
        let pod = self.schedule(desired, group, &name);
        let mut report = Report {
            functions: Some(Default::default()),
            users: vec![desired.access.acl_marker.clone()],
            config: Fields::of_lines(
                "availability-zone:\ndatabases:16\nhz:10\ndurability:async\nmaxmemory:0\nvalue-compression:no",
            ),
            ..Report::default()
        };
        desired.directives.iter().for_each(|(name, value)| report.config.set(name, value));
        let file = String::from_utf8_lossy(&desired.files["server.conf"]);
        file.lines()
            .filter_map(|line| line.strip_prefix("cluster "))
            .for_each(|name| report.config.set("cluster", name));
        self.observed.members.push(Member { pod, group, ordinal, report });
    }

    /// Each slot has one key of 1000 bytes.
    fn report(&mut self, spec: &Spec) {
        let mut instances = Vec::new();
        for Member { pod, group, report, .. } in &mut self.observed.members {
            (report.info, report.nodes) = Default::default();
            let Some(own) = self.nodes.iter().find(|node| node.id == self.ids[&pod.name] && pod.is_running) else {
                continue;
            };
            let role = if *group == Group::Sentinels {
                "sentinel"
            } else if own.is_replica() {
                "slave"
            } else {
                "master"
            };
            let (keys, history, limit) =
                (own.slots.len(), own.primary.as_ref().unwrap_or(&own.id).to_string(), report.config.text("maxmemory"));
            let (age, zone) = (self.age, report.config.text("availability-zone"));
            report.info = Fields::of_lines(&format!(
                "role:{role}\nredis_mode:{role}\nrun_id:1\nloading:0\nserving_state:open\nmaster_link_status:up\nmaster_replid:{history:0>40}\n\
                 db0:keys={keys}\nmem_keyspace:{keys}000\nmem_counted_for_evict:{keys}000\nmaxmemory:{limit}\n\
                 uptime_in_seconds:{age}\nserver_time_usec:1000000000\navailability_zone:{zone}"
            ));
            if report.config.is("value-compression", "yes") {
                report.info.set("value_compression", "yes");
                report.info.set("compression_saved_bytes", keys * 2000);
            }
            if let Some(name) = report.config.get("cluster") {
                report.info.set("cluster_name", name);
            }
            report.info.set("number_of_libraries", report.functions.iter().flatten().count());
            if self.is_cut_over {
                report.info.set("master_replid2", 1);
            } else if spec.migrate_from.is_some() && *group != Group::Sentinels {
                for (name, value) in
                    [("role", "slave"), ("master_host", "old"), ("master_port", "6379"), ("master_replid", "old")]
                {
                    report.info.set(name, value);
                }
            }
            let primary = self.nodes.iter().find(|node| own.primary.as_ref() == Some(&node.id));
            if let Some(lost) = primary.filter(|primary| self.ids.values().all(|id| *id != primary.id)) {
                report.info.set("db0", format!("keys={}", lost.slots.len()));
                report.info.set("master_host", &lost.hostname);
                report.info.set("master_link_status", "down");
                report.info.set("master_link_down_since_seconds", age);
            }
            let fields = Fields::of_lines(&format!("ip:{}\nflags:{role}\nrunid:1\nmaster-link-status:ok", pod.name));
            instances.push(Instance { address: Address::tcp(&pod.name, PORT), fields });
            if spec.topology == Topology::Cluster {
                let is_known =
                    |node: &&Node| node.id != own.id && self.joined.contains(&own.id) && self.joined.contains(&node.id);
                report.nodes.extend(self.nodes.iter().filter(is_known).cloned());
                report.nodes.push(Node { flags: vec!["myself".into()], ..own.clone() });
                let counts = Slot::all().map(|slot| u64::from(own.slots.contains(slot)));
                report.slot_keys = if final_size(spec, *group) == 0 { counts.collect() } else { Vec::new() };
            }
        }
        self.observed.members.iter_mut().for_each(|member| member.report.instances = instances.clone());
    }

    fn execute(&mut self, desired: &Desired<'_>, action: &Action) {
        let claims = &mut self.observed.claims;
        match action {
            Action::Send { pod, command } => self.command(
                desired,
                pod,
                &command.iter().map(|word| str::from_utf8(word).unwrap()).collect::<Vec<_>>(),
            ),
            Action::DeletePod { name, .. } if claims.iter().any(|it| it.name == *name && !it.is_terminating) => {
                assert!(self.node(name).slots.is_empty() || desired.spec.shard_size() == 1, "{name} is a primary");
                self.observed.members.retain(|member| member.pod.name != *name);
            }
            Action::DeletePod { name, .. } | Action::DeleteClaim(name) => {
                assert!(self.node(name).slots.is_empty(), "{name} is a primary");
                self.lose_volume(name);
            }
            Action::CutOver { .. } => {
                self.is_cut_over = true;
                self.set_source_limits(fence(&self.observed.uid));
            }
            Action::LiftFence(limits) => self.set_source_limits(*limits),
            Action::DeleteTrial => self.observed.trial = None,
            Action::GrowClaim { name, size } => {
                claims.iter_mut().find(|it| it.name == *name).unwrap().size = size.clone()
            }
            Action::MarkClaim { name, origin } => {
                let claim = claims.iter_mut().find(|it| it.name == *name).unwrap();
                (claim.origin, claim.has_safe_defaults) = (Some(origin.clone()), desired.state.has_safe_defaults);
            }
            Action::Shrink { group, size } => {
                self.observed.sets.insert(*group, *size);
                self.observed.sets.retain(|_, size| *size > 0);
                // A pod with a volume stays until its claim is deleted.
                let removed =
                    self.observed.of(*group).filter(|it| it.ordinal >= *size && self.observed.claim(it).is_none());
                for pod in Vec::from_iter(removed.map(|it| it.pod.name.clone())) {
                    assert!(self.node(&pod).slots.is_empty(), "{pod} is a primary");
                    self.lose_volume(&pod);
                }
            }
        }
    }

    fn command(&mut self, desired: &Desired<'_>, pod: &str, words: &[&str]) {
        let slots = |ranges: &[&str]| -> SlotSet {
            ranges
                .chunks(2)
                .flat_map(|it| it[0].parse::<usize>().unwrap()..=it[1].parse().unwrap())
                .filter_map(Slot::at)
                .collect()
        };
        match words {
            ["CLUSTER", "MEET", other, _] => self.joined.extend([self.ids[pod].clone(), self.ids[*other].clone()]),
            ["CLUSTER", "ADDSLOTSRANGE", ranges @ ..] => self.node(pod).slots.unite(&slots(ranges)),
            ["CLUSTER", "REPLICATE", id] if self.node(pod).slots.is_empty() => {
                self.node(pod).primary = Some(NodeId::new(id))
            }
            ["CLUSTER", "FORGET", id] if !self.ids.values().any(|it| it.as_str() == *id) => {
                self.nodes.retain(|node| node.id.as_str() != *id)
            }
            ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", ranges @ .., "NODE", id] => {
                self.node(pod).slots.subtract(&slots(ranges));
                self.nodes.iter_mut().find(|node| node.id.as_str() == *id).unwrap().slots.unite(&slots(ranges));
            }
            ["CLUSTER", "FAILOVER"] => self.promote(pod),
            ["CLUSTER", "FAILOVER", "FORCE" | "TAKEOVER"] | ["REPLICAOF", "NO", "ONE"] => {
                let primary = self.node(pod).primary.clone();
                assert!(self.ids.values().all(|id| Some(id) != primary.as_ref()), "the primary of {pod} may return");
                self.promote(pod)
            }
            ["SENTINEL", "FAILOVER", "db", "COORDINATED"] => {
                let replica = self.observed.servers().find(|member| !member.is_primary()).unwrap().pod.name.clone();
                self.promote(&replica);
            }
            ["CONFIG", "SET", pairs @ ..] => {
                pairs.chunks(2).for_each(|it| self.member(pod).report.config.set(it[0], it[1]))
            }
            ["FUNCTION", "LOAD", "REPLACE", code] => {
                self.member(pod).report.functions.get_or_insert_default().insert("library".into(), (*code).into());
            }
            ["CONFIG", "REWRITE"] => {}
            ["ACL", "LOAD"] => self.member(pod).report.users = vec![desired.access.acl_marker.clone()],
            _ => panic!("{pod} must not get {words:?}"),
        }
    }
}
