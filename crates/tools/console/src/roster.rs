//! `durability replicated` on the page: the in-sync set.

use inspect::durability;
use serde_json::{Value as Json, json};

use crate::board::Board;
use crate::node::{Node, Role};

/// For a primary in the mode, its roster; for a replica of one, whether it is in the in-sync set; otherwise null.
pub fn view(board: &Board, node: &Node) -> Json {
    let info = &node.info;
    match &node.role {
        Role::Primary if durability::is_on(info) => json!({
            "stalled": durability::stall(info).map(|stall| stall.cause),
            "copies": info.number("durability_copies"),
            "witnesses": info.number("durability_witnesses"),
            "witnessesUp": info.number("durability_witnesses_up"),
        }),
        Role::Replica(of) => match board.nodes.get(of).filter(|primary| durability::is_on(&primary.info)) {
            Some(primary) => json!({ "member": durability::has_member(&primary.info, info) }),
            None => Json::Null,
        },
        _ => Json::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::Reading;
    use client::Address;
    use discovery::Fields;

    #[test]
    fn a_stalled_group_shows_its_reason_and_its_members() {
        let primary = "role:master\ndurability_state:stalled\ndurability_reason:too-few-copies\ndurability_copies:2\n\
            durability_min_copies:3\ndurability_witnesses:3\ndurability_witnesses_up:3\n\
            durability_replica0:ip=h,port=2,copy=aad2,member=1,offset=4213\n\
            durability_replica1:ip=h,port=3,copy=800b,member=0,offset=2406";
        let replica = |copy: &str| format!("role:slave\nmaster_host:h\nmaster_port:1\ndurability_copy:{copy}");
        let plain = "role:master\ndurability_state:off".to_owned();
        let mut board = Board::default();
        for (port, text) in (1..).zip([primary.to_owned(), replica("aad2"), replica("800b"), plain]) {
            board.follow(0, &Address::tcp("h", port));
            let info = Fields::of_lines(&format!("run_id:{port}\n{text}"));
            board.take(1000, &format!("h:{port}"), Ok(Reading { info, ..Reading::default() }));
        }
        let state = crate::view::state(&board, None, 2000, Json::Null);
        let shown = |at: usize| &state["nodes"][at]["durability"];
        let cause = "fewer than 3 copies are in sync";
        assert_eq!(*shown(0), json!({ "stalled": cause, "copies": 2, "witnesses": 3, "witnessesUp": 3 }));
        assert_eq!(
            [shown(1), shown(2), shown(3)],
            [&json!({ "member": true }), &json!({ "member": false }), &Json::Null]
        );
    }
}
