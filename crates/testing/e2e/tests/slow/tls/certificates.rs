//! What `rubellite certificates` makes, in the eyes of OpenSSL, Python and Node.

use std::path::Path;
use std::process::Command;

use e2e::{Output, Program, Server, ports, require};

const PYTHON: &str = "
import socket, ssl, sys
context = ssl.create_default_context(cafile='tls/ca.crt')
context.verify_flags |= ssl.VERIFY_X509_STRICT
context.load_cert_chain('tls/db2/node.crt', 'tls/db2/node.key')
line = context.wrap_socket(socket.create_connection(('127.0.0.1', sys.argv[1])), server_hostname=sys.argv[2])
line.sendall(b'PING\\r\\n')
print(line.recv(100).decode())
";

const NODE: &str = "
const read = (file) => require('fs').readFileSync(`tls/${file}`);
const [port, servername] = process.argv.slice(1);
const options = { host: '127.0.0.1', port, servername, ca: read('ca.crt') };
const line = require('tls').connect({ ...options, cert: read('db2/node.crt'), key: read('db2/node.key') });
line.write('PING\\r\\n');
line.once('data', (reply) => { console.log(`${reply}`); line.destroy(); });
";

fn run(directory: &Path, mut command: Command, words: &str) -> Output {
    command.current_dir(directory).args(words.split(' '));
    Output::of(command)
}

/// Adds `db2` later, so the server's certificate is a reissued one.
fn check(directory: &Path) {
    for words in ["certificates tls db1 --name shop.example.com", "certificates tls db2"] {
        run(directory, Program::ours().by_own_name(), words).success();
    }
    for purpose in ["sslserver", "sslclient"] {
        let words = format!("verify -x509_strict -auth_level 2 -purpose {purpose} -CAfile tls/ca.crt tls/db1/node.crt");
        run(directory, require::tool("openssl"), &words).success();
    }
    let (port, files) = (ports::claim(), directory.join("tls/db1").display().to_string());
    let flags = format!(
        "--tls-port {port} --tls-ca-cert-file {files}/ca.crt --tls-cert-file {files}/node.crt \
         --tls-key-file {files}/node.key"
    );
    let _server = Server::start(&flags.split(' ').collect::<Vec<_>>());
    for (program, flag, script) in [(require::python(), "-c", PYTHON), ("node", "-e", NODE)] {
        let ping = |name: &str| {
            let mut command = Command::new(program);
            command.args([flag, script]);
            run(directory, command, &format!("{port} {name}"))
        };
        for name in ["db1", "db2", "shop.example.com"] {
            assert_eq!(ping(name).success().trim(), "+PONG", "{program} as {name}");
        }
        assert!(ping("db3").stderr.contains("Hostname"), "{program}");
    }
}

#[test]
fn strict_clients_accept_the_certificates() {
    check(tempfile::tempdir().unwrap().path());
}

#[test]
fn a_ca_from_openssl_signs_them_too() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("tls")).unwrap();
    let words = "req -x509 -newkey rsa:2048 -noenc -keyout tls/ca.key -out tls/ca.crt \
                 -subj /C=DE/O=Shop/CN=CA/emailAddress=ca@example.com -addext keyUsage=critical,keyCertSign";
    run(directory.path(), require::tool("openssl"), words).success();
    check(directory.path());
}
