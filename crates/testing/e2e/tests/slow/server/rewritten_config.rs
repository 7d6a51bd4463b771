//! Configuration files that Rubellite rewrites and a real Redis reads.

use e2e::{Program, Server};

#[test]
fn what_we_write_as_redis_server_redis_reads() {
    let redis = Program::redis();
    let text = "port PORT\nmasterauth old\nsave \"\"\nuser bob on nopass ~b:* (~c:* +get) +@read\n";
    let mut server = Server::configured(&Program::ours(), "both.conf", text);
    let mut client = server.connect();
    client.expect(
        "CONFIG SET masterauth \"it's\" masteruser me slowlog-max-len 7 client-output-buffer-limit \"slave 1 2 3\"",
        "OK",
    );
    client.expect("CONFIG REWRITE", "OK");
    server.kill();
    let text = std::fs::read_to_string(server.file("both.conf")).unwrap();
    let text = text.replace(&format!("port {}", server.port()), "port PORT");
    let theirs = Server::configured(&redis, "both.conf", &text);
    assert_eq!(theirs.run("CONFIG GET masterauth").to_string(), "1) \"masterauth\"\n2) \"it's\"", "{text}");
    assert!(theirs.run("ACL GETUSER bob").to_string().contains("~c:*"), "{text}");
}
