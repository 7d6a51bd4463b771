//! How two processes prove to each other that they have `member-password`, without sending it.
//!
//! ```text
//!   caller                                     listener
//!     ├── its nonce ──────────────────────────────►│
//!     │◄────────────────────────────── its nonce ──┤
//!     ├── one proof for each of its passwords ────►│
//!     │◄── a proof with the password that matched ─┤
//!
//!   proof = HMAC-SHA-256(password, role ‖ caller's nonce ‖ listener's nonce ‖ subject)
//! ```
//!
//! This is the three-pass mutual authentication of ISO/IEC 9798-4, after a first message that asks for it.
//!
//! 1. Each side contributes a nonce, so a recorded proof is useless on another connection.
//! 2. The role is signed, so a proof cannot be returned to its sender. So is the [`Subject`], so a proof for one port or cluster
//!    does not count at another.
//! 3. The caller proves first, so connecting to a server yields nothing against which to test guesses. A listener that is called does get
//!    that, which is why the password must be long.
//!
//! The bytes after the challenge are not signed. Only TLS stops a host that relays the challenge to a real server.

#![forbid(unsafe_code)]

pub mod login;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

/// A nonce or a proof.
pub type Token = [u8; 32];

/// Which end of the connection gives a proof.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    Caller,
    Listener,
}

/// What a proof admits to.
#[derive(Clone, Copy, Debug)]
pub enum Subject<'a> {
    /// The bus of the cluster with this name.
    Bus(&'a [u8]),
    /// A client port, as `_member`.
    Login,
}

/// The nonces of one connection.
#[derive(Clone, Copy, Debug)]
pub struct Challenge {
    pub caller: Token,
    pub listener: Token,
}

impl Challenge {
    pub fn prove(&self, subject: Subject<'_>, role: Role, password: &[u8]) -> Token {
        self.mac(subject, role, password).finalize().into_bytes().into()
    }

    /// The first of the passwords with which one of the proofs was made. Each comparison takes constant time.
    pub fn verify<'p>(
        &self,
        subject: Subject<'_>,
        role: Role,
        passwords: impl IntoIterator<Item = &'p [u8]>,
        proofs: &[Token],
    ) -> Option<&'p [u8]> {
        let matches = |password, proof: &Token| self.mac(subject, role, password).verify_slice(proof).is_ok();
        passwords.into_iter().find(|password| proofs.iter().any(|proof| matches(*password, proof)))
    }

    fn mac(&self, subject: Subject<'_>, role: Role, password: &[u8]) -> Hmac<Sha256> {
        let role = match role {
            Role::Caller => "rubellite caller\0",
            Role::Listener => "rubellite listener\0",
        };
        let mac = keyed(password).chain_update(role).chain_update(self.caller).chain_update(self.listener);
        match subject {
            Subject::Bus(name) => mac.chain_update("bus\0").chain_update(name),
            Subject::Login => mac.chain_update("login"),
        }
    }
}

fn keyed(key: &[u8]) -> Hmac<Sha256> {
    Hmac::new_from_slice(key).expect("HMAC takes a key of any length")
}

/// The one or two passwords in a value of `member-password`.
pub fn passwords(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    value.splitn(2, |byte| *byte == b' ')
}

/// What all challenges of one process share. Clones refer to the same state. The default has predictable nonces, and suits only tests.
#[derive(Clone, Default)]
pub struct Context {
    shared: Arc<Shared>,
    has_fallback: bool,
}

#[derive(Default)]
struct Shared {
    secret: Option<Token>,
    nonces: AtomicU64,
    is_upgrading: AtomicBool,
}

impl Context {
    /// `secret` comes from the system's random generator.
    pub fn new(secret: Token) -> Context {
        Context { shared: Arc::new(Shared { secret: Some(secret), ..Shared::default() }), has_fallback: false }
    }

    pub fn has_secret(&self) -> bool {
        self.shared.secret.is_some()
    }

    /// Sets whether this server's group or named cluster may still have servers of 0.9.0, which get the password itself.
    pub fn set_upgrading(&self, is_upgrading: bool) {
        self.shared.is_upgrading.store(is_upgrading, Ordering::Relaxed);
    }

    /// A clone whose logins may, if `has_fallback`, send the password in any case.
    pub fn with_fallback(&self, has_fallback: bool) -> Context {
        Context { has_fallback, ..self.clone() }
    }

    /// Whether a server that lacks the challenge gets the password itself.
    pub fn may_fall_back(&self) -> bool {
        self.has_fallback || self.shared.is_upgrading.load(Ordering::Relaxed)
    }

    /// A value that never repeats, and that no other process can predict.
    pub fn nonce(&self) -> Token {
        let count = self.shared.nonces.fetch_add(1, Ordering::Relaxed);
        keyed(&self.shared.secret.unwrap_or_default()).chain_update(count.to_be_bytes()).finalize().into_bytes().into()
    }
}

/// The shared state is no setting, so it makes no difference between two configurations.
impl PartialEq for Context {
    fn eq(&self, other: &Context) -> bool {
        self.has_fallback == other.has_fallback
    }
}

impl Eq for Context {}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Context")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: Subject<'_> = Subject::Bus(b"shop");

    #[test]
    fn a_proof_counts_only_for_its_password_role_subject_and_nonces() {
        let context = Context::new([7; 32]);
        let challenge = Challenge { caller: context.nonce(), listener: context.nonce() };
        let proofs = [challenge.prove(SHOP, Role::Caller, b"old")];
        let verify = |challenge: Challenge, subject, role, value: &'static [u8]| {
            challenge.verify(subject, role, passwords(value), &proofs)
        };
        assert_eq!(verify(challenge, SHOP, Role::Caller, b"new old"), Some(&b"old"[..]));
        assert_eq!(verify(challenge, SHOP, Role::Caller, b"new"), None);
        assert_eq!(verify(challenge, SHOP, Role::Listener, b"old"), None);
        assert_eq!(verify(challenge, Subject::Bus(b"staging"), Role::Caller, b"old"), None);
        assert_eq!(verify(challenge, Subject::Login, Role::Caller, b"old"), None);
        for other in [
            Challenge { caller: context.nonce(), ..challenge },
            Challenge { listener: context.nonce(), ..challenge },
            Challenge { caller: challenge.listener, listener: challenge.caller },
        ] {
            assert_eq!(verify(other, SHOP, Role::Caller, b"old"), None);
        }
    }
}
