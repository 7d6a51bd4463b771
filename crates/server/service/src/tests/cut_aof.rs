//! What a durable server is ranked by after its AOF has lost writes that were synced.

use crate::testing::{Node, Peer};

const BASE: &str = "appendonlydir/appendonly.aof.1.base.aof";
const INCREMENT: &str = "appendonlydir/appendonly.aof.1.incr.aof";
const OTHER_FILES: [&str; 3] =
    ["appendonlydir/appendonly.aof.manifest", "appendonlydir/appendonly.aof.position", "durability-6379.state"];

fn start(files: &[(&str, Vec<u8>)]) -> (Node<'static>, Peer) {
    let mut node = Node::start("appendonly yes\naof-use-rdb-preamble no\ndurability replicated");
    files.iter().for_each(|(path, bytes)| node.disk.put(path, bytes));
    crate::drive::assemble::recover(node.server, 1).expect("the files can be loaded");
    let client = node.connect();
    (node, client)
}

fn rank((node, client): &mut (Node<'static>, Peer)) -> [String; 2] {
    let info = node.say(*client, "INFO durability");
    let field = |name| info.lines().find_map(|line| line.strip_prefix(name)).expect("it is reported").to_owned();
    ["durability_history:", "durability_data_offset:"].map(field)
}

#[test]
fn a_cut_aof_is_ranked_by_what_is_left_of_it() {
    let mut server = start(&[]);
    server.0.server.persistence.aof.record_position();
    assert_eq!(server.0.say(server.1, "DURABILITY FORCE\r\nCLIENT DURABILITY ASYNC"), "+OK\r\n+OK\r\n");
    let mut write = || {
        assert_eq!(server.0.say(server.1, "PUBLISH channel message\r\nSET key value"), ":0\r\n+OK\r\n");
        server.0.server.persistence.aof.sync().expect("the disk works");
        (server.0.disk.get(INCREMENT).expect("it exists").len(), rank(&mut server))
    };
    let writes = [(); 5].map(|()| write());
    let restart = |len: usize, base: &str| {
        let read = |path| server.0.disk.get(path).expect("it exists");
        let mut files = OTHER_FILES.map(|path| (path, read(path))).to_vec();
        files.extend([(BASE, base.into()), (INCREMENT, read(INCREMENT)[..len].to_vec())]);
        start(&files)
    };
    for (len, expected) in &writes[..2] {
        let mut cut = restart(*len, "");
        assert!(cut.0.notes.log.lock().iter().any(|line| line == log_text::aof::POSITION_UNUSABLE));
        assert_eq!(rank(&mut cut), *expected);
        // Its own reign counts from offset 0.
        cut.0.pass_idle(1);
        assert_eq!(cut.0.say(cut.1, "DURABILITY FORCE"), "+OK\r\n");
        let [history, offset] = rank(&mut cut);
        assert!(history != expected[0] && offset == cut.0.server.journal.end().0.to_string());
    }
    assert_eq!(rank(&mut restart(writes[1].0, "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n")), ["none", "0"], "other data");
}
