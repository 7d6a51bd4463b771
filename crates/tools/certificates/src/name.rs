//! The names that clients dial.

use std::fmt;
use std::net::IpAddr;

use rcgen::SanType;
use rustls::pki_types::DnsName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::{CA_CERTIFICATE, CA_KEY, DAYS, Error, NAMES};

/// A DNS name, a wildcard such as `*.example.com`, or an IP address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name(String);

impl Name {
    pub fn parse(text: &str) -> Result<Name, Error> {
        // Clients ignore a wildcard directly below a top-level domain, and a name with a final dot.
        let domain = text.strip_prefix("*.").filter(|domain| domain.contains('.')).unwrap_or(text);
        let is_valid = text.parse::<IpAddr>().is_ok() || DnsName::try_from(domain).is_ok() && !text.ends_with('.');
        if is_valid { Ok(Name(text.to_owned())) } else { Err(Error::BadName(text.to_owned())) }
    }

    /// A name that is also that of a directory.
    pub fn of_host(text: &str) -> Result<Name, Error> {
        let name = Name::parse(text)?;
        let is_taken = [CA_CERTIFICATE, CA_KEY, DAYS, NAMES].contains(&text);
        if is_taken || text.starts_with('*') { Err(Error::NoHost(name.0)) } else { Ok(name) }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn encode(&self) -> Result<SanType, Error> {
        Ok(match self.0.parse() {
            Ok(address) => SanType::IpAddress(address),
            Err(_) => SanType::DnsName(self.as_str().try_into()?),
        })
    }

    pub fn is(&self, encoded: &GeneralName) -> bool {
        match (self.0.parse(), encoded) {
            (Ok(IpAddr::V4(address)), GeneralName::IpAddress(bytes)) => bytes.as_bytes() == address.octets(),
            (Ok(IpAddr::V6(address)), GeneralName::IpAddress(bytes)) => bytes.as_bytes() == address.octets(),
            (Err(_), GeneralName::DnsName(name)) => name.as_str() == self.0,
            _ => false,
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
