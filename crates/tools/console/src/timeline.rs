//! What has changed, with what was seen before and afterwards.
//!
//! Besides events there are *opinions*: who held whom for dead, and from when on. When a replica takes over, they tell what each
//! server knew, and where the time went:
//!
//! ```text
//!   last answer ──silence──► first suspicion ──agreement──► failed ──election──► new primary
//! ```
//!
//! Servers are asked four times a second while one of them is silent (`watch.rs`), so that is how exact the times are.

use std::collections::{BTreeMap, VecDeque};

use crate::slots::Moved;

/// Events that are kept.
const EVENTS: usize = 300;

/// Opinions that are kept.
const OPINIONS: usize = 1000;

/// Moves of slots between the same two servers are one event as long as they pause no longer than this.
const PAUSE: u64 = 15_000;

/// How bad something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    Good,
    Note,
    Warning,
    Bad,
}

impl Weight {
    pub fn name(self) -> &'static str {
        match self {
            Weight::Good => "good",
            Weight::Note => "note",
            Weight::Warning => "warning",
            Weight::Bad => "bad",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub id: u64,
    pub at: u64,
    /// Later than `at` for what has lasted.
    pub until: u64,
    pub weight: Weight,
    /// The server that it is about.
    pub place: String,
    pub title: String,
    pub before: String,
    pub after: String,
    pub steps: Vec<Step>,
    /// Of a failover: what each of the others knew of the old primary.
    pub witnesses: Vec<Witness>,
    /// Whether a replica was promoted, at `until`.
    pub is_failover: bool,
    /// Between whom slots have moved, and how many.
    moved: Option<Moved>,
}

/// A moment of something that took a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub at: u64,
    pub text: String,
}

/// Since when a server suspected another one, and knew that a majority held it for dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witness {
    pub place: String,
    pub suspected: Option<u64>,
    pub failed: Option<u64>,
}

/// A replica that is a primary now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TakeOver {
    pub new: String,
    pub old: String,
    /// When the old primary answered us last; `None` if it still does.
    pub seen: Option<u64>,
    /// What the new one was.
    pub before: String,
    /// How many elections there were at most; 0 where nobody counts them.
    pub elections: u64,
    /// The setting that says how long servers wait until they suspect one, with its milliseconds.
    pub patience: Option<(&'static str, u64)>,
}

impl TakeOver {
    fn detachment(&self) -> String {
        format!("{} was detached from {}", self.new, self.old)
    }
}

/// How far somebody believes that a server is dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Belief {
    Well,
    Suspected,
    Failed,
}

impl Belief {
    /// From the flags of `CLUSTER NODES` or of a Sentinel.
    pub fn of(flags: &str) -> Belief {
        let has = |name: &str| flags.split(',').any(|flag| flag == name);
        if has("fail") || has("o_down") {
            Belief::Failed
        } else if has("fail?") || has("s_down") {
            Belief::Suspected
        } else {
            Belief::Well
        }
    }
}

#[derive(Debug)]
struct Opinion {
    at: u64,
    observer: String,
    subject: String,
    belief: Belief,
}

#[derive(Debug, Default)]
pub struct Timeline {
    pub events: VecDeque<Event>,
    count: u64,
    opinions: VecDeque<Opinion>,
    /// What each observer believes of each server now.
    beliefs: BTreeMap<(String, String), Belief>,
}

impl Timeline {
    pub fn add(&mut self, at: u64, weight: Weight, place: &str, title: String, before: String, after: String) {
        self.push(Event {
            id: 0,
            at,
            until: at,
            weight,
            place: place.to_owned(),
            title,
            before,
            after,
            steps: Vec::new(),
            witnesses: Vec::new(),
            is_failover: false,
            moved: None,
        });
    }

    fn push(&mut self, event: Event) {
        self.count += 1;
        if self.events.len() == EVENTS {
            self.events.pop_front();
        }
        self.events.push_back(Event { id: self.count, ..event });
    }

    /// `observer` believes this of `subject`.
    pub fn believe(&mut self, at: u64, observer: &str, subject: &str, belief: Belief) {
        let key = (observer.to_owned(), subject.to_owned());
        let old = self.beliefs.insert(key, belief).unwrap_or(Belief::Well);
        if old == belief {
            return;
        }
        if self.opinions.len() == OPINIONS {
            self.opinions.pop_front();
        }
        self.opinions.push_back(Opinion { at, observer: observer.to_owned(), subject: subject.to_owned(), belief });
    }

    /// Slots have changed hands, other than by a failover.
    pub fn move_slots(&mut self, at: u64, moved: Moved) {
        let is_same = |event: &&mut Event| {
            let is_pair = event.moved.as_ref().is_some_and(|old| old.from == moved.from && old.to == moved.to);
            is_pair && at.saturating_sub(event.until) < PAUSE
        };
        let (title, weight) = match (moved.from.as_str(), moved.to.as_str()) {
            ("", to) => (format!("Unassigned slots were assigned to {to}"), Weight::Good),
            (from, "") => (format!("Slots of {from} are unassigned"), Weight::Bad),
            (from, to) => (format!("Slots migrated from {from} to {to}"), Weight::Note),
        };
        if let Some(event) = self.events.iter_mut().rev().find(is_same) {
            let all = event.moved.as_ref().map_or(0, |old| old.count) + moved.count;
            event.until = at;
            event.after = slots(all);
            event.moved = Some(Moved { count: all, ..moved });
            return;
        }
        let place = if moved.to.is_empty() { &moved.from } else { &moved.to }.clone();
        self.push(Event {
            id: 0,
            at,
            until: at,
            weight,
            place,
            title,
            before: String::new(),
            after: slots(moved.count),
            steps: Vec::new(),
            witnesses: Vec::new(),
            is_failover: false,
            moved: Some(moved),
        });
    }

    /// The source and target of each migration that moved a slot in the last seconds. Between two slots of a reshard, and during an
    /// atomic migration, `CLUSTER NODES` shows no migrating slot.
    pub fn migrations(&self, now: u64) -> impl Iterator<Item = &Moved> {
        let recent = self.events.iter().filter(move |event| now.saturating_sub(event.until) < 3000);
        recent.filter_map(|event| event.moved.as_ref()).filter(|moved| !moved.from.is_empty() && !moved.to.is_empty())
    }

    /// A replica has left a primary that keeps serving. [`Timeline::take_over`] replaces the event if a failover follows.
    pub fn detach(&mut self, at: u64, it: &TakeOver) {
        let after = format!("a separate primary, while {} keeps serving", it.old);
        self.add(at, Weight::Note, &it.new, it.detachment(), it.before.clone(), after);
    }

    /// A server has taken the place of another one.
    pub fn take_over(&mut self, at: u64, it: TakeOver) {
        let TakeOver { new, old, before, .. } = &it;
        self.events.retain(|event| event.at != at || event.title != it.detachment());
        let Some(seen) = it.seen else {
            let title = format!("Failover: {new} replaced {old}");
            self.add(at, Weight::Note, new, title, before.clone(), format!("primary, while {old} was reachable"));
            if let Some(event) = self.events.back_mut() {
                event.is_failover = true;
            }
            return;
        };
        let mut witnesses = self.witnesses(seen, old);
        let first = |time: fn(&Witness) -> Option<u64>| {
            witnesses.iter().filter_map(|witness| Some((time(witness)?, &witness.place))).min()
        };
        let (suspected, failed) = (first(|witness| witness.suspected), first(|witness| witness.failed));
        let mut steps = vec![Step { at: seen, text: format!("last reply from {old}") }];
        if let Some((at, who)) = suspected.filter(|(at, _)| failed.is_none_or(|(failed, _)| failed > *at)) {
            steps.push(Step { at, text: format!("{who} suspected it (PFAIL or SDOWN)") });
        }
        if let Some((at, who)) = failed {
            steps.push(Step { at, text: format!("{who} marked it as failed (FAIL or ODOWN)") });
        }
        steps.push(Step { at, text: format!("{new} was promoted") });
        steps.sort_by_key(|step| step.at);
        let where_to = account(seen, suspected.map(|(at, _)| at), failed.map(|(at, _)| at), at, &it);
        witnesses.retain(|witness| witness.place != *new);
        self.push(Event {
            id: 0,
            at: seen,
            until: at,
            weight: Weight::Warning,
            place: new.clone(),
            title: format!("Failover: {new} replaced {old}"),
            before: before.clone(),
            after: format!("primary after {}{where_to}", seconds(at.saturating_sub(seen))),
            steps,
            witnesses,
            is_failover: true,
            moved: None,
        });
    }

    /// What everybody who knows `subject` has thought of it since it was seen last.
    fn witnesses(&self, seen: u64, subject: &str) -> Vec<Witness> {
        // An opinion of a moment ago may be older than our own last question.
        let since = |opinion: &&Opinion| opinion.subject == subject && opinion.at + 2000 >= seen;
        let observers = self.beliefs.keys().filter(|(_, own)| own == subject).map(|(observer, _)| observer);
        let witness = |place: &String| {
            let first = |belief: Belief| {
                let own = self.opinions.iter().filter(since).filter(|opinion| opinion.observer == *place);
                own.filter(|opinion| opinion.belief >= belief).map(|opinion| opinion.at).min()
            };
            Witness { place: place.clone(), suspected: first(Belief::Suspected), failed: first(Belief::Failed) }
        };
        observers.map(witness).collect()
    }
}

/// What the time of a failover went to, in words.
fn account(seen: u64, suspected: Option<u64>, failed: Option<u64>, end: u64, it: &TakeOver) -> String {
    let Some(suspected) = suspected.or(failed) else { return String::new() };
    let failed = failed.unwrap_or(suspected).max(suspected);
    // Who closes its connections is suspected at once.
    let patience = it.patience.filter(|(_, time)| suspected.saturating_sub(seen) >= time - time / 5);
    let patience = patience.map_or_default(|(name, time)| format!(" ({name} is {})", seconds(time)));
    // Epochs that were skipped prove nothing by themselves. An election is given up after twice the node timeout.
    let had_time = it.patience.is_some_and(|(_, time)| end.saturating_sub(failed) >= time.saturating_mul(2));
    let elections = if it.elections > 1 && had_time {
        "for the election, which probably lacked a majority and was repeated"
    } else {
        "for election and promotion"
    };
    let parts = [
        (suspected.saturating_sub(seen), format!("to detect the failure{patience}")),
        (failed.saturating_sub(suspected), "to reach quorum".to_owned()),
        (end.saturating_sub(failed), elections.to_owned()),
    ];
    let told = parts.iter().filter(|(time, _)| *time >= 100).map(|(time, what)| format!("{} {what}", seconds(*time)));
    match told.collect::<Vec<_>>().join(", ") {
        none if none.is_empty() => none,
        parts => format!(": {parts}"),
    }
}

/// An exact number of slots: `1 slot`, `5,461 slots`.
pub fn slots(count: usize) -> String {
    match count {
        1 => "1 slot".to_owned(),
        0..1000 => format!("{count} slots"),
        _ => format!("{},{:03} slots", count / 1000, count % 1000),
    }
}

/// A length of time for people.
pub fn seconds(millis: u64) -> String {
    match millis {
        0..=99_949 => format!("{}.{} s", (millis + 50) / 1000, (millis + 50) % 1000 / 100),
        99_950..=5_999_999 => format!("{} min", millis / 60_000),
        _ => format!("{} h", millis / 3_600_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failover_tells_where_its_time_went() {
        let mut timeline = Timeline::default();
        timeline.believe(1000, "c", "a", Belief::Well);
        timeline.believe(7000, "c", "a", Belief::Suspected);
        timeline.believe(7000, "c", "a", Belief::Suspected);
        timeline.believe(7500, "b", "a", Belief::of("master,fail"));
        timeline.believe(7600, "d", "a", Belief::Well);
        let failover = TakeOver {
            new: "b".to_owned(),
            old: "a".to_owned(),
            seen: Some(2000),
            before: "replica".to_owned(),
            elections: 2,
            patience: Some(("cluster-node-timeout", 5000)),
        };
        timeline.take_over(8100, failover.clone());
        let event = &timeline.events[0];
        assert_eq!((event.at, event.until, event.steps.len()), (2000, 8100, 4));
        assert_eq!(
            event.after,
            "primary after 6.1 s: 5.0 s to detect the failure (cluster-node-timeout is 5.0 s), 0.5 s to reach \
             quorum, 0.6 s for election and promotion"
        );
        let witness = |place: &str, suspected, failed| Witness { place: place.to_owned(), suspected, failed };
        assert_eq!(event.witnesses, [witness("c", Some(7000), None), witness("d", None, None)]);
        timeline.take_over(9000, TakeOver { seen: None, ..failover });
        assert_eq!(timeline.events[1].after, "primary, while a was reachable");
        assert!(timeline.events.iter().all(|event| event.is_failover));
    }

    #[test]
    fn slots_that_move_one_after_the_other_are_one_event() {
        let mut timeline = Timeline::default();
        let moved = |from: &str, to: &str, count| Moved { from: from.to_owned(), to: to.to_owned(), count };
        timeline.move_slots(0, moved("a", "b", 1));
        timeline.move_slots(10_000, moved("b", "a", 1));
        timeline.move_slots(10_000, moved("a", "b", 4));
        timeline.move_slots(90_000, moved("a", "b", 2));
        let told: Vec<_> = timeline.events.iter().map(|event| (event.until, event.after.as_str())).collect();
        assert_eq!(told, [(10_000, "5 slots"), (10_000, "1 slot"), (90_000, "2 slots")]);
        assert_eq!([91_000, 99_000].map(|now| timeline.migrations(now).count()), [1, 0]);
    }

    #[test]
    fn nothing_is_kept_for_ever() {
        let mut timeline = Timeline::default();
        for at in 0..5000 {
            timeline.add(at, Weight::Note, "", String::new(), String::new(), String::new());
            timeline.believe(at, "a", "b", if at % 2 == 0 { Belief::Failed } else { Belief::Well });
        }
        assert_eq!((timeline.events.len(), timeline.opinions.len()), (EVENTS, OPINIONS));
        assert_eq!(timeline.events.back().map(|event| event.id), Some(5000));
    }
}
