//! Each source of credentials signs requests, or is refused by name.

use std::fs;

use archive::Store;
use tempfile::NamedTempFile;

use super::{KEYS, Mock};
use crate::Retries;

const ISSUED: &str =
    r#"{"AccessKeyId": "issued", "SecretAccessKey": "s", "Token": "t", "Expiration": "2999-01-01T00:00:00Z"}"#;

fn file(text: &str) -> (NamedTempFile, String) {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    let path = file.path().display().to_string();
    (file, path)
}

#[track_caller]
fn signs_with(mock: &Mock, scheme: &str, variables: &[(&str, &str)], expected: &str) {
    mock.open(scheme, "", variables, Retries::Brief).unwrap().put("key", 1, &mut &b"x"[..]).unwrap();
    let request = mock.seen.lock().pop().unwrap();
    assert!(request.contains(expected), "{request}");
}

#[test]
fn a_profile_is_used_after_the_environment_and_may_be_rotated() {
    let keys =
        |id| format!("[default]\naws_access_key_id=no\n[backup]\naws_access_key_id = {id}\naws_secret_access_key=s");
    let (credentials, config) = (file(&keys("first")), file("[profile backup]\nregion = north\nsqs =\n  region = no"));
    let profile =
        [("AWS_PROFILE", "backup"), ("AWS_SHARED_CREDENTIALS_FILE", &credentials.1), ("AWS_CONFIG_FILE", &config.1)];
    let mock = Mock::scripted(&[(200, "")]);
    signs_with(&mock, "s3", &[KEYS, &profile, &[("AWS_ACCESS_KEY_ID", "line\n")]].concat(), "Credential=line/");
    let store = mock.open("s3", "", &profile, Retries::Brief).unwrap();
    store.put("key", 1, &mut &b"x"[..]).unwrap();
    fs::write(&credentials.1, keys("second")).unwrap();
    store.put("key", 1, &mut &b"x"[..]).unwrap();
    assert_eq!(["=first/", "=second/", "/north/s3/"].map(|text| mock.count(text)), [1, 1, 2]);
}

#[test]
fn the_container_and_the_instance_issue_keys() {
    let (mock, token) = (Mock::scripted(&[(200, ISSUED)]), file("token"));
    let container =
        [("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*mock.endpoint), ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &token.1)];
    signs_with(&mock, "s3", &container, "Credential=issued/");
    signs_with(&Mock::scripted(&[(200, "token"), (200, "role"), (200, ISSUED)]), "s3", &[], "Credential=issued/");
}

#[test]
fn azure_and_google_take_their_usual_variables() {
    let mock = Mock::scripted(&[(200, "")]);
    for (secret, expected) in
        [("AccountKey=a2V5cw==", "SharedKey me:"), ("SharedAccessSignature=sv=1&sig=abc", "sig=abc")]
    {
        let text = format!("AccountName=me;{secret};BlobEndpoint={};", mock.endpoint);
        signs_with(&mock, "az", &[("AZURE_STORAGE_CONNECTION_STRING", &text)], expected);
    }
    let short =
        [("AZURE_STORAGE_ACCOUNT", "me"), ("AZURE_STORAGE_KEY", "a2V5"), ("AZURE_STORAGE_ENDPOINT", &mock.endpoint)];
    signs_with(&mock, "az", &short, "SharedKey me:");
    signs_with(&mock, "gs", &[("GOOGLE_BEARER_TOKEN", "abc")], "Bearer abc");
}

#[test]
fn what_cannot_work_is_refused_by_name() {
    let mock = Mock::scripted(&[(500, "")]);
    let (sso, external) = (file("[default]\nsso_session = work"), file(r#"{"type": "external_account"}"#));
    for (scheme, name, value, cause) in [
        ("s3", "AWS_CONFIG_FILE", &*sso.1, Some("sso_session")),
        ("s3", "AWS_PROFILE", "absent", None),
        ("s3", "AWS_WEB_IDENTITY_TOKEN_FILE", &sso.1, Some("AWS_ROLE_ARN")),
        ("s3", "AWS_CONTAINER_CREDENTIALS_FULL_URI", &mock.endpoint, None),
        ("s3", "AWS_EC2_METADATA_DISABLED", "true", None),
        ("s3", "AWS_CA_BUNDLE", &sso.1, None),
        ("s3", "AWS_ENDPOINT_URL_S3", &mock.endpoint["http://".len()..], None),
        ("s3", "AWS_SESSION_TOKEN", "two\nlines", None),
        ("s3", "AWS_REGION", "two words", None),
        ("az", "AZURE_STORAGE_CONNECTION_STRING", "AccountName=me", None),
        ("az", "AZURE_CLIENT_CERTIFICATE_PATH", &sso.1, None),
        ("gs", "GOOGLE_APPLICATION_CREDENTIALS", &external.1, Some("\"external_account\" are not supported")),
    ] {
        let error = mock.open(scheme, "", &[(name, value)], Retries::Brief).err().expect(name).to_string();
        assert!(error.contains(cause.unwrap_or(name)), "{error}");
    }
}
