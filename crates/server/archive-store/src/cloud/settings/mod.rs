//! Endpoints and credentials, from the environment variables and files that each cloud's own tools read.
//!
//! A source of credentials that is configured but not supported is refused by name. Ignoring it would fall back to the instance
//! metadata service, and so to another identity.

mod aws;
mod azure;
mod google;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use object_store::aws::AmazonS3;
use object_store::client::HttpClient;
use object_store::list::PaginatedListStore;
use object_store::multipart::MultipartStore;
use object_store::{ObjectStore, RetryConfig};

use super::redact::describe;
use super::transport::is_true;
use crate::BadUrl;

pub trait Objects: ObjectStore + MultipartStore + PaginatedListStore {}

impl<T: ObjectStore + MultipartStore + PaginatedListStore> Objects for T {}

/// The client of one bucket.
pub struct Service {
    pub objects: Box<dyn Objects>,
    /// Whether a listing is sorted and can start after a key.
    pub lists_in_order: bool,
    /// Signs and sends the requests that only S3 needs.
    pub s3: Option<(AmazonS3, HttpClient)>,
}

impl Service {
    pub fn new(scheme: &str, bucket: &str, environment: Environment) -> Result<Service, BadUrl> {
        // `Retrier` repeats requests.
        let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };
        match scheme {
            "s3" => aws::service(bucket, environment, retry),
            "gs" => google::service(bucket, &environment, retry),
            "az" => azure::service(bucket, environment, retry),
            _ => Err(BadUrl::Scheme),
        }
    }
}

pub fn invalid(error: impl std::error::Error) -> BadUrl {
    BadUrl::Settings(describe(&error))
}

fn refuse<T>(cause: impl Into<String>) -> Result<T, BadUrl> {
    Err(BadUrl::Settings(cause.into()))
}

/// Environment variables. An empty one counts as unset, and white space around a value, as from a Kubernetes secret, is dropped.
pub struct Environment(BTreeMap<String, String>);

impl FromIterator<(String, String)> for Environment {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(variables: I) -> Self {
        let trimmed = variables.into_iter().map(|(name, value)| (name, value.trim().to_owned()));
        let mut variables: BTreeMap<_, _> = trimmed.collect();
        variables.retain(|_, value| !value.is_empty());
        Environment(variables)
    }
}

impl Environment {
    pub fn of_process() -> Environment {
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())).collect()
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    fn is_on(&self, name: &str) -> bool {
        self.get(name).is_some_and(is_true)
    }

    fn set_default(&mut self, name: &str, value: Option<impl Into<String>>) {
        if let Some(value) = value {
            self.0.entry(name.to_owned()).or_insert(value.into());
        }
    }

    /// Lets `other` stand for the variable `name`, which `object_store` knows.
    fn alias(&mut self, name: &str, other: &str) {
        self.set_default(name, self.0.get(other).cloned());
    }

    /// The file that a variable names, or else one in the home directory.
    fn file(&self, name: &str, in_home: &str) -> Option<PathBuf> {
        self.get(name).map(PathBuf::from).or_else(|| Some(Path::new(self.get("HOME")?).join(in_home)))
    }

    /// The variables of one cloud that `object_store` knows. It panics on a value that is invalid in a URL or a header.
    fn options<Key: FromStr>(&self, prefix: &str) -> Result<Vec<(Key, &str)>, BadUrl> {
        let mut options = Vec::new();
        for (name, value) in self.0.iter().filter(|(name, _)| name.starts_with(prefix)) {
            let Ok(key) = name.to_ascii_lowercase().parse() else { continue };
            let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
            if has(&["ENDPOINT", "BASE_URL", "FULL_URI", "AUTHORITY_HOST"]) && !has(&["_USE_"]) && !is_url(value) {
                return refuse(format!("{name} must be an http:// or https:// URL"));
            }
            let is_host_name = value.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c));
            let is_document = has(&["CERTIFICATE", "SERVICE_ACCOUNT_KEY"]);
            if has(&["REGION"]) && !is_host_name || !is_document && value.contains(char::is_control) {
                return refuse(format!("{name} contains an invalid character"));
            }
            options.push((key, &**value));
        }
        Ok(options)
    }
}

fn is_url(text: &str) -> bool {
    text.parse::<http::Uri>().is_ok()
        && reqwest::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

/// An endpoint that the user has given as `http://` needs no second permission.
fn is_plain(endpoint: Option<String>) -> bool {
    endpoint.is_some_and(|endpoint| endpoint.starts_with("http://"))
}
