//! Why a connection over TLS did not come about, in words that name the cause.
//!
//! Each side knows a part: who refuses says why, and the other is told by an alert. So both have a sentence.

use std::fmt;
use std::sync::Arc;

use rustls::{AlertDescription, CertificateError, InvalidMessage, OtherError, PeerIncompatible, PeerMisbehaved};

/// What has ended a session.
#[derive(Clone, Debug, PartialEq)]
pub struct Error(pub rustls::Error);

impl Error {
    /// Whether the other side does not speak TLS at all.
    pub fn is_plain(&self) -> bool {
        matches!(
            self.0,
            rustls::Error::InvalidMessage(
                InvalidMessage::InvalidContentType
                    | InvalidMessage::UnknownProtocolVersion
                    | InvalidMessage::MessageTooLarge
                    | InvalidMessage::InvalidEmptyPayload
            )
        )
    }
}

impl Error {
    /// Whether the other side has only gone, in good order.
    pub fn is_end(&self) -> bool {
        self.0 == rustls::Error::AlertReceived(AlertDescription::CloseNotify)
    }
}

impl From<rustls::Error> for Error {
    fn from(error: rustls::Error) -> Self {
        Error(error)
    }
}

impl std::error::Error for Error {}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use rustls::Error as E;
        let text = match &self.0 {
            _ if self.is_plain() => "the other side does not speak TLS on this connection",
            E::NoCertificatesPresented => "no certificate was shown, and one is required",
            E::InvalidCertificate(why) => return certificate(why, f),
            E::AlertReceived(alert) => return alert_received(*alert, f),
            E::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => "there is no cipher that both sides have",
            E::PeerIncompatible(
                PeerIncompatible::ServerDoesNotSupportTls12Or13
                | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig
                | PeerIncompatible::SupportedVersionsExtensionRequired
                | PeerIncompatible::Tls12NotOffered
                | PeerIncompatible::Tls12NotOfferedOrEnabled
                | PeerIncompatible::Tls13RequiredForQuic,
            ) => "there is no version of TLS that both sides have",
            E::PeerMisbehaved(PeerMisbehaved::ServerNameMustContainOneHostName) => {
                "the client sent a server name (SNI) that is not a host name, for example one with a port"
            }
            other => return write!(f, "{other}"),
        };
        f.write_str(text)
    }
}

/// Reasons to refuse a certificate that `rustls` has no variant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    IssuerExpired,
    IssuerNotYetValid,
    IssuerNotCa,
    PathTooLong,
    NameNotPermitted,
    KeyUsage,
    UnsupportedAlgorithm,
    TooComplex,
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Defect::IssuerExpired => "a CA certificate in its chain has expired",
            Defect::IssuerNotYetValid => "a CA certificate in its chain is not valid yet",
            Defect::IssuerNotCa => "its issuer is not a CA (basic constraints, key usage)",
            Defect::PathTooLong => "its chain is longer than a CA allows (path length)",
            Defect::NameNotPermitted => "it has a name that a CA does not allow (name constraints)",
            Defect::KeyUsage => "its key usage does not allow TLS",
            Defect::UnsupportedAlgorithm => "its chain has an unsupported key type, key size or signature algorithm",
            Defect::TooComplex => "it has too many possible chains",
        })
    }
}

impl std::error::Error for Defect {}

impl From<Defect> for CertificateError {
    fn from(defect: Defect) -> Self {
        CertificateError::Other(OtherError(Arc::new(defect)))
    }
}

fn certificate(why: &CertificateError, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    use CertificateError as C;
    f.write_str(match why {
        C::Expired | C::ExpiredContext { .. } => "the certificate of the other side has expired",
        C::NotValidYet | C::NotValidYetContext { .. } => {
            "the certificate of the other side is not valid yet: compare the clocks"
        }
        C::UnknownIssuer => "the certificate of the other side was not signed by an authority that is trusted here",
        C::BadSignature => "the certificate of the other side has a wrong signature",
        C::InvalidPurpose | C::InvalidPurposeContext { .. } => {
            "the certificate of the other side is not made for this use (extended key usage)"
        }
        C::NotValidForNameContext { expected, .. } => {
            let name = expected.to_str();
            return write!(f, "the server's certificate is not for {name}: give the name that it has with --sni, or its private CA with --cacert");
        }
        C::UnhandledCriticalExtension => "the certificate of the other side has an unknown critical extension",
        C::Other(why) => return write!(f, "the certificate of the other side is not accepted: {why}"),
        other => return write!(f, "the certificate of the other side is not accepted: {other}"),
    })
}

fn alert_received(alert: AlertDescription, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    use AlertDescription as A;
    f.write_str(match alert {
        A::CertificateRequired => "the other side requires a certificate",
        A::CertificateExpired => "the other side says that our certificate has expired",
        A::UnknownCA => "the other side does not trust the authority of our certificate",
        A::BadCertificate | A::UnsupportedCertificate | A::CertificateUnknown | A::CertificateRevoked => {
            "the other side does not accept our certificate"
        }
        A::ProtocolVersion => "there is no version of TLS that both sides have",
        A::HandshakeFailure => {
            "the other side has refused: a certificate is missing, or there is no cipher that both sides have"
        }
        other => return write!(f, "the other side has ended the connection with the alert {other:?}"),
    })
}
