//! Whether a run has changed a value that an earlier run in the same memory has left: the state of a function library.
//!
//! Runs are numbered, and everything that can change (a table, a captured variable, a closure, a coroutine) carries the number of
//! the run that has made it. A write to a value with another number counts as a change, even if it stores what was there.
//!
//! Costs: one comparison for each write.

use crate::run::Run;

/// The number of a run.
pub type Epoch = u32;

/// The number of the present run, and whether it has written to an older value.
#[derive(Clone, Copy, Default)]
pub struct Changes {
    pub epoch: Epoch,
    any: bool,
}

impl Changes {
    /// A value that was made in run `born` is written to.
    #[inline(always)]
    pub fn note(&mut self, born: Epoch) {
        self.any |= born != self.epoch;
    }
}

impl Run<'_> {
    /// Makes all present values older than this run.
    pub(crate) fn begin_epoch(&mut self) {
        let epoch = self.tables.young.changes.epoch.checked_add(1).unwrap_or_else(|| {
            self.tables.reset_epochs();
            self.closures.reset_epochs();
            self.coroutines.iter_mut().for_each(|coroutine| coroutine.born = 0);
            1
        });
        self.tables.young.changes = Changes { epoch, any: false };
        self.closures.changes = Changes { epoch, any: false };
    }

    /// Whether this run has written to a value of an earlier run.
    pub fn has_changed_state(&self) -> bool {
        self.tables.young.changes.any || self.closures.changes.any
    }

    /// Ends the run soon after such a write, as [`Run::end`] does.
    pub fn end_on_change(&mut self) {
        self.ends_on_change = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Globals, Image, Memory, Script, Task};

    #[test]
    fn a_change_is_noticed_when_the_numbers_wrap_around() {
        let image = Image::new(Globals::Frozen, &[]);
        let text = b"local t, n = {}, 0 return { function() t.x = 1 end, function() n = 1 end }";
        let script = Script::compile(&image, text, b"test").unwrap();
        for index in [1, 2] {
            let mut memory = Memory::default();
            let kept = memory.go_on(Task::new(&image, &script), |run| {
                let functions = run.main().unwrap();
                run.tables.young.changes.epoch = Epoch::MAX;
                run.keep_value(run.element(functions, index))
            });
            memory.go_on(Task::new(&image, &script), |run| {
                assert!(!run.has_changed_state());
                run.call_function(run.kept_value(kept), &[]).unwrap();
                assert!(run.has_changed_state(), "{index}");
            });
        }
    }
}
