//! What the planner can decide.

use cluster_admin::planner::Command;

use crate::names::Group;
use crate::observed::Member;
use crate::problem::Problem;

#[derive(Clone, Debug, PartialEq)]
pub enum Next {
    Done,
    Step(Step),
    /// With what is being waited for.
    Wait(String),
    /// The spec asks for no more, and for no service yet. With what a person is to do next.
    Standby(String),
    Blocked(Problem),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The reason and the text of its Event.
    pub reason: &'static str,
    pub message: String,
    pub actions: Vec<Action>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    Send {
        pod: String,
        command: Command,
    },
    DeletePod {
        name: String,
        uid: String,
    },
    /// Promotes the server that replicates the source of a migration, and gives it these names and values.
    CutOver {
        pod: String,
        directives: Vec<String>,
    },
    /// Gives the source of a migration this `min-replicas-to-write` and `min-replicas-max-lag`.
    LiftFence([u64; 2]),
    DeleteClaim(String),
    DeleteTrial,
    GrowClaim {
        name: String,
        size: String,
    },
    MarkClaim {
        name: String,
        origin: String,
    },
    /// A size of 0 deletes the StatefulSet.
    Shrink {
        group: Group,
        size: usize,
    },
}

pub fn send(member: &Member, command: &[&str]) -> Action {
    Action::Send {
        pod: member.pod.name.clone(),
        command: command.iter().map(|word| word.as_bytes().to_vec()).collect(),
    }
}

/// `None` if there are no actions.
pub fn step(
    reason: &'static str,
    message: impl Into<String>,
    actions: impl IntoIterator<Item = Action>,
) -> Option<Next> {
    let actions: Vec<Action> = actions.into_iter().collect();
    (!actions.is_empty()).then(|| Next::Step(Step { reason, message: message.into(), actions }))
}
