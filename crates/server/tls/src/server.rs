//! What a server needs for its connections, made from its directives.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::server::{NoServerSessionStorage, StoresServerSessions};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::accept::ServerConfig;
use crate::certificate::{self, Validity};
use crate::choice::{Choice, Wishes, choose};
use crate::identity::{self, Place};
use crate::reason::Error;
use crate::resumption::Sessions;
use crate::session::Session;
use crate::trust::{Authorities, Proof, ServerCheck, client_check};

/// The directives that are files and lists.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    pub cert_file: Option<PathBuf>,
    pub key_file: Option<PathBuf>,
    pub key_phrase: Option<Vec<u8>>,
    /// Shown where the server itself calls; without them the ones above.
    pub client_cert_file: Option<PathBuf>,
    pub client_key_file: Option<PathBuf>,
    pub client_key_phrase: Option<Vec<u8>>,
    pub ca_file: Option<PathBuf>,
    pub ca_folder: Option<PathBuf>,
    pub protocols: Option<String>,
    pub ciphers: Option<String>,
    pub ciphersuites: Option<String>,
    pub prefers_own_order: bool,
    /// How many sessions can be resumed, and for how long.
    pub resumption: Option<(usize, Duration)>,
}

/// What the handshakes of a server use. It does not change; a new one takes its place.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// For clients.
    pub clients: Arc<ServerConfig>,
    /// For other servers that call: they always show a certificate.
    pub servers: Option<Arc<ServerConfig>>,
    /// For calling other servers.
    pub calls: Arc<ClientConfig>,
    /// How long its certificates are valid.
    pub validity: Lifetimes,
    /// What was asked for and is not there, as lines for the log.
    pub warnings: Vec<String>,
    authorities: Arc<Authorities>,
}

/// How long certificates are valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lifetimes {
    pub server: Option<Validity>,
    pub client: Option<Validity>,
    /// The authority whose time ends first.
    pub authority: Option<Validity>,
}

impl Credentials {
    /// Reads everything. `proof` is asked of clients; `links` tells whether other servers are called, or call. The complaint is
    /// a line for the log.
    pub fn read(settings: &Settings, proof: Proof, links: bool) -> Result<Self, String> {
        let cert_file = settings.cert_file.as_deref().ok_or("No tls-cert-file configured!")?;
        let key_file = settings.key_file.as_deref().ok_or("No tls-key-file configured!")?;
        if (proof != Proof::None || links) && settings.ca_file.is_none() && settings.ca_folder.is_none() {
            return Err(
                "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication \
                        or tls-auth-clients are enabled!"
                    .to_owned(),
            );
        }
        let wishes = Wishes {
            protocols: settings.protocols.as_deref(),
            ciphers: settings.ciphers.as_deref(),
            ciphersuites: settings.ciphersuites.as_deref(),
        };
        let choice = choose(&wishes)?;
        let authorities = Arc::new(Authorities::read(settings.ca_file.as_deref(), settings.ca_folder.as_deref())?);
        let read = |certificate: &Path, key: &Path, phrase: &Option<Vec<u8>>| {
            identity::read(Place { certificate, key, phrase: phrase.as_deref() }, Some(&authorities))
        };
        let own = read(cert_file, key_file, &settings.key_phrase)?;
        let calling = match (&settings.client_cert_file, &settings.client_key_file) {
            (Some(certificate), Some(key)) => Some(read(certificate, key, &settings.client_key_phrase)?),
            _ => None,
        };
        let validity = Lifetimes {
            server: validity(&own),
            client: calling.as_ref().and_then(validity),
            authority: authorities.first_to_end(),
        };
        let clients = accepting(settings, &choice, &own, &authorities, proof)?;
        let servers = links.then(|| accepting(settings, &choice, &own, &authorities, Proof::Required)).transpose()?;
        let warnings = [&choice.warnings[..], &authorities.warnings].concat();
        let calls = calling_config(
            &choice,
            Some(calling.unwrap_or(own)),
            ServerCheck { authorities: Some(authorities.clone()), checks_name: false },
        )?;
        Ok(Credentials { clients, servers, calls, validity, warnings, authorities })
    }

    /// A handshake in memory between two servers that both have these credentials. `is_mutual`: the one that is called
    /// requires a certificate, as on the cluster bus.
    pub fn call_itself(&self, is_mutual: bool) -> Result<(), Error> {
        shake_hands(self.calls.clone(), self.servers.as_ref().filter(|_| is_mutual).unwrap_or(&self.clients))
    }

    /// The same with a caller that trusts these [`Credentials::authorities`] instead.
    pub fn call_itself_trusting(&self, authorities: &[Vec<u8>]) -> Result<(), Error> {
        let (mut calling, authorities) = ((*self.calls).clone(), Some(Arc::new(Authorities::of_der(authorities))));
        calling.dangerous().set_certificate_verifier(Arc::new(ServerCheck { authorities, checks_name: false }));
        shake_hands(Arc::new(calling), &self.clients)
    }

    /// The trusted certificates, in DER.
    pub fn authorities(&self) -> Vec<Vec<u8>> {
        self.authorities.to_der()
    }
}

fn shake_hands(calling: Arc<ClientConfig>, called: &Arc<ServerConfig>) -> Result<(), Error> {
    let (mut sender, mut receiver) = (Session::client(calling, None)?, Session::server(called.clone()));
    while sender.has_unsent() {
        let mut records = Vec::new();
        while sender.has_unsent() && sender.send(&mut records).is_ok() {}
        receiver.take(&records, &mut Vec::new())?;
        std::mem::swap(&mut sender, &mut receiver);
    }
    Ok(())
}

fn validity(identity: &Arc<CertifiedKey>) -> Option<Validity> {
    certificate::validity(identity.cert.first()?)
}

fn accepting(
    settings: &Settings,
    choice: &Choice,
    own: &Arc<CertifiedKey>,
    authorities: &Arc<Authorities>,
    proof: Proof,
) -> Result<Arc<ServerConfig>, String> {
    let sessions: Option<Arc<dyn StoresServerSessions>> = match settings.resumption {
        Some((most, lifetime)) if most > 0 => Some(Arc::new(Sessions::new(most, lifetime))),
        _ => None,
    };
    ServerConfig::new(&choice.provider, |provider| {
        let check = client_check(authorities, proof);
        let builder = rustls::ServerConfig::builder_with_provider(provider).with_protocol_versions(&choice.versions);
        let mut config = builder
            .map_err(|_| "the versions of tls-protocols and the ciphers do not fit each other".to_owned())?
            .with_client_cert_verifier(check)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(own.clone())));
        config.ignore_client_order = settings.prefers_own_order;
        match &sessions {
            Some(sessions) => config.session_storage = sessions.clone(),
            None => {
                config.session_storage = Arc::new(NoServerSessionStorage {});
                config.send_tls13_tickets = 0;
            }
        }
        Ok(config)
    })
}

/// For calling servers: as whom, and whom to believe.
pub(crate) fn calling_config(
    choice: &Choice,
    own: Option<Arc<CertifiedKey>>,
    check: ServerCheck,
) -> Result<Arc<ClientConfig>, String> {
    let builder = ClientConfig::builder_with_provider(choice.provider.clone()).with_protocol_versions(&choice.versions);
    let builder = builder
        .map_err(|_| "the versions of TLS and the ciphers do not fit each other".to_owned())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(check));
    let mut config = match own {
        Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
        None => builder.with_no_client_auth(),
    };
    // A session would be looked for under the name of the server, and many have none.
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}
