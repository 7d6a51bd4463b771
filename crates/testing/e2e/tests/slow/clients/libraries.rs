//! Client libraries that real programs use.

use std::process::Command;

use e2e::{Output, Server, ioredis, python};

use crate::support::tls;

fn redis_py_is_content_with(url: &str) {
    let python = python();
    let mut command = Command::new(python);
    command.args([concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slow/clients/redis_py.py"), url]);
    let output = Output::of(command);
    assert!(output.status.success(), "{}{}", output.stdout, output.stderr);
    assert!(output.stdout.contains("is content"), "{}", output.stdout);
}

#[test]
fn redis_py_works_all_day() {
    let server = Server::start(&[]);
    redis_py_is_content_with(&format!("redis://127.0.0.1:{}", server.port()));
}

#[test]
fn redis_py_works_all_day_over_mutual_tls() {
    let (_server, port) = tls::server(&[]);
    let [authority, certificate, key] = tls::client_files();
    redis_py_is_content_with(&format!(
        "rediss://127.0.0.1:{port}?ssl_ca_certs={authority}&ssl_certfile={certificate}&ssl_keyfile={key}"
    ));
}

#[test]
fn ioredis_is_the_user_whom_its_certificate_names() {
    const PROGRAM: &str = "
        const [port, ...files] = process.argv.slice(1);
        const [ca, cert, key] = files.map((file) => require('fs').readFileSync(file));
        const client = new (require('ioredis'))({ host: '127.0.0.1', port, tls: { ca, cert, key }, retryStrategy: null });
        client.pipeline().set('k', 'x'.repeat(1e6)).get('k').acl('WHOAMI').exec().then((replies) => {
            console.log(replies[1][1].length, replies[2][1]);
            client.quit();
        });";
    let mut node = ioredis();
    let (server, port) = tls::server(&["--tls-auth-clients-user", "CN"]);
    server.run("ACL SETUSER Client-only on allcommands allkeys");
    node.args(["-e", PROGRAM, &port.to_string()]).args(tls::client_files());
    let output = Output::of(node);
    assert_eq!(output.stdout, "1000000 Client-only\n", "{}", output.stderr);
}
