//! What a tool needs to call a server: made from its flags.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;

use crate::choice::{Wishes, choose};
use crate::identity::{self, Place};
use crate::server::calling_config;
use crate::session::Session;
use crate::trust::{Authorities, ServerCheck, is_of_system};
use crate::{Credentials, Error};

/// The flags of the tools.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// `--sni`
    pub name: Option<String>,
    /// `--cacert`
    pub ca_file: Option<PathBuf>,
    /// `--cacertdir`
    pub ca_folder: Option<PathBuf>,
    /// `--insecure`: whatever certificate the server shows is good.
    pub believes_all: bool,
    /// For a link between servers, which checks no name even with the system's CAs.
    pub is_link: bool,
    /// `--cert`
    pub cert_file: Option<PathBuf>,
    /// `--key`
    pub key_file: Option<PathBuf>,
    /// `--tls-ciphers`
    pub ciphers: Option<String>,
    /// `--tls-ciphersuites`
    pub ciphersuites: Option<String>,
}

/// How servers are called. Two are equal when they come from the same flags at the same time.
#[derive(Clone, Debug)]
pub struct Caller {
    config: Arc<ClientConfig>,
    name: Option<ServerName<'static>>,
    checks_name: bool,
}

impl PartialEq for Caller {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.config, &other.config) && self.name == other.name
    }
}

impl Eq for Caller {}

impl Caller {
    /// Reads what the flags name. The complaint is a line for people.
    pub fn new(flags: &Flags) -> Result<Self, String> {
        let wishes =
            Wishes { protocols: None, ciphers: flags.ciphers.as_deref(), ciphersuites: flags.ciphersuites.as_deref() };
        let choice = choose(&wishes).map_err(|text| text.replace("tls-cipher", "--tls-cipher"))?;
        if flags.cert_file.is_some() != flags.key_file.is_some() {
            return Err("--cert and --key belong together: one of them is missing".to_owned());
        }
        let authorities = match (&flags.ca_file, &flags.ca_folder) {
            _ if flags.believes_all => None,
            (None, None) => Some(Authorities::of_system()?),
            (file, folder) => Some(Authorities::read(file.as_deref(), folder.as_deref())?),
        };
        // With `--insecure` the CA file still completes our own chain.
        let unverified =
            flags.believes_all.then(|| Authorities::read(flags.ca_file.as_deref(), flags.ca_folder.as_deref()));
        let unverified = unverified.and_then(Result::ok);
        let own = match (&flags.cert_file, &flags.key_file) {
            (Some(certificate), Some(key)) => Some(identity::read(
                Place { certificate, key, phrase: None },
                authorities.as_ref().or(unverified.as_ref()),
            )?),
            _ => None,
        };
        let name =
            flags.name.clone().map(ServerName::try_from).transpose().map_err(|_| "--sni is no name of a host")?;
        let given = Vec::from_iter(flags.ca_file.iter().chain(&flags.ca_folder));
        let is_public = given.is_empty() || given.iter().any(|path| is_of_system(path));
        let checks_name = is_public && !flags.believes_all && !flags.is_link;
        let check = ServerCheck { authorities: authorities.map(Arc::new), checks_name };
        Ok(Caller { config: calling_config(&choice, own, check)?, name, checks_name })
    }

    /// The same, with `host` as the server name (SNI) if it is a DNS name.
    pub fn for_host(&self, host: &str) -> Caller {
        Caller { name: ServerName::try_from(host.to_owned()).ok(), ..self.clone() }
    }

    /// A tool's session with `host`, which is the name to check unless `--sni` gives another.
    pub fn session_with(&self, host: &str) -> Result<Session, Error> {
        if self.checks_name && self.name.is_none() { self.for_host(host).session() } else { self.session() }
    }

    /// A session with a server that is called now. If a name must be checked and there is none, its handshake fails.
    pub fn session(&self) -> Result<Session, Error> {
        Session::client(self.config.clone(), self.name.clone())
    }
}

impl From<&Credentials> for Caller {
    fn from(credentials: &Credentials) -> Self {
        Caller { config: credentials.calls.clone(), name: None, checks_name: false }
    }
}
