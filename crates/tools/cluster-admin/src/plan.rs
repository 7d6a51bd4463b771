//! A plan as a value: written down, read again, and what is left of it.
//!
//! ```text
//!   rubellite-plan 1 reshard
//!   node 07c37dfeb235213a872192d90877d0cd55635b91 127.0.0.1:7000
//!   node 67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1 127.0.0.1:7001
//!   move slots 0-1364 from 07c37dfeb235213a872192d90877d0cd55635b91 to 67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1
//! ```
//!
//! The form is lines, so that a person can read it before it is done, `grep` in it, and delete a line. It tells the addresses of
//! the nodes, so that it can be gone on with when the manager that made it is gone. What is done already is not written
//! down: a new picture tells it, and tells it more truly than a record of our own could.

use std::fmt;

use newtypes::Slot;

use crate::NodeId;
use crate::picture::Picture;
use crate::step::Step;

const MAGIC: &str = "rubellite-plan 1 ";
/// How many slots the ranges of a plan may have in all: each becomes a step. The manager moves none twice.
const MOST_IN_RANGES: usize = 8 * Slot::COUNT;

/// What is to be done, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The command that made it: `create`, `reshard`, ….
    pub name: String,
    /// Who takes part, and `host:port` of each.
    pub nodes: Vec<(NodeId, String)>,
    pub steps: Vec<Step>,
}

/// Why a text is no plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlanError {
    /// The first line is another.
    NotAPlan,
    /// The number of a line, from 1, that says nothing known.
    Line(usize),
    /// It moves all slots many times over.
    TooLong,
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PlanError::NotAPlan => write!(f, "not a plan file: it does not begin with \"{}\"", MAGIC.trim_end()),
            PlanError::Line(line) => write!(f, "line {line} is not a valid step"),
            PlanError::TooLong => write!(f, "the plan moves more than {MOST_IN_RANGES} slots"),
        }
    }
}

impl Plan {
    /// A plan for the nodes of a picture.
    pub fn new(name: &str, picture: &Picture, steps: Vec<Step>) -> Self {
        let nodes = picture.nodes.iter().map(|node| (node.id.clone(), node.address())).collect();
        Plan { name: name.to_owned(), nodes, steps }
    }

    /// Reads what a plan prints. Blank lines and lines that begin with `#` say nothing.
    pub fn parse(text: &str) -> Result<Plan, PlanError> {
        let mut lines = text.lines().enumerate().map(|(i, line)| (i + 1, line.trim()));
        let (_, first) = lines.next().ok_or(PlanError::NotAPlan)?;
        let name = first.strip_prefix(MAGIC).ok_or(PlanError::NotAPlan)?;
        let mut plan = Plan { name: name.to_owned(), ..Plan::default() };
        let mut in_ranges = 0;
        for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
            let words: Vec<&str> = line.split_whitespace().collect();
            match words.as_slice() {
                ["node", id, address] => plan.nodes.push((NodeId::new(id), (*address).to_owned())),
                ["move", "slots", range, "from", from, "to", to] => {
                    let (first, last) = range.split_once('-').ok_or(PlanError::Line(number))?;
                    let (first, last) = Slot::parse(first).zip(Slot::parse(last)).ok_or(PlanError::Line(number))?;
                    in_ranges += (first.index()..=last.index()).count();
                    if in_ranges > MOST_IN_RANGES {
                        return Err(PlanError::TooLong);
                    }
                    let (from, to) = (NodeId::new(from), NodeId::new(to));
                    plan.steps.extend((first.index()..=last.index()).filter_map(Slot::at).map(|slot| Step::Move {
                        slot,
                        from: from.clone(),
                        to: to.clone(),
                    }));
                }
                _ => plan.steps.push(Step::parse(line).ok_or(PlanError::Line(number))?),
            }
        }
        Ok(plan)
    }
}

/// The lines that [`Plan::parse`] reads. Moves of slots that follow each other are one line.
impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{MAGIC}{}", self.name)?;
        self.nodes.iter().try_for_each(|(id, address)| writeln!(f, "node {id} {address}"))?;
        let mut at = 0;
        while let Some(step) = self.steps.get(at) {
            let length = self.steps[at..].windows(2).take_while(|pair| follow(&pair[0], &pair[1])).count() + 1;
            match (step, self.steps.get(at + length - 1).and_then(Step::slot)) {
                (Step::Move { slot, from, to }, Some(last)) if length > 1 => {
                    writeln!(f, "move slots {slot}-{last} from {from} to {to}")?
                }
                _ => writeln!(f, "{step}")?,
            }
            at += length;
        }
        Ok(())
    }
}

/// Whether two steps move slots that follow each other along the same way.
fn follow(one: &Step, next: &Step) -> bool {
    match (one, next) {
        (Step::Move { slot: a, from, to }, Step::Move { slot: b, from: also_from, to: also_to }) => {
            a.index() + 1 == b.index() && from == also_from && to == also_to
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cluster, id, moves, slot};

    #[test]
    fn a_plan_that_was_written_is_the_plan_that_is_read() {
        let mut steps = moves(0..10);
        steps.extend(moves(20..21));
        steps.push(Step::Close { slot: slot(3), at: id(2) });
        let plan = Plan::new("reshard", &cluster(3), steps);
        let text = plan.to_string();
        assert_eq!(text.lines().count(), 1 + 3 + 3, "{text}");
        assert_eq!(Plan::parse(&text), Ok(plan.clone()));
        assert_eq!(Plan::parse(&text.replace("move slots", "\n# as agreed\nmove slots")), Ok(plan.clone()));
        assert_eq!(Plan::parse(""), Err(PlanError::NotAPlan));
        assert_eq!(Plan::parse("rubellite-plan 2 x"), Err(PlanError::NotAPlan));
        assert_eq!(Plan::parse(&(text.clone() + "move slots 0-99999 from a to b")), Err(PlanError::Line(8)));
    }

    #[test]
    fn a_short_text_does_not_become_millions_of_steps() {
        let plan = |times| Plan::parse(&format!("{MAGIC}x\n{}", "move slots 0-16383 from a to b\n".repeat(times)));
        assert_eq!(plan(2).map(|plan| plan.steps.len()), Ok(2 * Slot::COUNT));
        assert_eq!(plan(100), Err(PlanError::TooLong));
    }
}
