//! What a kind of deployment has to bring.

use operate::finding::Finding;

use crate::deployment::Deployment;
use crate::error::Result;
use crate::options::Request;
use crate::record::Record;
use crate::step::Step;
use crate::work::Work;

/// How a kind of deployment is taken over.
pub struct Recipe {
    /// The record of an adoption that has not begun. It adds the findings of this kind; `checks` has those of all kinds. An error is a
    /// blocker.
    pub plan: fn(&Deployment, &Request, &mut Vec<Finding>) -> Result<Record>,
    /// For the plan: the files of the old deployment that are rewritten, a line for each.
    pub rewrites: fn(&Deployment) -> Vec<String>,
    /// For the plan: what a reboot does before the service manager knows Rubellite.
    pub reboot: fn(&Deployment) -> &'static str,
    /// What is done up to the hand-over and with it, and undone by `back`, last first.
    pub steps: fn(&Record) -> Vec<Box<dyn Step>>,
    /// What `finish` does. It is never undone.
    pub farewell: fn(&Record) -> Vec<Box<dyn Step>>,
    /// Stops the old servers that still run after `finish`.
    pub stop_old: fn(&mut Work) -> Result<()>,
}
