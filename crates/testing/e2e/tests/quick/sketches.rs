//! The console's views of the probabilistic types. `types.rs` has what all data types must pass.

use e2e::{Server, wait};

use crate::support::console::Console;

#[test]
fn the_console_shows_items_percentiles_or_parameters() {
    e2e::rubellite_only!("probabilistic types");
    let server = Server::start(&[]);
    let items = Vec::from_iter((1..=101).map(|n| format!("item{n} {n}"))).join(" ");
    let fill = format!("TOPK.INCRBY a {items}");
    for line in ["TOPK.RESERVE a 200 5000 5 0.9", &fill, "TDIGEST.CREATE b", "TDIGEST.ADD b 1 2 3", "BF.ADD c x"] {
        assert!(!server.run(line).is_error(), "{line}");
    }
    let console = Console::start(&[&server.port().to_string()]);
    wait::until("the server on the page", || console.get("api/state").contains("\"state\":\"up\""));
    for (query, part) in [
        ("key=61", r#""rows":[[{"text":"item101""#),
        ("key=61", r#""after":"100""#),
        ("key=61&after=100", r#""rows":[[{"text":"item1""#),
        ("key=62", r#""count":3"#),
        ("key=62", r#"["median",{"text":"2""#),
        ("key=63", "Number of items inserted"),
    ] {
        let answer = console.get(&format!("api/key?{query}"));
        assert!(answer.contains(part), "{part}: {answer}");
    }
}
