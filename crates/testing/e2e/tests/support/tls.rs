//! Test certificates, and servers and clients that use them.

use std::path::PathBuf;

use client::{Address, Caller, Client, Options, Security, Value};
use e2e::Server;
pub use e2e::tls::file as text;
use tls::Flags;

pub fn certificate(name: &str) -> PathBuf {
    text(name).into()
}

/// The authority, the certificate and the key of a client.
pub fn client_files() -> [String; 3] {
    ["authority.crt", "client.crt", "client.key"].map(text)
}

/// A server with a port for TLS beside the plain one, which it tells as the second value.
pub fn server(more: &[&str]) -> (Server, u16) {
    server_of(&e2e::Program::ours(), more)
}

pub fn server_of(program: &e2e::Program, more: &[&str]) -> (Server, u16) {
    let port = e2e::ports::claim();
    let number = port.to_string();
    let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(text);
    let mut words = vec!["--tls-port", &number, "--tls-cert-file", &certificate, "--tls-key-file", &key];
    words.extend(["--tls-ca-cert-file", &authority]);
    words.extend(more);
    (Server::start_program(program, &words), port)
}

pub fn options(name: Option<&str>) -> Options {
    let flags = Flags {
        ca_file: Some(certificate("authority.crt")),
        cert_file: name.map(|name| certificate(&format!("{name}.crt"))),
        key_file: name.map(|name| certificate(&format!("{name}.key"))),
        ..Flags::default()
    };
    Options::new(Security::Tls(Caller::new(&flags).unwrap()))
}

pub fn call(port: u16, name: Option<&str>, words: &[&str]) -> Result<Value, String> {
    let mut client = Client::connect(&Address::tcp("127.0.0.1", port), &options(name)).map_err(|e| e.to_string())?;
    client.call(words).map_err(|e| e.to_string())
}

pub fn simple(text: &str) -> Result<Value, String> {
    Ok(Value::Simple(text.as_bytes().to_vec()))
}
