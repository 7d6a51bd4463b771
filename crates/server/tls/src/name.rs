//! Distinguished names in the form in which they are compared.
//!
//! As in OpenSSL, the string type, the case of ASCII letters and runs of white space make no difference.

use der::asn1::ObjectIdentifier;
use der::{Any, Tag, Tagged};
use x509_cert::name::{Name, RelativeDistinguishedName};

/// A name's components, each a sorted set of attributes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CanonicalName(Vec<Vec<(ObjectIdentifier, Value)>>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Value {
    Text(String),
    Other(Vec<u8>),
}

impl CanonicalName {
    pub fn of(name: &Name) -> Self {
        let component = |component: &RelativeDistinguishedName| {
            let mut attributes: Vec<_> = component.iter().map(|one| (one.oid, canonical(&one.value))).collect();
            attributes.sort();
            attributes
        };
        CanonicalName(name.iter_rdn().map(component).collect())
    }

    /// Whether the name begins with the components of `base`.
    pub fn is_within(&self, base: &CanonicalName) -> bool {
        self.0.starts_with(&base.0)
    }
}

fn canonical(value: &Any) -> Value {
    match text(value) {
        Some(text) => Value::Text(text.split_ascii_whitespace().collect::<Vec<_>>().join(" ").to_ascii_lowercase()),
        None => Value::Other(value.value().to_vec()),
    }
}

/// The text of an attribute, if it is of one of the string types.
pub fn text(value: &Any) -> Option<String> {
    let bytes = value.value();
    match value.tag() {
        Tag::Utf8String => String::from_utf8(bytes.to_vec()).ok(),
        Tag::PrintableString | Tag::Ia5String | Tag::TeletexString | Tag::VisibleString => {
            Some(bytes.iter().copied().map(char::from).collect())
        }
        Tag::BmpString => match bytes.as_chunks() {
            (pairs, []) => char::decode_utf16(pairs.iter().copied().map(u16::from_be_bytes)).map(Result::ok).collect(),
            _ => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> CanonicalName {
        CanonicalName::of(&text.parse().unwrap())
    }

    #[test]
    fn case_spacing_and_string_type_make_no_difference() {
        // The hexadecimal forms are "a b" as a PrintableString and as a BMPString.
        for same in ["CN=A   b", "CN=#1303612062", "CN=#1e06006100200062"] {
            assert_eq!(name(same), name("CN=a b"), "{same}");
        }
        for other in ["CN=ab", "O=a b", "CN=a b,O=c"] {
            assert_ne!(name(other), name("CN=a b"), "{other}");
        }
    }
}
