//! Where the server is, and who asks: the flags that all tools share.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;

use challenge::Context;
use client::{Address, Caller, Client, Error, Security};
use resp::error::acl::LACKS_CHALLENGE;
use resp::error::common::is_unknown_command;
use tls::Flags;

use crate::flag::{Action, Flag, path};
use crate::number::leading_int;
use crate::uri;
use Action::{Switch, Value};

const INVALID_PORT: &str = "Invalid server port.";

/// A server, and as whom to speak to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    pub host: String,
    pub port: u16,
    /// Instead of host and port.
    pub socket: Option<PathBuf>,
    /// Whether the command line has given an address, even if that is the default.
    pub is_named: bool,
    /// Connect with Multipath TCP, where the system has it.
    pub multipath: bool,
    pub user: Option<Vec<u8>>,
    pub password: Option<Vec<u8>>,
    pub fallback: Fallback,
    pub db: i64,
    /// After `--tls`, no connection can be made until [`Server::prepare`] has succeeded.
    pub security: Security,
    /// The other flags of TLS.
    pub tls: Flags,
}

/// Where a server of 0.9.0, which lacks the challenge, gets the password of `_member` itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fallback {
    At(Vec<Address>),
    /// In the whole deployment that the user has named.
    Anywhere,
}

impl Fallback {
    fn covers(&self, peer: Option<SocketAddr>) -> bool {
        let leads_to = |address: &Address, peer: SocketAddr| match address {
            Address::Tcp { host, port } if *port == peer.port() => {
                (host.as_str(), *port).to_socket_addrs().is_ok_and(|mut all| all.any(|it| it.ip() == peer.ip()))
            }
            _ => false,
        };
        match self {
            Fallback::At(addresses) => peer.is_some_and(|peer| addresses.iter().any(|it| leads_to(it, peer))),
            Fallback::Anywhere => true,
        }
    }
}

/// Whether a server may be Rubellite. Redis lacks this subcommand, and so does Valkey, which says so only if it needs no login.
fn may_be_rubellite(client: &mut Client) -> Result<bool, Error> {
    let reply = client.call(&["ACL", "LOGINS", "probe"])?;
    Ok(reply.as_error().is_some_and(|text| !is_unknown_command(text)))
}

/// What a server answers to who says who he is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Login {
    Done,
    /// The server knows no passwords, so it lets in who has one, too; Sentinels rarely know any. Its own words.
    Needless(String),
    /// Its own words.
    Refused(String),
}

impl Login {
    fn of(reply: &client::Value) -> Login {
        match reply.as_error().map(|text| String::from_utf8_lossy(text).into_owned()) {
            None => Login::Done,
            Some(text) if text.contains("without any password configured for the default user") => {
                Login::Needless(text)
            }
            Some(text) => Login::Refused(text),
        }
    }
}

impl Default for Server {
    fn default() -> Self {
        Server {
            host: "127.0.0.1".to_owned(),
            port: 6379,
            socket: None,
            is_named: false,
            multipath: false,
            user: None,
            password: None,
            fallback: Fallback::At(Vec::new()),
            db: 0,
            security: Security::Plain,
            tls: Flags::default(),
        }
    }
}

impl Server {
    pub fn address(&self) -> Address {
        match &self.socket {
            Some(path) => Address::unix(path),
            None => Address::tcp(&self.host, self.port),
        }
    }

    fn named(&mut self) -> &mut Server {
        self.is_named = true;
        self
    }

    /// Whether TLS was asked for.
    pub fn is_secure(&self) -> bool {
        self.security != Security::Plain
    }

    /// What `--tls` does.
    pub fn require_tls(&mut self) {
        self.security = Security::Unavailable("its files have not been read".to_owned());
    }

    /// When all flags are known: reads the files that they name for TLS.
    pub fn prepare(&mut self) -> Result<(), String> {
        if self.is_secure() {
            if self.socket.is_some() {
                return Err("Options --tls and -s are mutually exclusive.".to_owned());
            }
            self.security = Security::Tls(Caller::new(&self.tls)?);
        }
        Ok(())
    }

    /// The words of AUTH, if there is a password.
    pub fn authentication(&self) -> Option<Vec<Vec<u8>>> {
        let password = self.password.clone()?;
        Some([b"AUTH".to_vec()].into_iter().chain(self.user.clone()).chain([password]).collect())
    }

    /// The flags with which another tool comes in as well; where the server is, and the password, are left out.
    pub fn flags_again(&self) -> Vec<String> {
        let mut words = Vec::new();
        let mut add = |flag: &str, value: Option<String>| {
            if let Some(value) = value {
                words.extend([flag.to_owned(), value]);
            }
        };
        add("--user", self.user.as_ref().map(|user| String::from_utf8_lossy(user).into_owned()));
        if !self.is_secure() {
            return words;
        }
        let file = |path: &Option<PathBuf>| path.as_ref().map(|path| path.to_string_lossy().into_owned());
        add("--cacert", file(&self.tls.ca_file));
        add("--cacertdir", file(&self.tls.ca_folder));
        add("--cert", file(&self.tls.cert_file));
        add("--key", file(&self.tls.key_file));
        add("--sni", self.tls.name.clone());
        add("--tls-ciphers", self.tls.ciphers.clone());
        add("--tls-ciphersuites", self.tls.ciphersuites.clone());
        words.push("--tls".to_owned());
        if self.tls.believes_all {
            words.push("--insecure".to_owned());
        }
        words
    }

    /// Says who we are, where there is a password.
    pub fn log_in(&self, client: &mut Client) -> Result<Login, Error> {
        let Some(words) = self.authentication() else { return Ok(Login::Done) };
        let mut reply = client.log_in(&Context::new(runtime::entropy::key()), &words[1..])?;
        if reply.as_error() == Some(LACKS_CHALLENGE.text())
            && self.fallback.covers(client.stream().peer_addr().ok().flatten())
            && may_be_rubellite(client)?
        {
            reply = client.call(&words)?;
        }
        Ok(Login::of(&reply))
    }

    /// The flags. `{scheme}` in their help stands for the scheme of connection strings.
    pub const fn flags<D: AsMut<Server>>() -> [Flag<D>; 7] {
        [
            Flag::new(
                &["-h"],
                Some("<host>"),
                "Server hostname or address (default 127.0.0.1).",
                Value(|draft, value| {
                    draft.as_mut().named().host = String::from_utf8_lossy(value).into_owned();
                    Ok(())
                }),
            ),
            Flag::new(
                &["-p"],
                Some("<port>"),
                "Server port (default 6379).",
                Value(|draft, value| {
                    let number = leading_int(value);
                    let is_number = number != 0 || value == b"0";
                    draft.as_mut().named().port = port(number).filter(|_| is_number).ok_or(INVALID_PORT)?;
                    Ok(())
                }),
            ),
            Flag::new(
                &["-s"],
                Some("<path>"),
                "Connect to a Unix socket instead.",
                Value(|draft, value| {
                    draft.as_mut().named().socket = Some(path(value));
                    Ok(())
                }),
            ),
            Flag::new(
                &["-a", "--pass"],
                Some("<password>"),
                "Password for the default user, or for the one given with --user.",
                Value(|draft, value| {
                    draft.as_mut().password = Some(value.to_vec());
                    Ok(())
                }),
            ),
            Flag::new(
                &["--user"],
                Some("<name>"),
                "Authenticate as this ACL user; needs a password.",
                Value(|draft, value| {
                    draft.as_mut().user = Some(value.to_vec());
                    Ok(())
                }),
            ),
            Flag::new(
                &["-u"],
                Some("<uri>"),
                "Server URI: {scheme}://user:password@host:port/db. Only the scheme is required.",
                Value(|draft, value| draft.as_mut().take_uri(value)),
            ),
            Flag::new(
                &["--mptcp"],
                None,
                "Connect with Multipath TCP (Linux).",
                Switch(|draft| draft.as_mut().multipath = true),
            ),
        ]
    }

    /// A server as one word: `host`, `host:port`, a port alone, the path of a Unix socket, or a connection string.
    pub fn take_place(&mut self, word: &[u8]) -> Result<(), String> {
        self.named();
        if word.windows(3).any(|part| part == b"://") {
            return self.take_uri(word);
        }
        if word.first() == Some(&b'/') {
            self.socket = Some(path(word));
            return Ok(());
        }
        if !word.is_empty() && word.iter().all(u8::is_ascii_digit) {
            self.port = port(leading_int(word)).ok_or(INVALID_PORT)?;
            return Ok(());
        }
        let is_bare_v6 = word.first() != Some(&b'[') && word.iter().filter(|byte| **byte == b':').count() > 1;
        let (host, number) = if is_bare_v6 { (word, None) } else { uri::split_host(word) };
        if let Some(number) = number {
            let is_number = !number.is_empty() && number.iter().all(u8::is_ascii_digit);
            self.port = port(leading_int(number)).filter(|_| is_number).ok_or(INVALID_PORT)?;
        }
        if !host.is_empty() {
            self.host = String::from_utf8_lossy(host).into_owned();
        }
        Ok(())
    }

    /// What a connection string says takes the place of what was said before it.
    fn take_uri(&mut self, value: &[u8]) -> Result<(), String> {
        let uri = uri::parse(value)?;
        self.named();
        if uri.tls {
            self.require_tls();
        }
        if let Some(number) = uri.port {
            self.port = port(number).ok_or(INVALID_PORT)?;
        }
        self.host = uri.host.unwrap_or_else(|| std::mem::take(&mut self.host));
        self.user = uri.user.or(self.user.take());
        self.password = uri.password.or(self.password.take());
        self.db = uri.db.unwrap_or(self.db);
        Ok(())
    }
}

fn port(number: i64) -> Option<u16> {
    u16::try_from(number).ok()
}

fn text(value: &[u8]) -> Option<String> {
    Some(String::from_utf8_lossy(value).into_owned())
}

/// The flags of TLS.
pub const fn tls<D: AsMut<Server>>() -> [Flag<D>; 9] {
    macro_rules! value {
        ($name:literal, $argument:literal, $help:literal, $field:ident, $read:expr) => {
            Flag::new(
                &[$name],
                Some($argument),
                $help,
                Value(|draft, value| {
                    draft.as_mut().tls.$field = $read(value);
                    Ok(())
                }),
            )
        };
    }
    [
        Flag::new(
            &["--tls"],
            None,
            "Connect with TLS, as a {scheme}s:// URI does.",
            Switch(|draft| draft.as_mut().require_tls()),
        ),
        value!(
            "--cacert",
            "<file>",
            "CA certificates to trust (PEM). The default is the system trust store.",
            ca_file,
            |v| { Some(path(v)) }
        ),
        value!("--cacertdir", "<dir>", "Directory of CA certificates to trust.", ca_folder, |v| Some(path(v))),
        value!("--cert", "<file>", "Client certificate (PEM).", cert_file, |v| Some(path(v))),
        value!("--key", "<file>", "Private key of the client certificate (PEM).", key_file, |v| Some(path(v))),
        value!(
            "--sni",
            "<host>",
            "Server name for TLS (SNI). With the system's CAs, the certificate must have it.",
            name,
            text
        ),
        Flag::new(
            &["--insecure"],
            None,
            "Skip certificate verification. This allows man-in-the-middle attacks.",
            Switch(|draft| draft.as_mut().tls.believes_all = true),
        ),
        value!("--tls-ciphers", "<list>", "Ciphers for TLS 1.2, in OpenSSL format.", ciphers, text),
        value!("--tls-ciphersuites", "<list>", "Cipher suites for TLS 1.3.", ciphersuites, text),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Ended, Table};
    use std::assert_matches;
    use std::ffi::OsString;

    #[derive(Default)]
    struct Draft(Server);

    impl AsMut<Server> for Draft {
        fn as_mut(&mut self) -> &mut Server {
            &mut self.0
        }
    }

    const SERVER: &[Flag<Draft>] = &Server::flags();
    const TLS: &[Flag<Draft>] = &tls();
    const TABLE: Table<Draft> = Table {
        parts: &[SERVER, TLS],
        unknown: |word| format!("what is {}", word.escape_ascii()),
        ends_with_dashes: false,
        claim: |_, _| 0,
    };

    fn read(line: &str) -> Result<Server, String> {
        let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        let mut draft = Draft::default();
        let ended = TABLE.read(&mut draft, &words)?;
        assert_eq!(ended, Ended::Command(words.len()));
        Ok(draft.0)
    }

    #[test]
    fn a_server_is_named_in_parts_or_by_a_string() {
        let expect = Server {
            host: "there".to_owned(),
            port: 7000,
            user: Some(b"me".to_vec()),
            password: Some(b"s t".to_vec()),
            db: 5,
            is_named: true,
            ..Server::default()
        };
        assert_eq!(read("-u valkey://me:s%20t@there:7000/5"), Ok(expect.clone()));
        assert_eq!(read("-h there -p 7000 --user me -u redis://:s%20t@/5"), Ok(expect.clone()));
        assert_eq!(read("-u redis://me:x@/5 -a y -h there -p 7000 -u redis://s%20t@"), Ok(expect.clone()));
        assert_eq!(expect.address(), Address::tcp("there", 7000));
        assert_eq!(expect.authentication(), Some(vec![b"AUTH".to_vec(), b"me".to_vec(), b"s t".to_vec()]));
        assert_eq!(["-p 6379", "-h 127.0.0.1", "--user me"].map(|it| read(it).unwrap().is_named), [true, true, false]);
        let local = read("-s /run/sock --mptcp").unwrap();
        assert_eq!((local.address(), local.authentication()), (Address::unix("/run/sock"), None));
    }

    #[test]
    fn who_has_a_password_too_many_is_let_in() {
        let said = |text: &str| Login::of(&client::Value::Error(text.as_bytes().to_vec()));
        let needless = "ERR AUTH <password> called without any password configured for the default user. Are you sure?";
        assert_eq!(said(needless), Login::Needless(needless.to_owned()));
        assert_matches!(said("WRONGPASS invalid username-password pair"), Login::Refused(_));
        assert_eq!(Login::of(&client::Value::Simple(b"OK".to_vec())), Login::Done);
    }

    #[test]
    fn a_server_is_one_word() {
        let place = |word: &str| {
            let mut server = Server::default();
            server.take_place(word.as_bytes()).map(|()| server.address().to_string())
        };
        for (word, address) in [
            ("db", "db:6379"),
            ("db:7000", "db:7000"),
            (":7000", "127.0.0.1:7000"),
            ("7000", "127.0.0.1:7000"),
            ("[::1]:7000", "[::1]:7000"),
            ("::1", "[::1]:6379"),
            ("/run/sock", "/run/sock"),
            ("redis://:x@db:7000", "db:7000"),
        ] {
            assert_eq!(place(word).as_deref(), Ok(address), "{word}");
        }
        for word in ["db:", "db:x", "db:70000", "99999"] {
            assert_eq!(place(word), Err(INVALID_PORT.to_owned()), "{word}");
        }
    }

    #[test]
    fn tls_is_asked_for_by_a_flag_or_by_the_scheme() {
        for line in ["--tls --cacert ca --sni name", "-u rediss://h --cacert ca --sni name"] {
            let server = read(line).unwrap();
            assert!(server.is_secure() && server.security.caller().is_err(), "it is not prepared");
            assert_eq!((server.tls.ca_file, server.tls.name.as_deref()), (Some(PathBuf::from("ca")), Some("name")));
        }
        let line = "--user me --cacert ca --sni name --tls --insecure";
        let server = read(line).unwrap();
        assert_eq!(
            (server.flags_again().join(" "), read(&server.flags_again().join(" "))),
            (line.to_owned(), Ok(server))
        );
        let refused = |line: &str| read(line).unwrap().prepare().unwrap_err();
        assert_eq!(refused("--tls --insecure --cert x"), "--cert and --key belong together: one of them is missing");
        assert!(refused("--tls --cacert /none").ends_with("/none: No such file or directory"));
        assert!(refused("--tls -s /x").contains("mutually exclusive"));
        assert_eq!(read("--cacert /none").unwrap().prepare(), Ok(()));
    }

    #[test]
    fn what_cannot_be_a_server_is_refused() {
        for (line, expect) in [
            ("-p x", "Invalid server port."),
            ("-p 70000", "Invalid server port."),
            ("-p -1", "Invalid server port."),
            ("-u redis://h:70000", "Invalid server port."),
            ("-u ftp://x", "Invalid URI scheme"),
            ("--sni", "what is --sni"),
        ] {
            assert_eq!(read(line), Err(expect.to_owned()), "{line}");
        }
    }
}
