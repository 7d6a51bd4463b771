//! Name constraints (RFC 5280, section 4.2.1.10): the names for which a CA may issue certificates.
//!
//! A name must be in no excluded subtree and, if any permitted subtree has its type, in one of those. A name or a subtree that
//! cannot be evaluated fails the check.

use std::mem::discriminant;

use der::asn1::{Ia5String, ObjectIdentifier};
use der::oid::db::{rfc3280, rfc4519};
use x509_cert::ext::pkix::NameConstraints;
use x509_cert::ext::pkix::constraints::name::GeneralSubtree;
use x509_cert::ext::pkix::name::GeneralName;

use crate::certificate::Certificate;
use crate::name::{self, CanonicalName};

/// An email address outside ASCII (RFC 8398). The constraints on email addresses apply to it.
const UTF8_MAILBOX: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.8.9");

/// The limit on names times subtrees, as in OpenSSL.
const MAX_COMPARISONS: usize = 1 << 20;

/// Whether the constraints allow every name of the certificate.
pub fn allow(constraints: &NameConstraints, certificate: &Certificate, is_leaf: bool) -> bool {
    let [permitted, excluded] =
        [&constraints.permitted_subtrees, &constraints.excluded_subtrees].map(|all| all.as_deref().unwrap_or_default());
    let Some(names) = names(certificate, is_leaf) else { return false };
    names.len() * (permitted.len() + excluded.len()) <= MAX_COMPARISONS
        && names.iter().all(|name| {
            let (permitted, excluded) = (results(name, permitted), results(name, excluded));
            (permitted.is_empty() || permitted.contains(&Some(true))) && excluded.iter().all(|is| *is == Some(false))
        })
}

/// The names to which constraints apply. `None`: one cannot be decoded.
fn names(certificate: &Certificate, is_leaf: bool) -> Option<Vec<GeneralName>> {
    let mut names: Vec<_> = certificate.extensions.alternative_names.iter().cloned().collect::<Option<_>>()?;
    if is_leaf && !names.iter().any(|name| matches!(name, GeneralName::DnsName(_))) {
        for common in certificate.subject_values(rfc4519::CN) {
            let text = name::text(common).filter(|text| !text.contains('\0'))?;
            if is_host_name(&text) {
                names.push(GeneralName::DnsName(Ia5String::new(&text).ok()?));
            }
        }
    }
    for address in certificate.subject_values(rfc3280::EMAIL_ADDRESS) {
        names.push(GeneralName::Rfc822Name(address.decode_as().ok()?));
    }
    if !certificate.subject.is_empty() {
        names.push(GeneralName::DirectoryName(certificate.subject.clone()));
    }
    Some(names)
}

/// Whether a common name looks like a host name of at least two labels.
fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    text.contains('.') && text.split('.').all(is_label)
}

/// For each subtree of the name's type, whether the name is in it; `None` where that cannot be evaluated.
fn results(name: &GeneralName, subtrees: &[GeneralSubtree]) -> Vec<Option<bool>> {
    let has_type = |subtree: &&GeneralSubtree| match (name, &subtree.base) {
        (GeneralName::OtherName(name), GeneralName::OtherName(base)) => name.type_id == base.type_id,
        (GeneralName::OtherName(name), GeneralName::Rfc822Name(_)) => name.type_id == UTF8_MAILBOX,
        (name, base) => discriminant(name) == discriminant(base),
    };
    let result = |subtree: &GeneralSubtree| {
        is_within(name, &subtree.base).filter(|_| subtree.minimum == 0 && subtree.maximum.is_none())
    };
    subtrees.iter().filter(has_type).map(result).collect()
}

fn is_within(name: &GeneralName, base: &GeneralName) -> Option<bool> {
    use GeneralName::{DirectoryName, DnsName, IpAddress, Rfc822Name, UniformResourceIdentifier as Uri};
    match (name, base) {
        (DirectoryName(name), DirectoryName(base)) => Some(CanonicalName::of(name).is_within(&CanonicalName::of(base))),
        (DnsName(name), DnsName(base)) => Some(is_in_domain(name.as_str(), base.as_str())),
        (Rfc822Name(name), Rfc822Name(base)) => {
            let (user, host) = name.as_str().rsplit_once('@')?;
            let (base_user, base_host) = base.as_str().rsplit_once('@').unwrap_or(("", base.as_str()));
            Some((base_user.is_empty() || base_user == user) && is_host(host, base_host))
        }
        (Uri(name), Uri(base)) => {
            let authority = name.as_str().split_once(':')?.1.strip_prefix("//")?.split(['/', '?', '#']).next()?;
            let host = authority.rsplit('@').next()?.split(':').next().filter(|host| !host.is_empty())?;
            Some(is_host(host, base.as_str()))
        }
        (IpAddress(address), IpAddress(base)) => {
            let (address, base) = (address.as_bytes(), base.as_bytes());
            let (network, mask) = base.split_at(base.len() / 2);
            let is_same = || address.iter().zip(network).zip(mask).all(|((a, n), mask)| a & mask == n & mask);
            (matches!(address.len(), 4 | 16) && matches!(base.len(), 8 | 32))
                .then(|| address.len() == network.len() && is_same())
        }
        _ => None,
    }
}

/// `example.com` covers itself and its subdomains, `.example.com` only the subdomains.
fn is_in_domain(name: &str, base: &str) -> bool {
    base.is_empty() || is_host(name, base) || is_host(name, &format!(".{base}"))
}

/// `example.com` covers only itself, `.example.com` only its subdomains.
fn is_host(host: &str, base: &str) -> bool {
    let (host, base) = (host.to_ascii_lowercase(), base.to_ascii_lowercase());
    if base.starts_with('.') { host.ends_with(&base) } else { host == base }
}

#[cfg(test)]
mod tests {
    use der::asn1::OctetString;

    use super::*;

    #[test]
    fn names_are_matched_by_the_rules_of_their_type() {
        type Make = fn(Ia5String) -> GeneralName;
        let (dns, email, uri): (Make, Make, Make) =
            (GeneralName::DnsName, GeneralName::Rfc822Name, GeneralName::UniformResourceIdentifier);
        for (make, name, base, expect) in [
            (dns, "a.Example.com", "example.com", Some(true)),
            (dns, "example.com", "example.com", Some(true)),
            (dns, "badexample.com", "example.com", Some(false)),
            (dns, "example.com", ".example.com", Some(false)),
            (dns, "a.example.com", "", Some(true)),
            (email, "u@example.com", "example.com", Some(true)),
            (email, "u@a.example.com", "example.com", Some(false)),
            (email, "u@a.example.com", ".example.com", Some(true)),
            (email, "U@example.com", "u@example.com", Some(false)),
            (email, "example.com", "example.com", None),
            (uri, "spiffe://example.com:1/a", "example.com", Some(true)),
            (uri, "spiffe://example.com:1@other.com/a", "example.com", Some(false)),
            (uri, "spiffe://other.com/a.example.com", ".example.com", Some(false)),
            (uri, "urn:example.com", "example.com", None),
        ] {
            let [left, right] = [name, base].map(|text| make(Ia5String::new(text).unwrap()));
            assert_eq!(is_within(&left, &right), expect, "{name} in {base}");
        }
        let ip = |bytes: &[u8]| GeneralName::IpAddress(OctetString::new(bytes).unwrap());
        let network = ip(&[10, 1, 0, 0, 255, 255, 0, 0]);
        let within = [&[10, 1, 2, 3][..], &[10, 2, 2, 3], &[10; 16], &[10, 1]].map(|one| is_within(&ip(one), &network));
        assert_eq!(within, [Some(true), Some(false), Some(false), None]);
    }
}
