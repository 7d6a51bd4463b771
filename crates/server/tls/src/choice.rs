//! Which versions and ciphers are spoken, from the texts that OpenSSL's users write.
//!
//! ```text
//!   tls-protocols     "TLSv1.2 TLSv1.3"
//!   tls-ciphers       "ECDHE+AESGCM:!AES128:DEFAULT"     up to TLS 1.2: words that add, remove (- !) and put last (+)
//!   tls-ciphersuites  "TLS_AES_256_GCM_SHA384:…"         TLS 1.3
//! ```
//!
//! There are fewer ciphers here than in OpenSSL: all of them have forward secrecy. What is named and not there is skipped, and
//! told; a text that leaves nothing is an error.

use std::borrow::Cow;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{CipherSuite, SupportedCipherSuite, SupportedProtocolVersion};

/// The three texts; `None` is the default.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wishes<'a> {
    pub protocols: Option<&'a str>,
    pub ciphers: Option<&'a str>,
    pub ciphersuites: Option<&'a str>,
}

/// What they come to.
#[derive(Debug)]
pub struct Choice {
    pub provider: Arc<CryptoProvider>,
    pub versions: Vec<&'static SupportedProtocolVersion>,
    /// What was asked for and is not there, as lines for the log.
    pub warnings: Vec<String>,
}

/// Understands the texts.
pub fn choose(wishes: &Wishes<'_>) -> Result<Choice, String> {
    let mut provider = crate::provider::provider();
    let mut warnings = Vec::new();
    let mut missing =
        |directive: &str, word: &str| warnings.push(format!("{directive}: {word} is not supported and skipped"));
    let mut versions: Vec<&'static SupportedProtocolVersion> = Vec::new();
    for word in wishes.protocols.unwrap_or("TLSv1.2 TLSv1.3").split_whitespace() {
        match word.to_ascii_lowercase().as_str() {
            "tlsv1.2" => versions.push(&TLS12),
            "tlsv1.3" => versions.push(&TLS13),
            "tlsv1" | "tlsv1.1" => missing("tls-protocols", word),
            _ => {
                return Err("Invalid tls-protocols specified. Use a combination of 'TLSv1.2' and 'TLSv1.3'.".to_owned());
            }
        }
    }
    if versions.is_empty() {
        return Err("tls-protocols names no version that is supported: there are TLSv1.2 and TLSv1.3".to_owned());
    }
    let (of_13, of_12): (Vec<_>, Vec<_>) =
        provider.cipher_suites.iter().partition(|suite| matches!(suite, SupportedCipherSuite::Tls13(_)));
    // A list for a version that is turned off cannot keep the server from starting.
    let of_12 = match wishes.ciphers.filter(|_| versions.contains(&&TLS12)) {
        None => of_12,
        Some(text) => {
            let chosen = ciphers(text, &of_12, |word| missing("tls-ciphers", word));
            some_of(chosen, "tls-ciphers", text)?
        }
    };
    let of_13 = match wishes.ciphersuites.filter(|_| versions.contains(&&TLS13)) {
        None => of_13,
        Some(text) => {
            let mut chosen = Vec::new();
            for word in words(text) {
                match of_13.iter().find(|suite| format!("{:?}", suite.suite()).replace("TLS13", "TLS") == word) {
                    Some(suite) => chosen.push(*suite),
                    None => missing("tls-ciphersuites", word),
                }
            }
            some_of(chosen, "tls-ciphersuites", text)?
        }
    };
    provider.cipher_suites = of_13.into_iter().chain(of_12).collect();
    Ok(Choice { provider: Arc::new(provider), versions, warnings })
}

fn some_of(
    chosen: Vec<SupportedCipherSuite>,
    directive: &str,
    text: &str,
) -> Result<Vec<SupportedCipherSuite>, String> {
    if chosen.is_empty() { Err(format!("{directive} names no cipher that is supported: {text}")) } else { Ok(chosen) }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([':', ',', ' ', ';']).filter(|word| !word.is_empty())
}

/// Works off a list of OpenSSL from left to right.
fn ciphers(text: &str, all: &[SupportedCipherSuite], mut missing: impl FnMut(&str)) -> Vec<SupportedCipherSuite> {
    let mut chosen: Vec<SupportedCipherSuite> = Vec::new();
    let mut never: Vec<SupportedCipherSuite> = Vec::new();
    // A command needs no separator before it: `DEFAULT@SECLEVEL=2`.
    let text = text.replace('@', ":@");
    for word in words(&text) {
        if let Some(command) = word.strip_prefix('@') {
            match command {
                "STRENGTH" => chosen.sort_by_key(|suite| is_called(suite, "AES128")),
                // All ciphers, keys and signatures here meet level 2.
                "SECLEVEL=0" | "SECLEVEL=1" | "SECLEVEL=2" => {}
                _ => missing(word),
            }
            continue;
        }
        let (how, name) = match word.as_bytes()[0] {
            how @ (b'!' | b'-' | b'+') => (how, &word[1..]),
            _ => (b' ', word),
        };
        let named: Vec<_> =
            all.iter().filter(|suite| name.split('+').all(|part| is_called(suite, part))).copied().collect();
        match how {
            b' ' => {
                if named.is_empty() {
                    missing(name);
                }
                let new: Vec<_> = named.into_iter().filter(|s| !chosen.contains(s) && !never.contains(s)).collect();
                chosen.extend(new);
            }
            b'+' => {
                let (last, first): (Vec<_>, Vec<_>) = chosen.iter().partition(|suite| named.contains(suite));
                chosen = first.into_iter().chain(last).collect();
            }
            how => {
                chosen.retain(|suite| !named.contains(suite));
                if how == b'!' {
                    never.extend(named);
                }
            }
        }
    }
    chosen
}

/// Whether a cipher has this name in OpenSSL, or belongs to the class of that name.
fn is_called(suite: &SupportedCipherSuite, word: &str) -> bool {
    let name = name(suite.suite());
    match word {
        "ALL" | "DEFAULT" | "HIGH" | "TLSv1.2" | "PROFILE=SYSTEM" => true,
        "ECDH" | "ECDHE" | "EECDH" | "kECDHE" | "kEECDH" => true,
        "aRSA" => name.contains("-RSA-"),
        "aECDSA" | "ECDSA" => name.contains("-ECDSA-"),
        "AES" | "AESGCM" | "FIPS" => name.contains("AES"),
        "AES128" | "AES256" | "CHACHA20" => name.contains(word),
        // `SHA256` and `SHA384` are classes of MACs, which AEAD ciphers do not have.
        _ => name == word || format!("{:?}", suite.suite()) == word,
    }
}

/// `TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256` is `ECDHE-RSA-AES128-GCM-SHA256` in OpenSSL.
fn name(suite: CipherSuite) -> Cow<'static, str> {
    let name = format!("{suite:?}").replace("TLS_", "").replace("_WITH", "").replace("AES_", "AES");
    match name.strip_suffix("_SHA256") {
        Some(rest) if rest.ends_with("POLY1305") => rest.replace('_', "-").into(),
        _ => name.replace('_', "-").into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> (String, Vec<String>) {
        let choice = choose(&Wishes { ciphers: Some(text), ..Wishes::default() }).unwrap();
        let suites = choice.provider.cipher_suites.iter().filter(|s| matches!(s, SupportedCipherSuite::Tls12(_)));
        (suites.map(|suite| name(suite.suite()).into_owned()).collect::<Vec<_>>().join(" "), choice.warnings)
    }

    #[test]
    fn lists_of_openssl_are_understood() {
        let all = "ECDHE-ECDSA-AES256-GCM-SHA384 ECDHE-ECDSA-AES128-GCM-SHA256 ECDHE-ECDSA-CHACHA20-POLY1305 \
                   ECDHE-RSA-AES256-GCM-SHA384 ECDHE-RSA-AES128-GCM-SHA256 ECDHE-RSA-CHACHA20-POLY1305";
        for text in [
            "DEFAULT",
            "DEFAULT:-AES128-SHA256:@SECLEVEL=1",
            "DEFAULT@SECLEVEL=2",
            "ECDH:!aNULL",
            "HIGH:!SHA1:!SHA256:!SHA384:!RSA",
        ] {
            assert_eq!(names(text), (all.to_owned(), vec![]), "{text}");
        }
        assert_eq!(
            names("aRSA@STRENGTH").0,
            "ECDHE-RSA-AES256-GCM-SHA384 ECDHE-RSA-CHACHA20-POLY1305 ECDHE-RSA-AES128-GCM-SHA256"
        );
        assert_eq!(
            names("aRSA+AESGCM:!AES128:ALL:-ECDSA").0,
            "ECDHE-RSA-AES256-GCM-SHA384 ECDHE-RSA-CHACHA20-POLY1305"
        );
        assert_eq!(
            names("aRSA:+AES256").0,
            "ECDHE-RSA-AES128-GCM-SHA256 ECDHE-RSA-CHACHA20-POLY1305 ECDHE-RSA-AES256-GCM-SHA384"
        );
    }

    #[test]
    fn what_is_missing_is_told_and_nothing_left_is_an_error() {
        let (left, warnings) = names("AES128-SHA256:ECDHE-RSA-AES128-GCM-SHA256");
        assert_eq!(left, "ECDHE-RSA-AES128-GCM-SHA256");
        assert_eq!(warnings, ["tls-ciphers: AES128-SHA256 is not supported and skipped"]);
        let refused = |wishes| choose(&wishes).unwrap_err();
        assert!(refused(Wishes { ciphers: Some("AES128-SHA256"), ..Wishes::default() }).contains("AES128-SHA256"));
        assert!(refused(Wishes { ciphersuites: Some("TLS_X"), ..Wishes::default() }).contains("TLS_X"));
        assert!(refused(Wishes { protocols: Some("TLSv1.1"), ..Wishes::default() }).contains("TLSv1.2 and TLSv1.3"));
        assert!(refused(Wishes { protocols: Some("SSLv3"), ..Wishes::default() }).starts_with("Invalid tls-protocols"));
    }

    #[test]
    fn versions_and_their_suites_are_chosen() {
        let wishes = Wishes {
            protocols: Some("tlsv1.1 TLSv1.3"),
            ciphersuites: Some("TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_CCM_SHA256"),
            ..Wishes::default()
        };
        let choice = choose(&wishes).unwrap();
        assert_eq!(choice.versions, [&TLS13]);
        assert_eq!(choice.provider.cipher_suites[0].suite(), CipherSuite::TLS13_CHACHA20_POLY1305_SHA256);
        assert!(!matches!(choice.provider.cipher_suites[1], SupportedCipherSuite::Tls13(_)));
        assert_eq!(choice.warnings.len(), 2);
    }
}
