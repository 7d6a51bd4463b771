//! DEBUG of a cluster's node: links that break, packets that are lost.

use ::cluster::{Cluster, Direction};
use resp::error;
use structures::number;

use super::{Sub, sub};
use crate::commands::{Call, Done};

pub(super) const SUBS: &[Sub] = &[
    sub("clusterlink", "KILL <to|from|all> <node-id>", "Close the links with a node.", (5, 5), false, clusterlink),
    sub(
        "drop-cluster-packet-filter",
        "<packet-type>",
        "Drop incoming packets of this type; -1 for none, -2 for all.",
        (3, 3),
        false,
        |call| {
            let kind = number::parse_i64(call.args.at(2)).and_then(|n| i32::try_from(n).ok());
            let kind = kind.ok_or(error::common::NOT_INTEGER)?;
            set(call, |debug| debug.drop_packets = Some(kind).filter(|kind| *kind != -1))
        },
    ),
    sub(
        "close-cluster-link-on-packet-drop",
        "<0|1>",
        "Close the link on which a packet was dropped.",
        (3, 3),
        false,
        |call| {
            let on = is_on(call);
            set(call, |debug| debug.close_link_on_drop = on)
        },
    ),
    sub("disable-cluster-reconnection", "<0|1>", "Disable reconnection of cluster bus links.", (3, 3), false, |call| {
        let on = is_on(call);
        set(call, |debug| debug.no_reconnect = on)
    }),
    sub("disable-cluster-random-ping", "<0|1>", "Do not ping nodes at random.", (3, 3), false, |call| {
        let on = is_on(call);
        set(call, |debug| debug.no_random_ping = on)
    }),
    sub(
        "cluster-failover-delay",
        "<milliseconds>",
        "Set the delay before an election; -1 for the default.",
        (3, 3),
        false,
        |call| {
            let delay = number::parse_i64(call.args.at(2)).ok_or(error::common::NOT_INTEGER)?;
            set(call, |debug| debug.failover_delay_ms = u32::try_from(delay).ok())
        },
    ),
    sub(
        "slotmigration",
        "<PREVENT-PAUSE|PREVENT-FAILOVER> <0|1>",
        "Stop atomic slot migrations before the source pauses, or before the target takes the slots.",
        (4, 4),
        false,
        |call| {
            let on = number::parse_i64(call.args.at(3)).is_some_and(|n| n != 0);
            match &*call.args.at(2).to_ascii_lowercase() {
                b"prevent-pause" => set(call, |debug| debug.prevent_slot_pause = on),
                b"prevent-failover" => set(call, |debug| debug.prevent_slot_failover = on),
                _ => Err(error::common::subcommand_syntax(b"DEBUG", call.args.at(1))),
            }
        },
    ),
];

fn is_on(call: &Call<'_, '_>) -> bool {
    number::parse_i64(call.args.at(2)).is_some_and(|n| n != 0)
}

fn set(call: &mut Call<'_, '_>, f: impl FnOnce(&mut ::cluster::Debug)) -> Done {
    if let Some(node) = &call.executor.server.cluster {
        node.with(|machine: &mut Cluster, _| f(machine.debug_mut()));
    }
    call.client.out.ok();
    Ok(())
}

fn clusterlink(call: &mut Call<'_, '_>) -> Done {
    if !call.args.at(2).eq_ignore_ascii_case(b"kill") {
        return Err(error::common::subcommand_syntax(b"DEBUG", call.args.at(1)));
    }
    let node = call.executor.server.cluster.as_ref().ok_or(error::cluster::DEBUG_ONLY_CLUSTER)?;
    let direction = match call.args.at(3).to_ascii_lowercase().as_slice() {
        b"to" => Direction::To,
        b"from" => Direction::From,
        b"all" => Direction::All,
        _ => return Err(error::cluster::unknown_direction(call.args.at(3))),
    };
    let name = call.args.at(4);
    node.with(|machine, out| machine.kill_links(node.now(), direction, name, out))?;
    node::cluster_actions::carry_out(call.executor);
    call.client.out.ok();
    Ok(())
}
