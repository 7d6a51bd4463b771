//! The console in the browser that a server offers by itself (`console-port`). The crate `console` is the whole of it, and comes to the
//! server as any client does: as the user who has logged in, by way of its port.

use std::path::PathBuf;

use arguments::Server;
use client::Security;
use command::Lookup;
use config::directives::security::{DebugCommand, ProtectedAction};
use config::{Config, directives};
use console::RemoteRules;
use console::http::{Port, Response};
use resp::OwnedArgs;

use super::tls::keys;
use super::{listeners, page};

/// Serves the console, if a port is configured. The error is a line for the log.
pub fn begin(server: &'static node::server::Server, config: &Config) -> Result<Option<Port>, String> {
    let listeners = page::listeners(listeners::Port::Console, config)?;
    if listeners.is_empty() {
        return Ok(None);
    }
    console::attend(itself(config), Rules(server), listeners).map(Some).map_err(|why| format!("console-port: {why}"))
}

struct Rules(&'static node::server::Server);

impl RemoteRules for Rules {
    fn admits(&self, user: Option<&[u8]>, password: Option<&[u8]>) -> bool {
        let users = &self.0.control.load().users;
        password.map_or(users.open(), |it| users.authenticate(user.unwrap_or(acl::DEFAULT_USER), it).is_some())
    }

    fn refusal(&self) -> Option<Response> {
        page::protected_mode_refusal(self.0)
    }

    fn is_local_only(&self, command: &[Vec<u8>]) -> bool {
        let args = OwnedArgs::from_slices(command);
        // The server's own registry knows the names that `rename-command` has given.
        let Lookup::Found(id) = self.0.registry.lookup(&args.as_args()) else { return false };
        let control = self.0.control.load();
        let security = &control.config.security;
        match self.0.registry.row(id).fullname {
            "debug" => matches!(security.enable_debug_command, DebugCommand::Local | DebugCommand::Restricted),
            "config|set" => {
                let is_protected = |name: &Vec<u8>| directives::find(name).is_some_and(|found| found.flags.protected);
                security.enable_protected_configs == ProtectedAction::Local
                    && command.iter().skip(2).step_by(2).any(is_protected)
            }
            _ => false,
        }
    }
}

/// How this process reaches itself.
fn itself(config: &Config) -> Server {
    let network = &config.network;
    let socket = network.unixsocket.as_ref().filter(|_| config.main_port() == 0);
    let security = match network.port == 0 && socket.is_none() {
        true => Security::tls(keys().for_itself().map(|it| (*it).clone()).ok_or("this server has no certificate")),
        false => Security::Plain,
    };
    Server {
        host: host(&network.bind),
        port: config.main_port(),
        socket: socket.map(|path| PathBuf::from(String::from_utf8_lossy(path).into_owned())),
        security,
        ..Server::default()
    }
}

/// An address of this machine at which the server listens.
fn host(bind: &[Vec<u8>]) -> String {
    let names = || bind.iter().map(|name| name.trim_prefix(b"-"));
    let is_everywhere = |name: &[u8]| matches!(name, b"*" | b"0.0.0.0" | b"127.0.0.1" | b"localhost");
    if names().any(is_everywhere) {
        return "127.0.0.1".to_owned();
    }
    match names().next() {
        Some(b"::*" | b"::") => "::1".to_owned(),
        name => String::from_utf8_lossy(name.unwrap_or(b"127.0.0.1")).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_finds_itself() {
        for (bind, expect) in [
            (&["*", "-::*"][..], "127.0.0.1"),
            (&["10.0.0.1", "127.0.0.1"], "127.0.0.1"),
            (&["-10.0.0.1"], "10.0.0.1"),
            (&["::*"], "::1"),
            (&[], "127.0.0.1"),
        ] {
            let bind: Vec<Vec<u8>> = bind.iter().map(|name| name.as_bytes().to_vec()).collect();
            assert_eq!(host(&bind), expect);
        }
    }
}
