use std::io::Write;

use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};

use super::*;

/// The fuzzer's seeds are what Django, django-redis, PHP, Celery and RQ have stored.
fn seed(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/../../../fuzz/seeds/console_value/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// The formats, and the text on one line.
fn read(stored: &[u8]) -> (String, String) {
    let Decoded { formats, bytes, .. } = decode(stored);
    let text = String::from_utf8(bytes.unwrap_or_default()).unwrap();
    (formats.join(" "), Vec::from_iter(text.split_whitespace()).join(" "))
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn values_of_real_applications_are_readable() {
    let order = [
        r#""id": 9223372036854775813, "total": decimal.Decimal("19.90")"#,
        "datetime.datetime(2026-03-01T12:30:05.000000, datetime.timezone(",
        r#""paid": True, "note": None, "tags": ["gift"]"#,
        r#""int": 0x80000000000000000000000000000007"#,
        r#"collections.OrderedDict() { "sku": "größe", "qty": -2, "kg": 0.5 }"#,
    ];
    let session = [
        r#"{ "user": User { "name": "Zoë", "id": 7, "token": "a|b\";", "role": Role:Admin }"#,
        r#""cart": [ { "sku": "a-1", "price": 19.9 }"#,
        r#""same": <reference to value 1>"#,
    ];
    for (name, formats, parts) in [
        ("django-order", "pickle", &order[..]),
        ("django-zlib", "zlib pickle", &order),
        ("django-zstd", "zstd pickle", &order),
        ("django-lz4", "LZ4 pickle", &order),
        ("lz4-block", "LZ4", &[r#"{"text": "again again "#]),
        (
            "celery-json",
            "Celery base64",
            &[r#"{"body": [["ada@example.org"], {"retry": true}"#, r#"}], "content-encoding""#],
        ),
        ("celery-zlib-pickle", "Celery base64 zlib pickle", &[r#"{"body": [ ["ada@example.org"], {}"#]),
        ("rq-result", "base64 pickle", &[r#"{ "total": 42 }"#]),
        ("django-model", "pickle", &[r#"model_unpickle(["auth", "User"])"#, r#""username": "ada""#]),
        ("django-gzip-msgpack", "gzip MessagePack", &[r#""id": 18446744073709551615, "raw": b"\x00\xff", "ok": null"#]),
        ("msgpack", "MessagePack", &[r#"{ "a": [1, -2, 1.5, true], 1: extension(5) b"x" }"#]),
        ("php-session", "PHP session", &session),
        ("php-twice", "PHP", &[r#"{ "_token": "t", "ids": [1, 2], "none": null }"#]),
    ] {
        let (found, text) = read(&seed(name));
        assert_eq!(found, formats, "{name}");
        parts.iter().for_each(|part| assert!(text.contains(part), "{part} is not in {text}"));
    }
}

#[test]
fn text_and_damaged_values_are_not_decoded() {
    for text in [
        "",
        "7",
        "00014",
        "x^",
        "x^2",
        "HK",
        "80",
        "a|b",
        "i:5",
        "s:9:\"a\";",
        "N;N;",
        "{\"a\":1}",
        "¡é",
        "kgEC",
        "c2VjcmV0IHRva2Vu",
    ] {
        assert_eq!(decode(text.as_bytes()).bytes, None, "{text}");
    }
    for name in
        ["django-order", "django-zstd", "django-lz4", "django-zlib", "django-gzip-msgpack", "msgpack", "php-twice"]
    {
        let whole = seed(name);
        (0..whole.len()).for_each(|len| assert_eq!(decode(&whole[..len]).bytes, None, "{len} bytes of {name}"));
        assert_eq!(decode(&[&whole[..], b"x"].concat()).bytes, None, "{name} with another byte");
    }
}

#[test]
fn binary_strings_of_messagepack_and_large_integers_of_python_2_are_decoded() {
    assert_eq!(read(b"\x92\xa1a\xa2\xff\xfe"), read(b"\x92\xa1a\xc4\x02\xff\xfe"));
    assert_eq!(decode(b"\xa2\xff\xfe").bytes, None, "alone, it could be anything");
    assert_eq!(read(b"\x80\x02I-1700000000000\n.").1, "-1700000000000");
}

#[test]
fn other_formats_are_named() {
    for (stored, name) in [
        (&b"\xac\xed\x00\x05t\x00\x01a"[..], Some("Java serialization")),
        (b"\x04\x08i\x06", Some("Ruby Marshal")),
        (b"\x08\x96\x01\x12\x03Ada", Some("Protocol Buffers")),
        (&gzip(b"\x00\x00\x00\x02\x06\x07"), Some("PHP igbinary")),
        (&gzip(b"text")[..12], Some("damaged gzip")),
        (b"BZh9 is a text", None),
        (b"\x00\xff", None),
    ] {
        assert_eq!(decode(stored).undecoded, name, "{}", stored.escape_ascii());
    }
}

#[test]
fn a_call_in_a_pickle_is_printed() {
    assert_eq!(read(b"\x80\x02cos\nsystem\nU\x04true\x85R.").1, r#"os.system("true")"#);
    assert_eq!(read(b"\x80\x02]q\x00h\x00a.").1, "[ <circular reference> ]");
}

#[test]
fn a_decoder_names_the_limit_that_it_reached() {
    let mut zlib = ZlibEncoder::new(Vec::new(), Compression::fast());
    zlib.write_all(&vec![b'a'; MAX_BYTES + 1]).unwrap();
    let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
    lz4.write_all(&vec![0; MAX_BYTES + 1]).unwrap();
    let zstd = zstd::encode_all(&vec![0; MAX_BYTES + 1][..], 1).unwrap();
    let body = BASE64_STANDARD.encode(&zstd);
    // Each tuple holds the previous one twice.
    let doubling = [&b"\x80\x02N"[..], &b"q\x00h\x00\x86".repeat(60), b"."].concat();
    for (stored, limit) in [
        (zlib.finish().unwrap(), Limit::Output),
        (lz4.finish().unwrap(), Limit::Output),
        (zstd, Limit::Output),
        (format!(r#"{{"body": "{body}", "body_encoding": "base64"}}"#).into_bytes(), Limit::Output),
        (body.into_bytes(), Limit::Output),
        (doubling, Limit::Output),
        (gzip(&vec![0x91; 100_000]), Limit::Depth),
        (b"a:1:{i:0;".repeat(100_000), Limit::Depth),
        ([&b"\x80\x02N"[..], &vec![0x85; 100_000], b"."].concat(), Limit::Depth),
        ([&b"\xdd\x00\x10\x00\x00"[..], &vec![1; 1 << 20]].concat(), Limit::Elements),
        ([&b"\x80\x02"[..], &vec![b'('; 3 << 20], b"."].concat(), Limit::Elements),
    ] {
        let decoded = decode(&stored);
        assert_eq!(decoded.limit, Some(limit), "{}", stored[..16].escape_ascii());
        assert!(decoded.bytes.unwrap_or_default().len() <= MAX_BYTES + '…'.len_utf8());
    }
}

#[test]
fn decompression_ends_at_its_time_limit() {
    for name in ["django-zlib", "django-gzip-msgpack", "django-zstd", "django-lz4"] {
        let Decoded { bytes, limit, .. } = inflate(&seed(name), Instant::now()).unwrap();
        assert_eq!((bytes, limit), (None, Some(Limit::Time)), "{name}");
    }
}
