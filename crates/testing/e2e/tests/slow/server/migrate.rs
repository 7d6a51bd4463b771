//! MIGRATE to and from a real Valkey.

use e2e::dataset::digest;
use e2e::{Program, Server};

use crate::support::migrate::{fill, move_all};

#[test]
fn keys_move_to_a_real_valkey_and_back() {
    let valkey = Program::valkey();
    let ours = Server::start(&[]);
    let theirs = Server::start_program(&valkey, &[]);
    fill(&ours, "k", 200);
    let before = digest(&ours);
    move_all(&ours, &theirs, "k", 200);
    assert_eq!(digest(&theirs), before);
    move_all(&theirs, &ours, "k", 200);
    assert_eq!(digest(&ours), before);
}
