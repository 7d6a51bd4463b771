//! The load generator against real Redis and Valkey servers.

use e2e::{Output, Program, Server};

#[test]
fn it_measures_real_peers_too() {
    for peer in Program::peers() {
        let server = Server::start_program(&peer, &["--requirepass", "secret"]);
        let mut command = Program::ours().tool("benchmark");
        let uri = format!("redis://default:secret@127.0.0.1:{}/2", server.port());
        command.args([
            "-u",
            &uri,
            "-n",
            "200",
            "-P",
            "4",
            "--csv",
            "-3",
            "--enable-tracking",
            "-t",
            "ping,set,get,lpush,lrange_100,mset,zadd,spop",
        ]);
        let output = Output::of(command);
        assert!(
            output.status.success() && output.stderr.lines().all(|line| line.contains("debug build")),
            "{}: {output:?}",
            peer.name
        );
        assert_eq!(output.stdout.lines().count(), 11, "{}", output.stdout);
    }
}
