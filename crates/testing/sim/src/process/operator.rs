//! The operator of a cluster: creates it, moves slots about, asks for failovers, and mends what is left half done.
//!
//! ```text
//!   create: layout ─► steps ─► all know all, all is well            plans and repairs are those of crate cluster-admin;
//!   every now and then: a picture ─► a move, or a failover          so is the executor that sends their commands
//!   something went wrong, or all faults are over: a picture ─► fix
//! ```
//!
//! It has connections like any client, so a partition may leave it in the middle of a move. Then it does as a user would:
//! looks again, and lets the repair decide.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use cluster_admin::create::Layout;
use cluster_admin::execute::{self, Event, Executor, Options, Refusal, Transport};
use cluster_admin::fix::{self, Act};
use cluster_admin::{Node, NodeId, Picture, Slot, Step, check};
use resp::Value;

use super::script::{Gone, Hand};
use super::server::{PORT, address};
use crate::random::Random;
use crate::world::{Micros, Pid};

/// How long an answer may take.
const PATIENCE: Micros = 2_500_000;
/// How long after slots of nobody were seen it looks again.
const LOOK_AGAIN: Micros = 1_000_000;
/// How long a new cluster may take to become ready, before the plan is run again.
const FORMING: Duration = Duration::from_secs(60);
/// How long clients use a slot whose move has turned back, before its keys return.
const RETURNING: Micros = 300_000;
/// How often it looks again when the cluster is changing.
const ROUNDS: usize = 20;
/// As with `--cluster-replace`: if both nodes have a key, the source's value is the one that was served.
const OPTIONS: Options = Options { batch: 4, timeout_ms: 2_000, replace: true, assign_unserved: false };

/// What it does of its own accord, and how often in proportion.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Chores {
    /// Moves slots to another primary.
    pub reshard: u64,
    /// `CLUSTER MIGRATESLOTS`.
    pub migrate: u64,
    /// `CLUSTER FAILOVER`.
    pub failover: u64,
    /// `CLUSTER FAILOVER FORCE`.
    pub force: u64,
}

impl Chores {
    /// Whether slots move, and only by atomic migration.
    pub fn moves_only_atomically(self) -> bool {
        self.migrate > 0 && self.reshard == 0
    }

    /// Draws the method of a move.
    pub fn picks_atomic(self, random: &mut Random) -> bool {
        random.below(self.migrate + self.reshard) < self.migrate
    }
}

/// The move of one slot between two primaries.
#[derive(Clone, Copy, Debug)]
pub struct Move {
    /// The slot.
    pub slot: Slot,
    /// Its owner.
    pub source: Pid,
    /// Its next owner.
    pub target: Pid,
    /// By `CLUSTER MIGRATESLOTS`, or else key by key.
    pub is_atomic: bool,
    /// A key-by-key move returns its keys and is cancelled, as by the `fix` of `valkey-cli`.
    pub turns_back: bool,
}

/// What the operator and the universe tell each other.
#[derive(Default)]
pub struct Bench {
    /// When `CLUSTER FAILOVER` was last sent.
    pub failover_at: Option<Micros>,
    /// The cluster is made, and all is well.
    pub formed: bool,
    /// The replicas have synced too, so chores may begin.
    pub is_ready: bool,
    /// All faults are over: nothing is to be begun, and everything to be mended.
    pub mends: bool,
    /// It begins no further chores.
    pub is_idle: bool,
    /// There is nothing left to mend.
    pub clean: bool,
    /// Whom it has asked to take over by force, and when.
    pub forced: BTreeMap<Pid, Micros>,
    /// How many slots it has moved.
    pub moved: usize,
    /// How many slots it has mended.
    pub mended: usize,
}

/// Who it is, and what it has.
pub struct Operator {
    /// The nodes.
    pub nodes: Vec<Pid>,
    /// Replicas of each primary.
    pub replicas: usize,
    /// Over how many zones it spreads each shard.
    pub zones: usize,
    /// Slots worth moving.
    pub slots: Vec<Slot>,
    /// What it does.
    pub chores: Chores,
    /// How long it rests between two chores, on average.
    pub rest: Micros,
    /// Chance.
    pub random: Random,
    /// What it tells.
    pub bench: Rc<RefCell<Bench>>,
}

/// Why a step came to no end.
enum Halt {
    Gone,
    Refused(String),
}

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Halt::Gone => f.write_str("no reply"),
            Halt::Refused(text) => f.write_str(text),
        }
    }
}

impl From<execute::Error> for Halt {
    fn from(error: execute::Error) -> Self {
        Halt::Refused(error.to_string())
    }
}

impl From<Gone> for Halt {
    fn from(_: Gone) -> Self {
        Halt::Gone
    }
}

type Who = BTreeMap<NodeId, Pid>;

struct Network<'a> {
    hand: &'a Hand,
    who: &'a Who,
}

impl Transport for Network<'_> {
    async fn send<S: AsRef<[u8]>>(&mut self, to: &NodeId, commands: &[Vec<S>]) -> Result<Vec<Value>, Refusal> {
        let lost = || Refusal::Lost("no reply".to_owned());
        let limit = if commands[0][0].as_ref() == b"MIGRATE" { 2 * PATIENCE } else { PATIENCE };
        let answer = self.hand.calls(*self.who.get(to).ok_or_else(lost)?, commands, limit).await;
        answer.map(|(replies, _)| replies).map_err(|_| lost())
    }

    async fn sleep(&mut self, duration: Duration) {
        self.hand.sleep(duration.as_micros() as Micros).await;
    }

    fn now(&self) -> Duration {
        Duration::from_micros(self.hand.now())
    }

    fn report(&mut self, event: Event<'_>) {
        if event == Event::ReplacingKeys {
            self.hand.note("replaces keys on the target".to_owned());
        }
    }
}

fn executor<'a>(hand: &'a Hand, who: &'a Who, picture: &'a Picture) -> Executor<'a, Network<'a>> {
    Executor { transport: Network { hand, who }, picture, options: OPTIONS }
}

impl Operator {
    /// What it does all day.
    pub async fn work(mut self, hand: Hand) {
        while let Err(halt) = self.create(&hand).await {
            hand.note(format!("the cluster cannot be made yet: {halt}"));
            hand.sleep(200_000).await;
        }
        self.bench.borrow_mut().formed = true;
        while !self.bench.borrow().is_ready {
            hand.sleep(100_000).await;
        }
        let mut trouble = false;
        loop {
            if self.bench.borrow().mends {
                // No round may begin during a repair.
                if self.bench.borrow().is_idle {
                    self.bench.borrow_mut().clean = false;
                }
                match self.mend(&hand).await {
                    Ok(true) => self.bench.borrow_mut().clean = true,
                    Ok(false) => self.bench.borrow_mut().clean = false,
                    Err(halt) => {
                        self.bench.borrow_mut().clean = false;
                        hand.note(format!("cannot repair yet: {halt}"));
                    }
                }
                hand.sleep(500_000).await;
                continue;
            }
            hand.sleep(self.random.between(1, 2 * self.rest)).await;
            if self.bench.borrow().is_idle {
                continue;
            }
            let done = match trouble && self.random.chance(700) {
                true => self.mend(&hand).await.map(|clean| trouble = !clean),
                false => self.chore(&hand).await,
            };
            if let Err(halt) = done {
                hand.note(format!("a chore was not done: {halt}"));
                trouble = true;
            }
        }
    }

    async fn tell<S: AsRef<[u8]> + Clone>(&self, hand: &Hand, to: Pid, words: &[S]) -> Result<Value, Halt> {
        match hand.call(to, words, PATIENCE).await? {
            Value::Error(text) => Err(Halt::Refused(String::from_utf8_lossy_owned(text))),
            value => Ok(value),
        }
    }

    async fn create(&mut self, hand: &Hand) -> Result<(), Halt> {
        let mut nodes = Vec::new();
        let mut who = Who::new();
        for pid in &self.nodes {
            let id = self.tell(hand, *pid, &["CLUSTER", "MYID"]).await?;
            let id = NodeId::new(id.as_str().unwrap_or_default());
            who.insert(id.clone(), *pid);
            nodes.push(Node::new(id, &address(*pid).to_string(), PORT));
        }
        let mut empty = Picture::new(nodes);
        for (id, pid) in who.iter().filter(|_| self.zones > 1) {
            empty.set_zone(id, &format!("zone-{}", pid.index() % self.zones));
        }
        let plan = Layout::of(&empty, self.replicas).plan(&empty);
        let planned = empty.after(&plan.steps);
        let mut executor = executor(hand, &who, &planned);
        executor.run(&plan).await?;
        Ok(executor.wait_until_ready(FORMING).await?)
    }

    /// What the nodes that answer say of themselves. They are asked one after the other, and a failover may come between;
    /// so they are asked until two rounds tell the same, as the manager does.
    async fn picture(&self, hand: &Hand) -> (Picture, Who) {
        let mut last = self.round(hand).await;
        for _ in 0..ROUNDS {
            let next = self.round(hand).await;
            if next.0 == last.0 {
                break;
            }
            last = next;
        }
        last
    }

    async fn round(&self, hand: &Hand) -> (Picture, Who) {
        let mut nodes = Vec::new();
        let mut who = Who::new();
        for pid in &self.nodes {
            let Ok(text) = self.tell(hand, *pid, &["CLUSTER", "NODES"]).await else { continue };
            let text = String::from_utf8_lossy(text.as_bytes().unwrap_or_default()).into_owned();
            let Some(mut node) = text.lines().filter(|line| line.contains("myself")).find_map(Node::parse) else {
                continue;
            };
            node.host = address(*pid).to_string();
            who.insert(node.id.clone(), *pid);
            nodes.push(node);
        }
        (Picture::new(nodes), who)
    }

    async fn chore(&mut self, hand: &Hand) -> Result<(), Halt> {
        let Chores { reshard, migrate, failover, force } = self.chores;
        let total = reshard + failover + force + migrate;
        let draw = self.random.below(total);
        if total == 0 {
            return Ok(());
        }
        if draw >= total - migrate {
            return self.migrate_slots(hand).await;
        }
        if draw < reshard {
            let (picture, who) = self.picture(hand).await;
            if !check::open_slots(&picture).is_empty() {
                return Err(Halt::Refused("what is half done has to be mended before".to_owned()));
            }
            let primaries: Vec<NodeId> = picture.primaries().map(|node| node.id.clone()).collect();
            let slot = *self.random.pick(&self.slots);
            let [owner] = picture.claimants(slot)[..] else { return Ok(()) };
            let from = owner.id.clone();
            let others: Vec<NodeId> = primaries.into_iter().filter(|id| *id != from).collect();
            if others.is_empty() {
                return Ok(());
            }
            let to = self.random.pick(&others).clone();
            return self.move_keys(hand, &picture, &who, slot, from, to).await;
        }
        let to = *self.random.pick(&self.nodes);
        let forced = draw >= reshard + failover;
        hand.note(format!("asks {} to take over, forced: {forced}", to.0));
        self.bench.borrow_mut().failover_at = Some(hand.now());
        let mut words = vec!["CLUSTER", "FAILOVER"];
        if forced {
            words.push("FORCE");
            self.bench.borrow_mut().forced.insert(to, hand.now());
        }
        match self.tell(hand, to, &words).await {
            Err(Halt::Refused(_)) | Ok(_) => Ok(()),
            Err(halt) => Err(halt),
        }
    }

    /// A script that makes one move, and repairs nothing.
    pub async fn move_once(self, hand: Hand, order: Move) {
        if let Err(halt) = self.try_move(&hand, order).await {
            hand.note(format!("a move was not done: {halt}"));
        }
    }

    async fn try_move(
        &self,
        hand: &Hand,
        Move { slot, source, target, is_atomic, turns_back }: Move,
    ) -> Result<(), Halt> {
        let (picture, who) = self.round(hand).await;
        let id_of = |pid: Pid| who.iter().find(|(_, it)| **it == pid).map(|(id, _)| id.clone()).ok_or(Halt::Gone);
        let (from, to, number) = (id_of(source)?, id_of(target)?, slot.to_string());
        if turns_back && !is_atomic {
            hand.note(format!("moves slot {slot} from {} to {} and back", source.0, target.0));
            self.tell(hand, source, &["CLUSTER", "SETSLOT", &number, "MIGRATING", to.as_str()]).await?;
            let mut tool = executor(hand, &who, &picture);
            tool.step(&Step::MoveKeys { slot, from: from.clone(), to: to.clone() }).await?;
            tool.step(&Step::Assign { slot, at: to.clone(), owner: from.clone() }).await?;
            hand.sleep(RETURNING).await;
            // The source's copy of a key is the one that was served.
            tool.options.replace = false;
            tool.step(&Step::MoveKeys { slot, from: to.clone(), to: from }).await?;
            return Ok(tool.step(&Step::Close { slot, at: to }).await?);
        }
        if !is_atomic {
            return self.move_keys(hand, &picture, &who, slot, from, to).await;
        }
        hand.note(format!("migrates slot {slot} from {} to {}", source.0, target.0));
        let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &number, &number, "NODE", to.as_str()];
        self.tell(hand, source, &words).await.map(drop)
    }

    async fn move_keys(
        &self,
        hand: &Hand,
        picture: &Picture,
        who: &Who,
        slot: Slot,
        from: NodeId,
        to: NodeId,
    ) -> Result<(), Halt> {
        if self.agrees(hand, who[&to], slot, &from).await? {
            hand.note(format!("moves slot {slot} from {} to {}", who[&from].0, who[&to].0));
            executor(hand, who, picture).step(&Step::Move { slot, from, to }).await?;
            self.bench.borrow_mut().moved += 1;
        }
        Ok(())
    }

    /// Starts an atomic migration of up to three slots, and sometimes cancels it. It does not wait for the end, and relies on
    /// one node's view, which may be stale: the servers have to cope with both.
    async fn migrate_slots(&mut self, hand: &Hand) -> Result<(), Halt> {
        let source = *self.random.pick(&self.nodes);
        let text = self.tell(hand, source, &["CLUSTER", "NODES"]).await?;
        let text = String::from_utf8_lossy(text.as_bytes().unwrap_or_default()).into_owned();
        let Some(me) = text.lines().filter(|line| line.contains("myself")).find_map(Node::parse) else { return Ok(()) };
        let known = Picture::new(text.lines().filter_map(Node::parse).collect());
        let others: Vec<&Node> = known.primaries().filter(|node| node.id != me.id).collect();
        let mut slots = self.slots.clone();
        slots.retain(|slot| known.claimants(*slot).iter().any(|node| node.id == me.id) && self.random.chance(600));
        slots.truncate(3);
        if others.is_empty() || slots.is_empty() {
            return Ok(());
        }
        let mut words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"].map(str::to_owned).to_vec();
        words.extend(slots.iter().flat_map(|slot| [slot.to_string(), slot.to_string()]));
        words.extend(["NODE".to_owned(), self.random.pick(&others).id.as_str().to_owned()]);
        let reply = hand.call(source, &words, PATIENCE).await?;
        hand.note(format!("tells {} {}: {reply:?}", source.0, words.join(" ")));
        if self.random.chance(100) {
            hand.sleep(self.random.between(1, 20_000)).await;
            hand.call(source, &["CLUSTER", "CANCELSLOTMIGRATIONS"], PATIENCE).await?;
        }
        Ok(())
    }

    /// Whether a node takes part in an atomic migration that has not ended.
    async fn is_migrating(&self, hand: &Hand) -> Result<bool, Halt> {
        for pid in &self.nodes {
            let jobs = self.tell(hand, *pid, &["CLUSTER", "GETSLOTMIGRATIONS"]).await?;
            let has_ended = |job: &Value| {
                let mut fields = job.as_array().unwrap_or_default().iter();
                fields.any(|field| matches!(field.as_str(), Some("success" | "failed" | "cancelled")))
            };
            if !jobs.as_array().unwrap_or_default().iter().all(has_ended) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a node believes, too, that the slot is this owner's. Managers move nothing while nodes disagree: one that has just
    /// come back claims what another has taken over, and has nothing of it.
    async fn agrees(&self, hand: &Hand, node: Pid, slot: Slot, owner: &NodeId) -> Result<bool, Halt> {
        let text = self.tell(hand, node, &["CLUSTER", "NODES"]).await?;
        let text = String::from_utf8_lossy(text.as_bytes().unwrap_or_default()).into_owned();
        let known = Picture::new(text.lines().filter_map(Node::parse).collect());
        Ok(known.claimants(slot).iter().map(|node| &node.id).eq([owner]))
    }

    /// Brings what is half done to an end, if all nodes answer. True when there was nothing.
    async fn mend(&mut self, hand: &Hand) -> Result<bool, Halt> {
        if self.chores.migrate > 0 {
            // An atomic migration leaves nothing to repair, and its hidden keys would look like a second owner.
            let is_migrating = self.is_migrating(hand).await?;
            if is_migrating || self.chores.moves_only_atomically() {
                return Ok(!is_migrating);
            }
        }
        let (mut picture, mut who) = self.picture(hand).await;
        if !check::uncovered(&picture).is_empty() {
            // Nodes are asked one after the other: a failover in between looks as if the slots were nobody's.
            hand.sleep(LOOK_AGAIN).await;
            (picture, who) = self.picture(hand).await;
        }
        if picture.nodes.len() < self.nodes.len() {
            return Err(Halt::Gone);
        }
        let mut slots: Vec<Slot> = check::open_slots(&picture).into_keys().collect();
        slots.extend(check::uncovered(&picture).iter());
        slots.extend(self.slots.iter().copied());
        slots.sort_unstable();
        slots.dedup();
        let primaries: Vec<NodeId> = picture.primaries().map(|node| node.id.clone()).collect();
        for id in &primaries {
            let counts = executor(hand, &who, &picture).count_keys(id, &slots).await.map_err(execute::Error::from)?;
            slots.iter().zip(counts).for_each(|(slot, count)| picture.set_keys(*slot, id, count));
        }
        let mut is_clean = true;
        for slot in check::open_slots(&picture).into_keys() {
            is_clean = false;
            let repair = fix::open_slot(&picture, slot);
            self.repair(hand, &who, &mut picture, repair).await?;
        }
        let coverage = fix::coverage(&picture).unwrap_or_default();
        for repair in coverage.nowhere.into_iter().chain(coverage.single).chain(coverage.several) {
            is_clean = false;
            self.repair(hand, &who, &mut picture, repair).await?;
        }
        for slot in slots {
            let repair = fix::several_owners(&picture, slot);
            if repair.steps().next().is_some() {
                is_clean = false;
                self.repair(hand, &who, &mut picture, repair).await?;
            }
        }
        Ok(is_clean)
    }

    async fn repair(&mut self, hand: &Hand, who: &Who, picture: &mut Picture, repair: fix::Repair) -> Result<(), Halt> {
        self.bench.borrow_mut().mended += 1;
        for act in repair.acts {
            match act {
                Act::Note(note) => hand.note(format!("{note:?}")),
                Act::Step(step) => {
                    executor(hand, who, picture).step(&step).await?;
                    picture.apply(&step);
                }
            }
        }
        Ok(())
    }
}
