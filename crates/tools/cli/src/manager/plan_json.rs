//! A plan as JSON, for `--dry-run --json`.

use cluster_admin::{Plan, Step};
use plaintext::json::printable;
use serde_json::{Map, Value, json};

/// `details` are further fields.
pub fn line(plan: &Plan, details: Map<String, Value>) -> String {
    let nodes =
        Value::from_iter(plan.nodes.iter().map(|(id, address)| json!({ "id": id.as_str(), "address": address })));
    let steps = Value::from_iter(plan.steps.iter().map(step));
    let mut object = json!({ "plan": plan.name, "nodes": nodes, "steps": steps });
    details.into_iter().for_each(|(name, value)| object[name] = value);
    printable(&object.to_string()) + "\n"
}

fn step(step: &Step) -> Value {
    let (verb, pairs) = step.words();
    let mut object = json!({ "step": verb });
    for (role, value) in pairs {
        let is_number = matches!(role, "slot" | "first" | "last" | "epoch");
        object[role] = if is_number { json!(value.parse::<u64>().ok()) } else { json!(value) };
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_their_order_and_control_characters_are_escaped() {
        let plan = Plan::parse("rubellite-plan 1 fix\u{9b}\nnode a h:1\nclose slot 3 at a").unwrap();
        let expect =
            r#"{"plan":"fix\u009b","nodes":[{"id":"a","address":"h:1"}],"steps":[{"step":"close","slot":3,"at":"a"}]}"#;
        assert_eq!(line(&plan, Map::new()), format!("{expect}\n"));
    }
}
