//! Tests of `node::expiry::ttl_sampling`.

use crate::testing::Node;

#[test]
fn an_average_is_known_soon_and_goes_with_its_keys() {
    let mut node = Node::start("");
    let a = node.connect();
    let told = |node: &mut Node, a| {
        let text = node.say(a, "INFO keyspace");
        let start = text.find("avg_ttl=").expect("it is told") + "avg_ttl=".len();
        text[start..].split(',').next().and_then(|n| n.parse::<i64>().ok()).expect("a number")
    };
    for n in 0..40 {
        node.say(a, &format!("SET k{n} v EX {}", 100 + n % 2 * 100));
    }
    node.say(a, "SET without v");
    assert_eq!(told(&mut node, a), 0);
    node.pass(100);
    let first = told(&mut node, a);
    assert!((100_000..=200_000).contains(&first), "{first}");
    for _ in 0..100 {
        node.pass(100);
    }
    let later = told(&mut node, a);
    assert!((130_000..=150_000).contains(&later), "{later}: half have 100 s, half 200, and 10 have passed");
    for n in 0..40 {
        node.say(a, &format!("DEL k{n}"));
    }
    node.pass(100);
    assert_eq!(told(&mut node, a), 0);
}
