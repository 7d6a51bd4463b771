//! Handshakes between two sessions, and what each side says when there is none.

use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::Arc;

use crate::samples::{self, Sample};
use crate::testing::file;
use crate::{Caller, Credentials, Flags, Proof, Session, Settings};

fn path(name: &str) -> Option<PathBuf> {
    Some(file(name))
}

fn settings() -> Settings {
    Settings {
        cert_file: path("server.crt"),
        key_file: path("server.key"),
        ca_file: path("authority.crt"),
        ..Settings::default()
    }
}

fn flags(name: &str) -> Flags {
    Flags {
        ca_file: path("authority.crt"),
        cert_file: path(&format!("{name}.crt")),
        key_file: path(&format!("{name}.key")),
        ..Flags::default()
    }
}

fn server(settings: &Settings, proof: Proof) -> Session {
    Session::server(Credentials::read(settings, proof, false).unwrap().clients)
}

fn caller(flags: &Flags) -> Session {
    Caller::new(flags).unwrap().session().unwrap()
}

/// Everything that a side has to send.
fn records(session: &mut Session) -> Vec<u8> {
    let mut records = Vec::new();
    while session.has_unsent() {
        session.send(&mut records).unwrap();
    }
    records
}

/// Lets both talk until neither has anything to say: what each has heard, or why it has ended.
fn talk(client: &mut Session, server: &mut Session) -> [Result<Vec<u8>, String>; 2] {
    let mut heard = [Ok(Vec::new()), Ok(Vec::new())];
    let mut take = |end: usize, session: &mut Session, records: &[u8]| {
        if let Ok(plain) = &mut heard[end]
            && let Err(error) = session.take(records, plain)
        {
            heard[end] = Err(error.to_string());
        }
    };
    loop {
        let said = records(client);
        take(1, server, &said);
        let answered = records(server);
        take(0, client, &answered);
        if said.is_empty() && answered.is_empty() {
            return heard;
        }
    }
}

#[test]
fn both_ends_hear_each_other() {
    let (mut client, mut server) = (caller(&flags("client")), server(&settings(), Proof::Required));
    assert_eq!(talk(&mut client, &mut server), [Ok(vec![]), Ok(vec![])]);
    assert!(client.is_open() && server.is_open());
    assert_eq!(server.peer().unwrap().common.as_deref(), Some(&b"Client-only"[..]));
    let bytes: Vec<u8> = Vec::from_fn(50_000, |i| i as u8);
    let (first, second) = bytes.split_at(10);
    assert_eq!(client.put(&[IoSlice::new(first), IoSlice::new(second)]).unwrap(), bytes.len());
    client.end();
    // In whatever pieces they come, they say the same.
    let mut plain = Vec::new();
    for part in records(&mut client).chunks(999) {
        server.take(part, &mut plain).unwrap();
    }
    assert!(plain == bytes && server.is_over() && !server.has_unsent());
}

#[test]
fn each_side_says_what_is_wrong() {
    let both = |flags: &Flags, settings: &Settings, proof| talk(&mut caller(flags), &mut server(settings, proof));
    let without = Flags { cert_file: None, key_file: None, ..flags("client") };
    assert_eq!(both(&without, &settings(), Proof::None), [Ok(vec![]), Ok(vec![])]);
    assert_eq!(both(&without, &settings(), Proof::Optional), [Ok(vec![]), Ok(vec![])]);
    let said = |result: [Result<Vec<u8>, String>; 2]| result.map(|end| end.unwrap_err());
    assert_eq!(
        said(both(&without, &settings(), Proof::Required)),
        ["the other side requires a certificate", "no certificate was shown, and one is required"]
    );
    assert_eq!(
        said(both(&flags("foreign"), &settings(), Proof::Optional)),
        [
            "the other side does not trust the authority of our certificate",
            "the certificate of the other side was not signed by an authority that is trusted here"
        ]
    );
    let mut expired = settings();
    (expired.cert_file, expired.key_file) = (path("expired.crt"), path("expired.key"));
    assert_eq!(
        said(both(&flags("client"), &expired, Proof::None)),
        ["the certificate of the other side has expired", "the other side says that our certificate has expired"]
    );
    let careless = Flags { believes_all: true, ..flags("client") };
    assert_eq!(both(&careless, &expired, Proof::None), [Ok(vec![]), Ok(vec![])]);
}

/// The settings of a sample's owner, who trusts the usual test CA.
fn owner(sample: &Sample) -> Settings {
    let (file, phrase) = (Some(sample.identity.clone()), Some(samples::PHRASE.into()));
    Settings { cert_file: file.clone(), key_file: file, key_phrase: phrase, ..settings() }
}

/// What the client and the server make of a handshake in which each verifies the other.
fn handshake(client: &Credentials, server: &Credentials) -> [Result<Vec<u8>, String>; 2] {
    let mut ends = (Caller::from(client).session().unwrap(), Session::server(server.clients.clone()));
    let results = talk(&mut ends.0, &mut ends.1);
    assert!(results.iter().any(Result::is_err) || ends.0.is_open() && ends.1.is_open());
    results
}

fn credentials(settings: &Settings) -> Credentials {
    Credentials::read(settings, Proof::Required, false).unwrap()
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn every_sample_has_its_expected_result() {
    let directory = tempfile::tempdir().unwrap();
    let mut wrong = Vec::new();
    for sample in samples::unpack(directory.path()) {
        let ca_file = Some(sample.ca_file.clone());
        if let Some(expect) = sample.get("load") {
            let error = Credentials::read(&Settings { ca_file, ..owner(&sample) }, Proof::Required, false).unwrap_err();
            assert!(error.contains(expect) && error.contains(&sample.name), "{}: {error}", sample.name);
            continue;
        }
        for version in ["TLSv1.2", "TLSv1.3"] {
            let owner = credentials(&Settings { protocols: Some(version.to_owned()), ..owner(&sample) });
            let verifier = credentials(&Settings { ca_file: ca_file.clone(), ..settings() });
            let ([_, as_client], [as_server, _]) = (handshake(&owner, &verifier), handshake(&verifier, &owner));
            for (side, result) in [("client", as_client), ("server", as_server)] {
                let is_right = match sample.get(side).unwrap() {
                    "accepted" => result.is_ok(),
                    reason => result.as_ref().is_err_and(|error| error.contains(reason)),
                };
                wrong.extend((!is_right).then(|| format!("{} as {side}, {version}: {result:?}", sample.name)));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn sample(directory: &tempfile::TempDir, name: &str) -> Sample {
    samples::unpack(directory.path()).into_iter().find(|sample| sample.name == name).unwrap()
}

#[test]
fn a_chain_is_completed_from_the_ca_file() {
    let directory = tempfile::tempdir().unwrap();
    let (listed, missing) = (sample(&directory, "intermediate-listed"), sample(&directory, "intermediate-missing"));
    let both = directory.path().join("both");
    let parts = [&listed.ca_file, &file("authority.crt")].map(|path| std::fs::read(path).unwrap());
    std::fs::write(&both, parts.concat()).unwrap();
    let owner = credentials(&Settings { ca_file: Some(both), ..owner(&listed) });
    let trusts_root = credentials(&Settings { ca_file: Some(missing.ca_file), ..settings() });
    assert_eq!(handshake(&owner, &trusts_root), [Ok(vec![]), Ok(vec![])]);
    assert_eq!(handshake(&trusts_root, &owner), [Ok(vec![]), Ok(vec![])]);
}

#[test]
fn a_valid_certificate_is_refused_without_its_private_key() {
    let directory = tempfile::tempdir().unwrap();
    let p256_key = crate::unlock::key(&std::fs::read(file("client.key")).unwrap(), None, 1).unwrap();
    for (name, other_key) in [("version-1-leaf", p256_key), ("p-521-sha512", p521_key())] {
        let valid = sample(&directory, name);
        let key = crate::provider::signing_key(&other_key);
        let chain = crate::files::certificates(&std::fs::read(&valid.identity).unwrap()).unwrap();
        let identity = Arc::new(rustls::sign::CertifiedKey::new(chain, key.unwrap()));
        for version in ["TLSv1.2", "TLSv1.3"] {
            let choice =
                crate::choice::choose(&crate::choice::Wishes { protocols: Some(version), ..Default::default() });
            let config =
                crate::server::calling_config(&choice.unwrap(), Some(identity.clone()), Default::default()).unwrap();
            let mut server = server(&Settings { ca_file: Some(valid.ca_file.clone()), ..settings() }, Proof::Required);
            let [_, result] = talk(&mut Session::client(config, None).unwrap(), &mut server);
            assert!(result.unwrap_err().contains("wrong signature"), "{name}, {version}");
        }
    }
}

fn p521_key() -> rustls::pki_types::PrivateKeyDer<'static> {
    let key = p521::SecretKey::from_slice(&[1; 66]).unwrap();
    rustls::pki_types::PrivateKeyDer::Sec1(key.to_sec1_der().unwrap().to_vec().into())
}

#[test]
fn a_peer_cannot_make_the_search_for_a_chain_long() {
    let directory = tempfile::tempdir().unwrap();
    let sample = sample(&directory, "unknown-root-sent");
    let sent = crate::files::certificates(&std::fs::read(&sample.identity).unwrap()).unwrap();
    let authorities = crate::trust::Authorities::read(Some(&sample.ca_file), None).unwrap();
    // Each copy of the root names every other copy as its issuer.
    let (copies, now) = (vec![sent[1].clone(); 100], rustls::pki_types::UnixTime::now());
    let error = authorities.verify(&sent[0], &copies, crate::chain::Purpose::Client, now).unwrap_err();
    assert!(crate::Error(error).to_string().contains("too many possible chains"));
}

#[test]
fn plain_text_is_known_as_such() {
    for text in [&b"PING\r\n"[..], b"*1\r\n$4\r\nPING\r\n"] {
        let error = server(&settings(), Proof::None).take(text, &mut Vec::new()).unwrap_err();
        assert!(error.is_plain(), "{error:?}");
    }
    let error = caller(&flags("client")).take(b"-ERR unknown command\r\n", &mut Vec::new()).unwrap_err();
    assert!(error.is_plain(), "{error:?}");
}

/// Whatever comes in a handshake, and in whatever pieces: an error is the worst.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn damaged_handshakes_are_refused() {
    let credentials = Credentials::read(&settings(), Proof::Required, false).unwrap();
    let caller = Caller::new(&flags("client")).unwrap();
    let mut refused = 0;
    for seed in 0..300usize {
        let mut ends = [caller.session().unwrap(), Session::server(credentials.clients.clone())];
        let mut damage = seed * 9;
        let mut turn = 0;
        for _ in 0..6 {
            let mut said = records(&mut ends[turn]);
            match said.get_mut(damage) {
                Some(byte) => *byte ^= 1 << (seed % 8),
                None => damage -= said.len(),
            }
            turn = 1 - turn;
            let heard = said.chunks(1 + seed % 700).try_for_each(|part| ends[turn].take(part, &mut Vec::new()));
            refused += usize::from(heard.is_err());
        }
    }
    assert!(refused > 100, "{refused}");
}

#[test]
fn a_certificate_may_be_its_own_authority() {
    let mut own = flags("client");
    own.ca_file = path("server.crt");
    assert_eq!(talk(&mut caller(&own), &mut server(&settings(), Proof::None)), [Ok(vec![]), Ok(vec![])]);
}

#[test]
fn sessions_are_resumed_where_that_is_wanted() {
    // The library's own client resumes; ours do not.
    let handshake = |settings: &Settings| {
        let mut credentials = Credentials::read(settings, Proof::None, false).unwrap();
        let calls = Arc::get_mut(&mut credentials.calls).unwrap();
        calls.resumption = rustls::client::Resumption::in_memory_sessions(4);
        let mut kinds = Vec::new();
        for _ in 0..2 {
            let mut server = Session::server(credentials.clients.clone());
            let mut client = Session::client(credentials.calls.clone(), None).unwrap();
            talk(&mut client, &mut server)[0].as_ref().unwrap();
            kinds.push(server.is_resumed());
        }
        kinds
    };
    assert_eq!(handshake(&settings()), [false, false]);
    let cached = Settings { resumption: Some((10, std::time::Duration::from_secs(60))), ..settings() };
    assert_eq!(handshake(&cached), [false, true]);
}

#[test]
fn what_cannot_be_read_is_named() {
    let refused = |change: &dyn Fn(&mut Settings)| {
        let mut settings = settings();
        change(&mut settings);
        Credentials::read(&settings, Proof::Required, false).unwrap_err()
    };
    assert_eq!(refused(&|s| s.cert_file = None), "No tls-cert-file configured!");
    assert_eq!(refused(&|s| s.key_file = None), "No tls-key-file configured!");
    assert!(refused(&|s| s.ca_file = None).starts_with("Either tls-ca-cert-file"));
    assert!(refused(&|s| s.cert_file = path("none")).ends_with("none: No such file or directory"));
    assert!(refused(&|s| s.cert_file = path("server.key")).ends_with("there is no certificate in it (PEM)"));
    assert!(refused(&|s| s.key_file = path("server.crt")).ends_with("there is no private key in it (PEM)"));
    assert!(refused(&|s| s.key_file = path("client.key")).contains("it does not belong to the certificate"));
    assert!(refused(&|s| s.key_file = path("locked.key")).ends_with("it is locked, and there is no pass phrase"));
    let locked = |phrase: &str| {
        let mut settings = settings();
        (settings.key_file, settings.key_phrase) = (path("locked.key"), Some(phrase.as_bytes().to_vec()));
        Credentials::read(&settings, Proof::Required, false)
    };
    assert!(locked("wrong").unwrap_err().ends_with("the pass phrase does not fit"));
    let validity = locked("secret").unwrap().validity;
    assert!(validity.client.is_none() && validity.authority.is_some());
}

#[test]
fn a_file_of_trusted_certificates_is_refused_with_the_remedy() {
    let text = b"-----BEGIN TRUSTED CERTIFICATE-----\nAAAA\n-----END TRUSTED CERTIFICATE-----\n";
    assert!(crate::files::certificates(text).unwrap_err().contains("openssl x509"));
}

#[test]
fn a_certificate_for_servers_only_fails_where_the_caller_must_show_it() {
    let directory = tempfile::tempdir().unwrap();
    let sample = sample(&directory, "server-only");
    let settings = Settings { ca_file: Some(sample.ca_file.clone()), ..owner(&sample) };
    let call = |proof, is_mutual| Credentials::read(&settings, proof, true).unwrap().call_itself(is_mutual);
    assert_eq!(call(Proof::None, false), Ok(()));
    for (proof, is_mutual) in [(Proof::None, true), (Proof::Optional, false), (Proof::Required, false)] {
        assert!(call(proof, is_mutual).unwrap_err().to_string().contains("extended key usage"));
    }
}
