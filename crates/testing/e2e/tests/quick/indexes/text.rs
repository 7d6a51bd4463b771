//! Highlights, phonetic fields and Chinese in a running server and in a cluster.

use e2e::{Reply, Server};

use super::cluster::pair;
use super::{field, ok, start};

const CREATE: &str = "FT.CREATE i LANGUAGE_FIELD lang SCHEMA name TEXT PHONETIC dm:en note TEXT n NUMERIC";
const QUERY: &str =
    "FT.SEARCH i 'steven 咖啡' SORTBY n LIMIT 1 2 RETURN 4 name note AS short HIGHLIGHT SUMMARIZE FIELDS 1 note LEN 2";

fn fill(server: &Server) {
    ok(server, CREATE);
    for n in 0..4 {
        assert_eq!(
            server.run(&format!("HSET {n} n {n} lang chinese name 'Stephen {n}' note 老师喜欢咖啡")).integer(),
            4
        );
    }
}

#[track_caller]
fn assert_highlighted(reply: &Reply) {
    assert_eq!(reply.items()[0].integer(), 4, "{reply}");
    for n in [1, 2] {
        let value = |name| field(&reply.items()[2 * n], name).unwrap().text();
        assert_eq!(value("name"), format!("<b>Stephen</b> {n}"));
        assert_eq!(value("short"), "喜欢<b>咖啡</b>... ");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn in_a_transaction_and_after_a_restart() {
    let Some(mut server) = start(&[]) else { return };
    fill(&server);
    let mut client = server.connect();
    ["MULTI", "HSET 1 name 'Stephen 1' note 我们喜欢咖啡", QUERY].iter().for_each(|line| drop(client.run(line)));
    assert_highlighted(&client.run("EXEC").items()[1]);
    ok(&server, "SAVE");
    server.kill_and_restart();
    assert_highlighted(&server.run(QUERY));
    server.run("HSET x lang japanese note 音楽が好き");
    assert_eq!(field(&server.run("FT.INFO i"), "hash_indexing_failures").unwrap().integer(), 1);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn on_each_node_of_a_cluster_and_through_the_proxy() {
    let Some([one, other, proxy]) = pair(&[]) else { return };
    super::cluster::move_slots(&one, &other, "1 8000");
    fill(&proxy);
    [&one, &other, &proxy].iter().for_each(|server| assert_highlighted(&server.run(QUERY)));
}
