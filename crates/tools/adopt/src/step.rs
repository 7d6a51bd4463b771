//! The frame in which steps are done and undone.
//!
//! ```text
//!   forward:  begun noted ─► run  ─► done noted       steps that are done are skipped
//!   back:     from the last step that was begun to the first: begun noted ─► undo ─► undone noted
//! ```

use crate::error::{Error, Result};
use crate::record::State;
use crate::work::Work;

/// One thing that is done to a deployment. Both ways look before they act, since either may have been cut off anywhere.
pub trait Step {
    /// Its name in the record: one word, which never changes.
    fn name(&self) -> String;

    /// A line of the plan: `copy 127.0.0.1:6379 to a server of ours on port 7000`.
    fn plan(&self) -> String;

    fn run(&self, work: &mut Work) -> Result<()>;

    /// Whether it moves the clients from one server to another.
    fn is_switchover(&self) -> bool {
        false
    }

    /// Puts everything back as it was before `run`, whatever part of that has happened. The steps of `finish` cannot.
    fn undo(&self, _: &mut Work) -> Result<()> {
        Err(Error::FinishBegun)
    }
}

/// Does what is not done yet.
pub fn forward(work: &mut Work, steps: &[Box<dyn Step>]) -> Result<()> {
    for step in steps {
        let name = step.name();
        if work.record.state(&name) == Some(State::Done) {
            continue;
        }
        work.interrupt.check()?;
        work.screen.begin(&step.plan());
        work.record.set_state(&name, State::Begun)?;
        let result = step.run(work);
        work.screen.end(result.is_ok());
        result?;
        work.record.set_state(&name, State::Done)?;
    }
    Ok(())
}

/// Undoes what was begun, last first.
pub fn back(work: &mut Work, steps: &[Box<dyn Step>]) -> Result<()> {
    for step in steps.iter().rev() {
        let name = step.name();
        if matches!(work.record.state(&name), None | Some(State::Undone)) {
            continue;
        }
        work.screen.begin(&format!("roll back: {}", step.plan()));
        // Should this be cut off, it is neither done nor undone.
        work.record.set_state(&name, State::Begun)?;
        let result = step.undo(work);
        work.screen.end(result.is_ok());
        result?;
        work.record.set_state(&name, State::Undone)?;
    }
    Ok(())
}
