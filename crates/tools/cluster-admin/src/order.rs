//! The order of a rolling restart, for `rubellite upgrade` and the Kubernetes operator.
//!
//! ```text
//!   Sentinels ─► replicas, those that nobody follows first ─► a primary hands over ─► and is a replica like the others
//!                                                                 └─ it has nobody: a restart with a pause
//! ```
//!
//! There is no list of steps that could go stale: [`Members::next`] looks at what is there. The plan that people see is the same
//! question, asked of a model in which every step succeeds.

use std::fmt;

/// Servers that belong together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members(pub Vec<Member>);

/// One of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// What people call it: its name in a folder, or its address.
    pub name: String,
    /// It does not run this program yet.
    pub is_old: bool,
    pub part: Part,
    pub way: Way,
    /// It may take over from the primary that it follows.
    pub may_lead: bool,
    /// A new process finds the role that this one has.
    pub remembers: bool,
    pub keeps: Keeps,
    pub keys: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Sentinel,
    Leads,
    /// Whom, by its place among the members.
    Follows(usize),
}

/// Who arranges that a replica takes over, and tells clients of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Way {
    /// Nobody: clients know one address.
    Alone,
    /// Sentinels, which call the primary by this name.
    Sentinels(String),
    Cluster,
}

/// What a restart leaves of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keeps {
    All,
    /// What was saved when the process ended, if it ended in order.
    Saves,
    Nothing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nobody waits for this server.
    Restart(usize),
    /// A primary that nobody can stand in for is restarted.
    Pause(usize),
    HandOver {
        from: usize,
        to: usize,
    },
}

/// A restart of a server that holds the only copy of its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataLoss {
    pub name: String,
    pub keys: i64,
}

impl fmt::Display for DataLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DataLoss { name, keys } = self;
        write!(
            f,
            "restarting {name} would lose its {keys} keys: it has no persistence and no replica that can be promoted"
        )
    }
}

impl std::error::Error for DataLoss {}

impl Members {
    /// What is to be done next, when these members are to lead in the end.
    pub fn next(&self, homes: &[usize]) -> Option<Step> {
        let old = || self.0.iter().enumerate().filter(|(_, member)| member.is_old);
        if let Some((at, _)) = old().find(|(_, member)| member.part == Part::Sentinel) {
            return Some(Step::Restart(at));
        }
        // The one that is farthest from its primary: whoever follows it would miss it. Of several, the first.
        let replicas = old().filter(|(_, member)| matches!(member.part, Part::Follows(_)));
        if let Some((at, _)) = replicas.rev().max_by_key(|(at, _)| self.depth(*at)) {
            return Some(Step::Restart(at));
        }
        if let Some((from, _)) = old().next() {
            return Some(self.heir(from).map_or(Step::Pause(from), |to| Step::HandOver { from, to }));
        }
        let away = homes.iter().find(|home| matches!(self.0[**home].part, Part::Follows(_)));
        away.map(|&to| Step::HandOver { from: self.leader(to), to })
    }

    /// All that is to be done, if each step succeeds.
    pub fn steps(&self, homes: &[usize]) -> Vec<Step> {
        let mut model = self.clone();
        let mut steps = Vec::new();
        while let Some(step) = model.next(homes) {
            model.apply(step);
            steps.push(step);
        }
        steps
    }

    /// What a step makes of them.
    fn apply(&mut self, step: Step) {
        match step {
            Step::Restart(at) | Step::Pause(at) => self.0[at].is_old = false,
            Step::HandOver { from, to } => {
                // Where nobody tells them, the others go on to follow whom they have followed.
                if self.0[from].way != Way::Alone {
                    let followers = self.0.iter_mut().filter(|member| member.part == Part::Follows(from));
                    followers.for_each(|member| member.part = Part::Follows(to));
                }
                self.0[to].part = Part::Leads;
                self.0[from].part = Part::Follows(to);
            }
        }
    }

    /// Who is to lead in the end: the primaries of now, where nobody tells clients of others, or if it is wished.
    pub fn homes(&self, all: bool) -> Vec<usize> {
        let leads = |member: &Member| member.part == Part::Leads && (all || member.way == Way::Alone);
        (0..self.0.len()).filter(|at| leads(&self.0[*at])).collect()
    }

    /// The first replica that can take over from a primary.
    fn heir(&self, primary: usize) -> Option<usize> {
        let is_fit = |member: &Member| member.part == Part::Follows(primary) && member.may_lead && !member.is_old;
        // Who does not remember that it has become a replica would come back as a second primary.
        self.0.iter().position(is_fit).filter(|_| self.0[primary].remembers)
    }

    /// The primary at the end of the chain.
    pub fn leader(&self, mut at: usize) -> usize {
        // A circle has no end; nobody is asked more than once.
        for _ in 0..self.0.len() {
            match self.0[at].part {
                Part::Follows(next) => at = next,
                _ => break,
            }
        }
        at
    }

    fn depth(&self, mut at: usize) -> usize {
        let mut depth = 0;
        while let (Part::Follows(next), true) = (self.0[at].part, depth < self.0.len()) {
            (at, depth) = (next, depth + 1);
        }
        depth
    }

    /// The steps that would lose data.
    pub fn dangers(&self, steps: &[Step]) -> Vec<DataLoss> {
        let pauses = steps.iter().filter_map(|step| if let Step::Pause(at) = step { Some(&self.0[*at]) } else { None });
        let lost = pauses.filter(|member| member.keeps == Keeps::Nothing && member.keys > 0);
        lost.map(|member| DataLoss { name: member.name.clone(), keys: member.keys }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `S` a Sentinel, `L` a primary, `0` to `9` a replica of that member.
    fn members(way: &Way, parts: &str) -> Members {
        let member = |(at, part): (usize, char)| Member {
            name: format!("n{at}"),
            is_old: true,
            part: match part {
                'S' => Part::Sentinel,
                'L' => Part::Leads,
                digit => Part::Follows(digit.to_digit(10).expect("a member") as usize),
            },
            way: way.clone(),
            may_lead: true,
            remembers: true,
            keeps: Keeps::All,
            keys: 5,
        };
        Members(parts.chars().enumerate().map(member).collect())
    }

    fn told(members: &Members, all: bool) -> String {
        let word = |step: &Step| match step {
            Step::Restart(at) => format!("{at}"),
            Step::Pause(at) => format!("pause {at}"),
            Step::HandOver { from, to } => format!("{from}>{to}"),
        };
        members.steps(&members.homes(all)).iter().map(word).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn who_is_missed_least_comes_first() {
        let sentinels = Way::Sentinels("m".to_owned());
        for (way, parts, all, expect) in [
            (&Way::Alone, "L", false, "pause 0"),
            // Who knows one address finds the primary there again.
            (&Way::Alone, "L00", false, "1, 2, 0>1, 0, 1>0"),
            (&Way::Alone, "L01", false, "2, 1, 0>1, 0, 1>0"),
            (&sentinels, "L00SS", false, "3, 4, 1, 2, 0>1, 0"),
            (&sentinels, "L0S", true, "2, 1, 0>1, 0, 1>0"),
            (&Way::Cluster, "LLL012", false, "3, 4, 5, 0>3, 0, 1>4, 1, 2>5, 2"),
            (&Way::Cluster, "LL0", true, "2, 0>2, 0, pause 1, 2>0"),
        ] {
            assert_eq!(told(&members(way, parts), all), expect, "{parts}");
        }
    }

    #[test]
    fn what_is_new_already_is_left_alone() {
        let mut group = members(&Way::Cluster, "L0");
        group.0[1].is_old = false;
        assert_eq!(told(&group, false), "0>1, 0");
        group.0[0].is_old = false;
        assert_eq!(told(&group, true), "");
    }

    #[test]
    fn nobody_hands_over_to_who_cannot_lead_or_forgets_it() {
        let mut group = members(&Way::Alone, "L0");
        group.0[1].may_lead = false;
        assert_eq!(told(&group, false), "1, pause 0");
        group.0[1].may_lead = true;
        group.0[0].remembers = false;
        assert_eq!(told(&group, false), "1, pause 0");
    }

    #[test]
    fn keys_that_are_nowhere_else_are_not_risked() {
        let dangers = |parts: &str, keeps| {
            let mut group = members(&Way::Alone, parts);
            group.0[0].keeps = keeps;
            group.dangers(&group.steps(&group.homes(false))).len()
        };
        assert_eq!(dangers("L", Keeps::Nothing), 1);
        assert_eq!(dangers("L", Keeps::Saves) + dangers("L0", Keeps::Nothing), 0);
    }

    #[test]
    fn a_circle_of_replicas_ends() {
        let group = members(&Way::Alone, "10");
        assert_eq!(group.steps(&group.homes(true)).len(), 2);
    }
}
