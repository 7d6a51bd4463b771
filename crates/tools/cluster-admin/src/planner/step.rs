//! What the planner answers.

/// The words of a command. They are bytes because the code of a function need not be UTF-8.
pub type Command = Vec<Vec<u8>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    Step(Step),
    /// The text has no counters, so a new one means a new state.
    Wait(String),
    /// Only [`Cause::StepFailed`] ends without a person.
    Blocked(Cause, String),
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    BadInput,
    ShardLost,
    DataWouldNotFit,
    DataWouldBeLost,
    StepFailed,
    RecoveryNeeded,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub kind: Kind,
    pub message: String,
    /// Each with the name of its member. Those of different members are independent.
    pub commands: Vec<(String, Command)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Naming,
    Joining,
    Replicating,
    CopyingFunctions,
    AssigningSlots,
    Promoting,
    HandingOver,
    MovingSlots,
    /// Ends migrations to a full node. The caller stops afterwards, or they would start again.
    Cancelling,
    Forgetting,
    Resetting,
}

pub fn command(words: &[impl AsRef<[u8]>]) -> Command {
    words.iter().map(|word| word.as_ref().to_vec()).collect()
}

/// `None` without commands.
pub fn step(
    kind: Kind,
    message: impl Into<String>,
    commands: impl IntoIterator<Item = (String, Command)>,
) -> Option<Next> {
    let commands = Vec::from_iter(commands);
    (!commands.is_empty()).then(|| Next::Step(Step { kind, message: message.into(), commands }))
}
