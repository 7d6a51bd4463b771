//! The first words of a client, and how they are answered.
//!
//! Both sides agree on a curve for the exchange of keys. `rustls` prefers P-384 wherever a client knows it, which costs several times what
//! X25519 and P-256 cost, and one more round trip, since clients begin with X25519. So what a client knows is looked at first: P-384 is
//! there for those that know neither of the others.

use std::fmt;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::server::{Acceptor, ServerConnection};
use rustls::{Connection, NamedGroup};

use crate::reason::Error;

/// Curves that cost little.
const QUICK: [NamedGroup; 2] = [NamedGroup::X25519, NamedGroup::secp256r1];

/// How a server answers its clients.
#[derive(Debug)]
pub struct ServerConfig {
    usual: Arc<rustls::ServerConfig>,
    /// For those who know no quick curve.
    special: Arc<rustls::ServerConfig>,
}

impl ServerConfig {
    /// `make` is asked for both, which differ by what they compute with.
    pub(crate) fn new(
        provider: &Arc<CryptoProvider>,
        make: impl Fn(Arc<CryptoProvider>) -> Result<rustls::ServerConfig, String>,
    ) -> Result<Arc<Self>, String> {
        let mut quick = CryptoProvider::clone(provider);
        quick.kx_groups.retain(|group| QUICK.contains(&group.name()));
        Ok(Arc::new(ServerConfig {
            usual: Arc::new(make(Arc::new(quick))?),
            special: Arc::new(make(provider.clone())?),
        }))
    }

    fn for_client(&self, groups: Option<&[NamedGroup]>) -> Arc<rustls::ServerConfig> {
        let is_special = groups.is_some_and(|groups| !groups.iter().any(|group| QUICK.contains(group)));
        if is_special { self.special.clone() } else { self.usual.clone() }
    }
}

/// A client that has not said everything yet that is needed to answer it.
pub(crate) struct Greeting {
    acceptor: Acceptor,
    config: Arc<ServerConfig>,
}

impl fmt::Debug for Greeting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Greeting").finish_non_exhaustive()
    }
}

impl Greeting {
    pub(crate) fn new(config: Arc<ServerConfig>) -> Self {
        Greeting { acceptor: Acceptor::default(), config }
    }

    /// Takes some of what has come. With the first words complete there is a connection. If they cannot be answered, `unsent` is what tells
    /// the client so.
    pub(crate) fn take(&mut self, records: &mut &[u8], unsent: &mut Vec<u8>) -> Result<Option<Connection>, Error> {
        // It refuses only what is too long for any record, which `accept` tells better.
        let taken = self.acceptor.read_tls(records);
        let result = match self.acceptor.accept() {
            Ok(None) if matches!(taken, Ok(1..)) => return Ok(None),
            Ok(None) => return Err(rustls::Error::PeerSentOversizedRecord.into()),
            Ok(Some(accepted)) => {
                let config = self.config.for_client(accepted.client_hello().named_groups());
                accepted.into_connection(config)
            }
            Err(refused) => Err(refused),
        };
        match result {
            Ok(connection) => Ok(Some(ServerConnection::into(connection))),
            Err((error, mut alert)) => {
                // A vector takes everything.
                let _ = alert.write_all(unsent);
                Err(error.into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rustls::crypto::SupportedKxGroup;
    use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

    use super::*;
    use crate::choice::{Wishes, choose};
    use crate::server::calling_config;
    use crate::testing::file;
    use crate::{Credentials, Proof, Session, Settings};

    /// On which curve a server agrees with a client that knows these, the best first.
    fn agreed(groups: &[&'static dyn SupportedKxGroup]) -> Option<NamedGroup> {
        let settings =
            Settings { cert_file: Some(file("server.crt")), key_file: Some(file("server.key")), ..Settings::default() };
        let mut server = Session::server(Credentials::read(&settings, Proof::None, false).unwrap().clients);
        let mut choice = choose(&Wishes { protocols: None, ciphers: None, ciphersuites: None }).unwrap();
        Arc::make_mut(&mut choice.provider).kx_groups = groups.to_vec();
        let mut client = Session::client(calling_config(&choice, None, Default::default()).unwrap(), None).unwrap();
        while client.has_unsent() {
            let (mut said, mut answered) = (Vec::new(), Vec::new());
            while client.has_unsent() {
                client.send(&mut said).unwrap();
            }
            server.take(&said, &mut Vec::new()).unwrap();
            while server.has_unsent() {
                server.send(&mut answered).unwrap();
            }
            client.take(&answered, &mut Vec::new()).unwrap();
        }
        client.curve()
    }

    #[test]
    fn the_slow_curve_is_for_those_who_know_no_other() {
        assert_eq!(agreed(&[X25519, SECP256R1, SECP384R1]), Some(NamedGroup::X25519));
        assert_eq!(agreed(&[SECP384R1, SECP256R1]), Some(NamedGroup::secp256r1));
        assert_eq!(agreed(&[SECP384R1]), Some(NamedGroup::secp384r1));
    }
}
