//! Identical servers with one `group` line, which find each other and fail over by themselves.

use discovery::Kind;

use super::sentinel::{self, NAME};
use super::{Recipe, Sizes};
use crate::error::Usage;
use crate::node::Node;
use crate::probe::Answers;

pub const RECIPE: Recipe = Recipe {
    sizes: Sizes { base_port: 7000, sites: 1, primaries: 1, replicas: 2, named_by_role: false },
    nodes,
    form: None,
    lacks,
    hints,
};

fn nodes(sizes: &Sizes) -> Result<Vec<Node>, Usage> {
    if sizes.primaries != 1 || !(2..=6).contains(&sizes.replicas) {
        return Err(Usage::Members);
    }
    let ports: Vec<u16> = sizes.ports(u32::from(sizes.replicas) + 1)?.collect();
    let line = ports.iter().fold(format!("group {NAME}"), |line, port| format!("{line} 127.0.0.1:{port}"));
    let member = |(number, port): (u16, u16)| {
        let sentinel = port.checked_add(20_000).ok_or(Usage::MemberPorts)?;
        let node = Node::new(&format!("server-{number}"), port).with(&line);
        Ok(Node { member_ports: Some([port + 10_000, sentinel]), ..node })
    };
    (1..).zip(ports).map(member).collect()
}

fn lacks(at: usize, _: &[Node], answers: &Answers) -> Option<String> {
    let info = answers[at].as_ref()?;
    let Some(state) = info.get("group_state") else { return Some("is not a member of a group".to_owned()) };
    let trouble = format!("{} {}", info.text("group_reason"), info.text("group_waiting_for").replace(',', " "));
    let members = info.text("group_members").split(',').count() as u64;
    match (state, trouble.trim_end()) {
        ("member", "none") => sentinel::unknown(info, members - 1, members),
        ("member", trouble) => Some(format!("serves, but reports: {trouble}")),
        (state, "none") => Some(format!("is {state}")),
        (state, trouble) => Some(format!("is {state}: {trouble}")),
    }
}

/// A write, a failover, and a read at the same address.
fn hints(nodes: &[Node], answers: &Answers) -> Vec<String> {
    let with_role = |kind| {
        let at = answers.iter().position(|info| info.as_ref().is_some_and(|info| info.kind() == Some(kind)))?;
        Some((nodes[at].port, nodes[at].member_ports?))
    };
    let (Some((primary, _)), Some((_, [front, sentinel]))) = (with_role(Kind::Primary), with_role(Kind::Replica))
    else {
        return Vec::new();
    };
    vec![
        format!("-p {front} SET greeting hello"),
        format!("-p {primary} SHUTDOWN FAILOVER"),
        format!("-p {front} GET greeting"),
        format!("-p {sentinel} SENTINEL GET-PRIMARY-ADDR-BY-NAME {NAME}"),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::answer;

    #[test]
    fn all_members_have_the_same_line_and_three_ports() {
        let all = nodes(&RECIPE.sizes).unwrap();
        assert!(all.iter().all(|it| it.directives == ["group myprimary 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002"]));
        assert_eq!(Vec::from_iter(all[2].ports()), [7002, 17_002, 27_002]);
        assert_eq!(nodes(&Sizes { base_port: 45_534, ..RECIPE.sizes }), Err(Usage::MemberPorts));
        for replicas in [1, 7] {
            assert_eq!(nodes(&Sizes { replicas, ..RECIPE.sizes }), Err(Usage::Members));
        }
    }

    #[test]
    fn a_member_is_ready_when_it_could_fail_over() {
        let sentinel = "group_members:a:1,b:1,c:1 master0:status=ok,sentinels=3 healthy_replicas";
        for (fields, expected) in [
            ("waiting group_reason:unreachable group_waiting_for:a:1,b:1", "is waiting: unreachable a:1 b:1"),
            ("joining group_reason:none", "is joining"),
            (&format!("member group_reason:none {sentinel}:1"), "knows 1 of 2 replicas, 3 of 3 Sentinels"),
            (&format!("member group_reason:none {sentinel}:2"), ""),
        ] {
            assert_eq!(lacks(0, &[], &[answer(&format!("group_state:{fields}"))]).unwrap_or_default(), expected);
        }
    }
}
