//! Tests of `node::functions`.

use std::sync::Arc;

use crate::testing::Node;

#[test]
fn what_does_not_compile_is_carried_from_file_to_file() {
    let node = Node::start("");
    let functions = &node.server.functions;
    let code = b"#!js name=other\nregister()";
    assert!(functions.load(code, false, false).is_err(), "a client is told");
    functions.adopt(code, false).unwrap();
    assert_eq!(functions.codes(), [Arc::from(&code[..])]);
    assert!(functions.adopt(code, false).is_err());
    functions.adopt(code, true).unwrap();
    assert!(functions.adopt(b"nonsense", true).is_err());
    assert!(functions.delete(b"other") && functions.codes().is_empty());
}
