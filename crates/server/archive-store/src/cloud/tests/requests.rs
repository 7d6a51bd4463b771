//! How a bucket handles each kind of reply.

use std::assert_matches;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};

use archive::{END, Store, StoreError};

use super::{HANG, KEYS, Mock, NO_OBJECTS};
use crate::Retries;
use crate::cloud::AHEAD_REQUESTS;
use crate::cloud::upload::PART;

const OK: (u16, &str) = (200, "");
const MISSING: (u16, &str) = (404, "");
const BUSY: (u16, &str) = (503, "");
const BEGUN: (u16, &str) =
    (200, "<InitiateMultipartUploadResult><UploadId>7</UploadId></InitiateMultipartUploadResult>");
const COMPLETED: (u16, &str) = (200, "<CompleteMultipartUploadResult><ETag>1</ETag></CompleteMultipartUploadResult>");

fn put(store: &impl Store, len: u64, byte: u8) -> Result<(), StoreError> {
    store.put("key", len, &mut std::io::repeat(byte))
}

fn listing(keys: &[&str], more: &str) -> String {
    let entry = |key| {
        format!("<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>")
    };
    format!("<ListBucketResult>{}{more}</ListBucketResult>", String::from_iter(keys.iter().map(entry)))
}

#[test]
fn a_conflict_means_stored_only_if_the_object_exists() {
    let mock = Mock::scripted(&[(409, ""), MISSING, OK]);
    assert_eq!((put(&mock.s3(), 1, 0), mock.count("PUT /")), (Ok(()), 2));
    let mock = Mock::new(|head| (if head.starts_with("PUT") { 409 } else { 404 }, String::new()));
    assert_matches!(put(&mock.s3(), 1, 0), Err(StoreError::Failed(_)));
    for status in [409, 412] {
        assert_eq!(put(&Mock::scripted(&[(status, ""), OK]).s3(), 1, 0), Err(StoreError::Exists));
    }
}

#[test]
fn an_interrupted_upload_continues_if_its_bytes_are_the_same() {
    for (byte, first_parts) in [(0, 1), (1, 2)] {
        let mock = Mock::scripted(&[MISSING, BEGUN, OK, BUSY, BUSY, BUSY, BUSY, COMPLETED]);
        let store = mock.s3();
        assert!(put(&store, PART + 1, 0).is_err());
        assert_eq!(put(&store, PART + 1, byte), Ok(()));
        assert_eq!(["?uploads", "partNumber=1", "if-none-match"].map(|text| mock.count(text)), [1, first_parts, 1]);
        assert_eq!(mock.count("x-amz-checksum-sha256: "), mock.count("PUT /"), "Object Lock needs checksums");
    }
}

#[test]
fn an_upload_that_the_store_has_dropped_starts_over() {
    let mock = Mock::scripted(&[MISSING, BEGUN, OK, MISSING, MISSING, MISSING, BEGUN, COMPLETED]);
    let store = mock.s3();
    assert_matches!(put(&store, PART + 1, 0), Err(StoreError::Failed(_)));
    assert_eq!((put(&store, PART + 1, 0), mock.count("?uploads")), (Ok(()), 2));
}

#[test]
fn only_old_uploads_of_the_directory_are_aborted() {
    let upload = |(id, key, year)| {
        format!(
            "<Upload><Key>{key}</Key><UploadId>{id}</UploadId><Initiated>{year}-01-01T00:00:00Z</Initiated></Upload>"
        )
    };
    let uploads = [(1, "db/main/a", 2020), (2, "db/main/b", 2030), (3, "db/other/a", 2020)].map(upload).concat();
    let mock = Mock::scripted(&[(200, &format!("<ListMultipartUploadsResult>{uploads}</ListMultipartUploadsResult>"))]);
    assert_eq!(mock.s3().remove_abandoned("main", 1_800_000_000_000), Ok(1));
    assert_eq!(mock.count("DELETE /bucket/db/main/a?uploadId=1"), 1);
}

#[test]
fn an_upload_that_waits_for_its_next_attempt_is_not_aborted() {
    let listed = "<ListMultipartUploadsResult><Upload><Key>db/key</Key><UploadId>1</UploadId></Upload></ListMultipartUploadsResult>";
    let store = Mock::scripted(&[MISSING, BEGUN, OK, BUSY, BUSY, BUSY, BUSY, (200, listed)]).s3();
    assert!(put(&store, PART + 1, 0).is_err());
    assert_eq!(store.remove_abandoned("", i64::MAX), Ok(0));
    assert_eq!(Mock::scripted(&[(200, listed)]).s3().remove_abandoned("", i64::MAX), Ok(1), "after a restart");
}

#[test]
fn a_tool_waits_longer_than_a_server_and_says_so() {
    static REPORTED: AtomicBool = AtomicBool::new(false);
    let script = [BUSY, BUSY, BUSY, BUSY, (206, "x")];
    assert!(Mock::scripted(&script).s3().get("key", 0..1).is_err());
    let retries = Retries::Patient(|_| REPORTED.store(true, Ordering::Relaxed));
    assert_eq!(Mock::scripted(&script).open("s3", "", KEYS, retries).unwrap().get("key", 0..1), Ok(b"x".to_vec()));
    assert!(REPORTED.load(Ordering::Relaxed));
}

#[test]
fn an_endpoint_that_never_replies_is_not_waited_for() {
    let (variables, retries) = ([KEYS, &[("AWS_TIMEOUT", "20ms")]].concat(), Retries::Patient(|_| panic!("it waits")));
    let store = Mock::scripted(&[(HANG, "")]).open("s3", "", &variables, retries).unwrap();
    assert!(put(&store, 1, 0).unwrap_err().to_string().contains("no progress for 20ms"));
}

#[test]
fn a_large_upload_may_take_longer_than_the_timeout() {
    let slow_link = Mock::new(|_| {
        std::thread::sleep(std::time::Duration::from_millis(1100));
        (200, String::new())
    });
    let store = slow_link.open("s3", "", &[KEYS, &[("AWS_TIMEOUT", "1s")]].concat(), Retries::Brief).unwrap();
    assert_eq!(put(&store, PART, 0), Ok(()));
}

#[test]
fn reads_run_in_parallel_and_return_in_order() {
    let all_arrived = Barrier::new(AHEAD_REQUESTS);
    let mock = Mock::new(move |head| {
        all_arrived.wait();
        (206, head["GET /bucket/db/".len()..][..3].to_owned())
    });
    let (store, keys) = (mock.s3(), (0..2 * AHEAD_REQUESTS).map(|number| format!("{number:03}")));
    let replies = store.get_all(Box::new(keys.clone().map(|key| (key, 0..3))));
    assert!(replies.map(Result::unwrap).eq(keys.map(String::into_bytes)));
}

#[test]
fn a_listing_survives_foreign_keys_and_a_failed_page() {
    let first = listing(&["db//x", "db/../x", "db/a"], "<NextContinuationToken>t</NextContinuationToken>");
    let mock = Mock::scripted(&[(200, &first), (200, &first), BUSY, (200, &listing(&["db/b"], ""))]);
    assert_eq!((mock.s3().list("", "", END).take(1).count(), mock.count("GET")), (1, 1));
    assert!(mock.s3().list("", "", END).map(|object| object.unwrap().key).eq(["a", "b"]));
}

#[test]
fn a_listing_that_goes_in_circles_is_an_error() {
    let page = |key, token| listing(&[key], &format!("<NextContinuationToken>{token}</NextContinuationToken>"));
    for pages in [[page("db/a", "t"), page("db/b", "t")], [page("db/b", "t"), page("db/a", "u")]] {
        let store = Mock::scripted(&[(200, &pages[0]), (200, &pages[1])]).s3();
        let error = store.list("", "", END).find_map(Result::err).expect("an error");
        assert!(error.to_string().starts_with("the store repeats a page"), "{error}");
    }
}

#[test]
fn a_truncated_listing_without_a_token_is_an_error() {
    for token in ["", "<NextContinuationToken></NextContinuationToken>", "<NextContinuationToken/>"] {
        let page = listing(&["db/a"], &format!("<IsTruncated>true</IsTruncated>{token}"));
        let store = Mock::new(move |_| (200, page.clone())).s3();
        let error = store.list("", "", END).find_map(Result::err).expect("an error");
        assert!(error.to_string().contains("no continuation token"), "{error}");
    }
}

#[test]
fn a_full_store_is_recognised() {
    for reply in [(507, ""), (403, "<Code>QuotaExceeded</Code>")] {
        assert_matches!(put(&Mock::scripted(&[reply]).s3(), 1, 0), Err(StoreError::Full(_)));
    }
}

#[test]
fn a_path_is_percent_encoded_only_for_an_archive_of_an_earlier_release() {
    for (found, path) in
        [(NO_OBJECTS, "/bucket/~db/key"), (&listing(&["%7Edb/format.json"], ""), "/bucket/%257Edb/key")]
    {
        let mock = Mock::scripted(&[(200, found)]);
        put(&mock.open("s3", "~db", KEYS, Retries::Brief).unwrap(), 1, 0).unwrap();
        assert_eq!(mock.count(path), 1);
    }
}

#[test]
fn deletes_are_batched_and_their_refusal_is_recognised() {
    let mock = Mock::scripted(&[(200, "<DeleteResult><Deleted><Key>db/a</Key></Deleted></DeleteResult>")]);
    assert_eq!((mock.s3().delete_all(&["a"; 1001]), mock.count("POST")), (Ok(()), 2));
    let one =
        "<DeleteResult><Error><Key>db/a</Key><Code>AccessDenied</Code><Message>No</Message></Error></DeleteResult>";
    for reply in [(403, ""), (200, one)] {
        assert_matches!(Mock::scripted(&[reply]).s3().delete("a"), Err(StoreError::Denied(_)));
    }
}

#[test]
fn errors_keep_their_explanation_but_no_key() {
    let get = |status, body| Mock::scripted(&[(status, body)]).s3().get("key", 0..1);
    assert_eq!(get(404, "<Code>NoSuchKey</Code>"), Err(StoreError::NotFound));
    assert_eq!(get(416, ""), Ok(Vec::new()));
    assert!(get(404, "<Code>NoSuchBucket</Code>").unwrap_err().to_string().starts_with("the bucket does not exist"));
    let error = get(400, "<Code>Bad</Code><Message>not-a-real-key is old</Message>").unwrap_err().to_string();
    assert!(error.ends_with("Bad *** is old"), "{error}");
}
