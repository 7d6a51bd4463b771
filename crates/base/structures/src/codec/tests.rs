use proptest::prelude::*;

use super::*;

/// Texts of every form, and texts that just miss one.
pub(crate) fn text() -> impl Strategy<Value = Vec<u8>> {
    let id = prop_oneof![
        "-?[0-9]{1,22}",
        "[0-9]{1,2}",
        "[a-gé]{0,16}[0-9]{2,9}",
        "[0-9a-f]{14,70}",
        "[0-9A-F]{14,34}",
        "[0-9aF]{16}",
        "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{11,13}",
        "[0-9A-F]{8}(-[0-9A-F]{4}){3}-[0-9A-Fa]{12}",
        "[0-9]{8}(-[0-9]{4}){3}-[0-9]{11,13}",
        "[0-9]{1,9}([-.:_TZ/]{1,2}[0-9]{1,9}){0,6}Z?",
    ];
    let name = ("(user:|feed|order:|1:|[a-z]{1,3}:|x{70,110}:)?", id, "(:name|a|-|Z)?");
    prop_oneof![
        8 => name.prop_map(|(prefix, id, suffix)| [prefix, id, suffix].concat().into_bytes()),
        1 => any::<i64>().prop_map(|value| value.to_string().into_bytes()),
        1 => "[-0-9a-fTZ:.]{0,130}".prop_map(String::into_bytes),
        1 => proptest::collection::vec(any::<u8>(), 0..300),
    ]
}

fn encoded(item: Item<'_>) -> SmallVec<u8, 0> {
    let mut bytes = SmallVec::new();
    encode(item, &mut bytes);
    bytes
}

fn check(text: &[u8], other: &[u8]) {
    let mut bytes = encoded(text.into());
    assert!(bytes.len() <= text.len() + if text.len() < 128 { 1 } else { 3 });
    bytes.push(7);
    let (item, rest) = split(&bytes);
    assert_eq!((&*item.text(), item.len(), rest, skip(&bytes)), (text, text.len(), &[7][..], &[7][..]));
    item.with_bytes(|bytes| assert_eq!(bytes, text));
    assert_eq!(matches!(item, Item::Int(_)), number::parse_i64(text).is_some());
    assert_eq!(encoded(item)[..], bytes[..bytes.len() - 1]);
    if text.len() <= MAX_TEXT {
        let plain = |(place, id): (Range<usize>, Id)| (place, id.to_vec());
        assert_eq!(id::find(text).map(plain), id::find_any(text).map(plain), "{}", text.escape_ascii());
    }
    if let Some(id) = Id::of(text) {
        assert_eq!(id[..], bytes[..bytes.len() - 1], "{}", text.escape_ascii());
    }
    // Each byte in turn is changed, so that a comparison cannot skip one.
    for at in 0..text.len().min(MAX_TEXT) {
        let mut near = text.to_vec();
        near[at] ^= 1;
        assert!(item != near[..]);
    }
    for probe in [text, other, &text[..text.len().saturating_sub(1)], &[text, b"0"].concat()] {
        assert_eq!(item == *probe, text == probe);
        assert_eq!(item == split(&encoded(probe.into())).0, text == probe);
        assert_eq!(item.cmp(&probe.into()), text.cmp(probe));
    }
}

#[test]
fn common_names_have_these_sizes() {
    for (text, size) in [
        ("", 1),
        ("15", 1),
        ("-1", 2),
        ("1800000000", 5),
        ("-9223372036854775808", 9),
        ("18446744073709551615", 11),
        ("-0", 3),
        ("007", 3),
        ("+12", 4),
        ("inf", 4),
        ("417.25", 4),
        ("192.168.10.200", 8),
        ("2027-01-09T18:28:33Z", 11),
        ("1800000012345-123456", 11),
        ("0f8fad5bd9cb469fa16570867728950e", 17),
        ("0F8FAD5BD9CB469FA16570867728950E", 17),
        ("0f8fad5b-d9cb-469f-a165-70867728950e", 17),
        ("12345678-1234-469F-A165-70867728950E", 17),
        ("job:0f8fad5b-d9cb-469f-a165-70867728950e", 24),
        ("v2:0f8fad5b-d9cb-469f-a165-70867728950e", 23),
        ("v2:12345678-d9cb-469f-a165-70867728950e", 23),
        ("v2:0f8fad5bd9cb469fa16570867728950e", 23),
        ("user:12", 8),
    ] {
        assert_eq!(encoded(text.as_bytes().into()).len(), size, "{text}");
        check(text.as_bytes(), b"0");
        let is_bare = text.len() > 2 && text.starts_with(|first: char| first.is_ascii_digit());
        assert_eq!(Id::of(text.as_bytes()).is_some(), is_bare, "{text}");
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn numbers_of_every_length_come_back() {
    let near_powers = (0..20).flat_map(|power| [10u64.pow(power) - 1, 10u64.pow(power), 10u64.pow(power) / 9 * 7]);
    for number in near_powers.chain((0..10_000).map(|four| four * 10_001)) {
        check(format!("user:{number}").as_bytes(), b"user:1");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, failure_persistence: None, ..Default::default() })]

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn any_text_comes_back(text in text(), other in text()) {
        check(&text, &other);
    }
}
