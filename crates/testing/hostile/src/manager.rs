//! What the manager of clusters reads: `CLUSTER NODES` of nodes that may say anything, and plans that people have edited.

use cluster_admin::layout::Layout;
use cluster_admin::{Node, NodeId, Picture, Plan, Rebalance, Weights, check, fix, reshard};

/// Each line is what one node says of itself. The manager judges the picture and mends it; the first byte chooses who has keys.
pub fn cluster_nodes(bytes: &[u8]) {
    let Some((&choice, text)) = bytes.split_first() else { return };
    let text = String::from_utf8_lossy(text);
    let mut picture = Picture::new(text.lines().filter_map(Node::parse).take(8).collect());
    let told: Vec<(NodeId, Vec<Node>)> =
        picture.nodes.iter().map(|node| (node.id.clone(), picture.nodes.clone())).collect();
    let _ =
        (check::signature(picture.nodes.clone()), check::disconnected(&picture.nodes).count(), check::strangers(&told));
    for slot in check::open_slots(&picture).into_keys().take(4) {
        for (at, (id, _)) in told.iter().enumerate() {
            picture.set_keys(slot, id, u64::from(choice >> at & 1));
        }
        for repair in [fix::open_slot(&picture, slot), fix::several_owners(&picture, slot)] {
            repair.steps().for_each(|step| picture.apply(step));
        }
    }
    // These walk over all slots, and each that nobody has costs a repair: a thousand times as long as the rest.
    if choice == 0xff && picture.covered().len() > 16_300 {
        let _ = (fix::coverage(&picture), reshard(&picture.primaries().collect::<Vec<_>>(), 100));
        let _ = Rebalance::of(&picture, &Weights { named: Vec::new(), use_empty: true, threshold: 2.0 });
    }
}

/// A plan. What is accepted is written and read again as it was, and can be held against a cluster.
pub fn plan(bytes: &[u8]) {
    let Ok(plan) = Plan::parse(&String::from_utf8_lossy(bytes)) else { return };
    // A line may stand for thousands of steps, which are all alike.
    let plan = Plan { steps: plan.steps.into_iter().take(64).collect(), ..plan };
    assert_eq!(Plan::parse(&plan.to_string()).as_ref(), Ok(&plan));
    let mut picture = Picture::new(plan.nodes.iter().map(|(id, _)| Node::new(id.clone(), "h", 1)).collect());
    let _ = plan.remaining(&picture);
    plan.steps.iter().for_each(|step| picture.apply(step));
    let _ = plan.remaining(&picture);
}

/// A layout of `rubellite cluster`. What is accepted is written and read again as it was.
pub fn layout(bytes: &[u8]) {
    let Ok(mut layout) = Layout::parse(bytes) else { return };
    layout.lines.iter_mut().zip(1..).for_each(|(line, number)| line.number = number);
    assert_eq!(Layout::parse(layout.to_string().as_bytes()), Ok(layout));
}
