//! `forget`: the members stop expecting a standby.

use client::Address;
use inspect::standbys;

use super::layout::Layout;
use super::options::Request;
use super::plan::{carry_out, ensure};
use crate::error::Result;
use crate::screen::say;

pub fn run(request: &Request, standby: &Address) -> Result<()> {
    let layout = Layout::read(request)?;
    let members = layout.require(request, &layout.members)?;
    if !standbys::known(&layout.picture).contains(standby) {
        layout.warn_of_left_out()?;
        return say(&format!("{} has no standby {standby}.", layout.name));
    }
    let is_gone = layout.stale.contains(standby) && layout.require(request, std::slice::from_ref(standby)).is_err();
    ensure!(is_gone, "{standby} is still a replica of the group, and would announce itself again. Stop it first");
    let title = format!("remove {standby} from each member's standbys");
    carry_out(request, &layout.members, &[&title], "", |operation| {
        operation.step(&title, |it| {
            let mut aware = (0..members.len()).filter(|at| !members[*at].info.text("group_standbys").is_empty());
            aware.try_for_each(|at| it.send(at, &["REPLCONF", "forget-standby", &standby.to_string()]))
        })?;
        ensure!(!standbys::known(&operation.fleet.read_all()).contains(standby), "{standby} is running again");
        Ok(format!("{} has no standby {standby}.", layout.name))
    })
}
