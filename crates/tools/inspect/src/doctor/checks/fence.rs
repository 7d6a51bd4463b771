//! Whether `rubellite group switch` or `rubellite move` has stopped the writes of a primary, or closed it.

use config::directives::group::{CUT_OVER_FENCE, SWITCH_FENCE};

use super::Gravity::Danger;
use super::{Case, Check, Finding, Look};
use crate::picture::{Picture, Server};
use crate::standbys;
use crate::text::{shell_word, shown};

const NAME: &str = "writes-fenced";
const CLOSED: &str = "closed-for-move";
const SWITCH: u64 = SWITCH_FENCE as u64;
const CUT_OVER: u64 = CUT_OVER_FENCE as u64;

pub const CHECKS: &[Check] = &[
    Check {
        name: NAME,
        gravity: Danger,
        title: "A switch or a cut-over has stopped the writes",
        why: "The task raises min-replicas-to-write, so that only one side accepts writes. The old side stays fenced afterwards, \
          and an interrupted task leaves both sides fenced.",
        look: Look::Member(|picture, server| {
            let fence = fence(server).filter(|_| !server.is_replica())?;
            let case = Case::new(format!("writes get NOREPLICAS, because min-replicas-to-write is {fence}"));
            Some(if fence == SWITCH { switch(case, picture, server) } else { cut_over(case, server) })
        }),
    },
    Check {
        name: CLOSED,
        gravity: Danger,
        title: "A move has closed the deployment",
        why: "It holds a copy that may be incomplete or outdated, so commands on data get LOADING until the cut-over.",
        look: Look::Data(|server| {
            let source = server.info.get("moving_from").filter(|_| !server.is_replica())?;
            let case = Case::new(format!("moving-from is {source}"));
            let case = case.say("To finish the move, rerun it with --apply --cut-over. To abandon it, run FLUSHALL on each primary after CLIENT IMPORT-SOURCE ON, and then:");
            Some(case.tell(server, "CONFIG SET moving-from ''"))
        }),
    },
];

fn fence(server: &Server) -> Option<u64> {
    let is_active = server.shares_config() && !server.config.is("min-replicas-max-lag", "0");
    Some(server.config.number("min-replicas-to-write")).filter(|it| is_active && (*it == SWITCH || *it >= CUT_OVER))
}

fn switch(case: Case, picture: &Picture, server: &Server) -> Case {
    const RESUME: &str = "To resume the switch, rerun it with the same options:";
    let command = |standby: &str| format!("rubellite group switch {standby} --apply");
    let word = |address: &client::Address| shell_word(&shown(&address.to_string())).to_string();
    if !server.is_member() {
        return case.say(RESUME).run(command(&word(&server.address)));
    }
    let known = Vec::from_iter(standbys::known(picture));
    case.say(RESUME)
        .run(command(&if let [standby] = &known[..] { word(standby) } else { "STANDBY:PORT".to_owned() }))
        .say("If it has finished, stop this group. To abandon it, only while the standby is still a replica:")
        .tell(server, "CONFIG SET min-replicas-to-write 0")
}

fn cut_over(case: Case, server: &Server) -> Case {
    match server.info.get("move_record").and_then(|it| it.strip_prefix("to ")) {
        Some(target) => case.say(format!("The data have moved to {}. Stop these servers.", shown(target))),
        None => case.say(
            "Rerun the `rubellite move` or `rubellite cluster --from` that was interrupted. With --apply --cut-over it \
             finishes the cut-over, and with --apply alone it lifts the fence, unless the target has opened.",
        ),
    }
}

/// Removes the findings whose advice would give the old side its writes or the archive back.
pub fn fold_symptoms(picture: &Picture, findings: &mut Vec<Finding>) {
    let fenced = Vec::from_iter(picture.data().filter(|it| fence(it).is_some()).map(|it| it.address.to_string()));
    for Finding { check, cases, .. } in findings.iter_mut() {
        let is_symptom = ["writes-refused", "too-few-copies-left"].contains(&check.name);
        cases.retain(|case| !(fenced.contains(&case.place) && (is_symptom || case.fact.contains("ARCHIVE TAKEOVER"))));
    }
    findings.retain(|finding| !finding.cases.is_empty());
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    (NAME, "shared_config_version:3; min-replicas-to-write=99"),
    (NAME, "shared_config_version:3; min-replicas-to-write=9000001"),
    (CLOSED, "moving_from:old:1"),
];

#[cfg(test)]
mod tests {
    use super::super::examine;
    use super::*;
    use crate::group::recorded::member;

    fn advice(min_replicas: &str) -> String {
        let mut servers = ["a", "b", "c"].map(|host| member(host, "group_standbys:d:1"));
        servers.iter_mut().for_each(|it| it.config.set("min-replicas-to-write", min_replicas));
        let refusals = [("serving_write_error", "NOREPLICAS"), ("archive_last_error", "run ARCHIVE TAKEOVER")];
        refusals.into_iter().for_each(|(name, value)| servers[0].info.set(name, value));
        servers[0].info.set("archive_state", "fenced");
        servers[0].info.set("min_slaves_good_slaves", 2);
        let findings = examine(&Picture { servers: servers.into(), ..Picture::default() });
        findings.iter().map(|it| format!("{} {:?}\n", it.check.name, it.cases)).collect()
    }

    #[test]
    fn a_fenced_group_is_advised_to_resume_or_abandon_its_task() {
        for (fence, commands) in [
            ("99", ["group switch d:1 --apply", "min-replicas-to-write 0"]),
            ("9000001", ["--apply --cut-over", "--apply alone"]),
        ] {
            let text = advice(fence);
            assert!(commands.iter().all(|command| text.contains(command)), "{text}");
            assert!(["TAKEOVER", "writes-refused", "Lower"].iter().all(|it| !text.contains(it)), "{text}");
        }
        let text = advice("3");
        assert!(text.contains("TAKEOVER") && text.contains("writes-refused") && !text.contains(NAME), "{text}");
    }
}
