//! Certificates and keys as OpenSSL writes them: Valkey confirms the expected results, and our server and CLI give them, too.

#[path = "../../../../../server/tls/src/samples.rs"]
mod files;

use std::path::Path;

use e2e::{Output, Program, Server, ports};
use files::Sample;

use crate::support::tls::text;

struct TlsServer {
    program: Program,
    server: Server,
    port: String,
}

impl TlsServer {
    fn start(program: Program) -> TlsServer {
        let port = ports::claim().to_string();
        let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(text);
        let files = ["--tls-cert-file", &certificate, "--tls-key-file", &key, "--tls-ca-cert-file", &authority];
        let more = ["--tls-port", &port, "--tls-key-file-pass", files::PHRASE];
        TlsServer { server: Server::start_program(&program, &[&files[..], &more].concat()), program, port }
    }

    /// The reply to `CONFIG SET`.
    fn configure(&self, certificate: &str, key: &str, ca_file: &str, more: &str) -> String {
        let files = format!("tls-cert-file '{certificate}' tls-key-file '{key}' tls-ca-cert-file '{ca_file}'");
        self.server.run(&format!("CONFIG SET {files} {more}")).to_string()
    }

    fn answers(&self, cli: &Program, flags: &[&str]) -> bool {
        let mut command = cli.cli();
        command.args(["--tls", "-p", &self.port]).args(flags).arg("PING");
        Output::of(command).stdout == "PONG\n"
    }
}

fn path(path: &Path) -> &str {
    path.to_str().expect("a temporary path is text")
}

/// Whether this program should accept the sample.
fn expected(sample: &Sample, side: &str, verifier: &Program) -> bool {
    (sample.get(side) == Some("accepted")) != (sample.get("openssl").is_some() && !verifier.is_rubellite())
}

#[test]
fn handshakes_end_as_they_do_with_valkey() {
    let directory = tempfile::tempdir().unwrap();
    let (valkey, ours) = (TlsServer::start(Program::valkey()), TlsServer::start(Program::ours()));
    let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(text);
    let mut wrong = Vec::new();
    for sample in files::unpack(directory.path()).iter().filter(|sample| sample.get("load").is_none()) {
        let (identity, ca_file) = (path(&sample.identity), path(&sample.ca_file));
        for (server, cli) in [(&valkey, &valkey.program), (&ours, &valkey.program), (&valkey, &ours.program)] {
            for version in ["TLSv1.2", "TLSv1.3"] {
                let mut note = |side: &str, verifier: &Program, is_accepted: bool| {
                    if is_accepted != expected(sample, side, verifier) {
                        let (name, server, cli) = (&sample.name, server.program.name, cli.name);
                        wrong.push(format!("{name} as {side}, {version}, {server} with {cli}'s CLI: {is_accepted}"));
                    }
                };
                let auth = |clients: &str| format!("tls-protocols {version} tls-auth-clients {clients}");
                // OpenSSL refuses a weak certificate already when it loads it.
                let is_loaded = server.configure(identity, identity, &authority, &auth("no")) == "OK";
                note("server", cli, is_loaded && server.answers(cli, &["--cacert", ca_file]));
                // A CLI has no flag for a pass phrase.
                if !sample.name.starts_with("key-") {
                    assert_eq!(server.configure(&certificate, &key, ca_file, &auth("yes")), "OK", "{}", sample.name);
                    let flags = ["--cacert", &authority, "--cert", identity, "--key", identity];
                    note("client", &server.program, server.answers(cli, &flags));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn unusable_files_are_refused_with_their_name_and_the_reason() {
    let directory = tempfile::tempdir().unwrap();
    let (valkey, ours) = (TlsServer::start(Program::valkey()), TlsServer::start(Program::ours()));
    for sample in files::unpack(directory.path()) {
        let Some(reason) = sample.get("load") else { continue };
        let (name, identity, ca_file) = (&sample.name, path(&sample.identity), path(&sample.ca_file));
        let reply = valkey.configure(identity, identity, ca_file, "");
        assert_eq!(reply == "OK", sample.get("openssl").is_some(), "{name}: {reply}");
        let reply = ours.configure(identity, identity, ca_file, "");
        assert!(reply.contains(name) && reply.contains(reason), "{reply}");

        let mut server = Server::prepare(&Program::ours(), &["--tls-port", &ports::claim().to_string()]);
        server.add_arguments(&["--tls-cert-file", identity, "--tls-key-file", identity]);
        server.add_arguments(&["--tls-ca-cert-file", ca_file, "--tls-key-file-pass", files::PHRASE]);
        server.spawn();
        assert!(!server.wait_for_end().success());
        let log = server.log();
        assert!(log.contains(name) && log.contains(reason) && !log.contains("tls-session-cache-size"), "{log}");
    }
    let [certificate, key, authority] = ["client.crt", "client.key", "authority.crt"].map(text);
    assert!(ours.answers(&valkey.program, &["--cacert", &authority, "--cert", &certificate, "--key", &key]));
}
