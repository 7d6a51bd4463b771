//! The first node gets the old server's data.

use super::{nodes, switch};
use crate::error::Result;
use crate::ours;
use crate::pair::Pair;
use crate::place::{copy, doors};
use crate::step::Step;
use crate::work::Work;

pub struct Compare(pub Pair);

impl Step for Compare {
    fn name(&self) -> String {
        copy::Compare(self.0.clone()).name()
    }

    fn plan(&self) -> String {
        format!("give {} all slots, replicate {} into it, and compare the data", self.0.ours(), self.0.old)
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        // The node can take over from a dead server only with what was learned from it before.
        let doors = doors::give(work, &self.0)?;
        switch::prepare_proxy(work, &self.0, &doors)?;
        nodes::sync(work, &self.0)?;
        copy::Compare(self.0.clone()).run(work)
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        let _ = std::fs::remove_file(ours::proxy(&work.record).files.config);
        Ok(())
    }
}
