//! Google Cloud Storage.

use object_store::RetryConfig;
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as Key};

use super::{Environment, Service, invalid, refuse};
use crate::BadUrl;
use crate::cloud::transport::Connector;

pub fn service(bucket: &str, environment: &Environment, retry: RetryConfig) -> Result<Service, BadUrl> {
    let account = environment.get("SERVICE_ACCOUNT").map(|path| (Key::ServiceAccount, path));
    let options = account.into_iter().chain(environment.options("GOOGLE_")?);
    let builder =
        options.fold(GoogleCloudStorageBuilder::new(), |builder, (key, value)| builder.with_config(key, value));
    match builder.with_bucket_name(bucket).with_retry(retry).with_http_connector(Connector::default()).build() {
        Ok(objects) => Ok(Service { objects: Box::new(objects), lists_in_order: true, s3: None }),
        Err(error) => match default_credentials_type(environment).as_deref() {
            None | Some("service_account" | "authorized_user") => Err(invalid(error)),
            Some(other) => refuse(format!(
                "Google credentials of the type {other:?} are not supported; set GOOGLE_APPLICATION_CREDENTIALS to a \
                 service account key, or use the metadata server"
            )),
        },
    }
}

fn default_credentials_type(environment: &Environment) -> Option<String> {
    let path =
        environment.file("GOOGLE_APPLICATION_CREDENTIALS", ".config/gcloud/application_default_credentials.json")?;
    let document: serde_json::Value = serde_json::from_slice(&std::fs::read(path).ok()?).ok()?;
    document["type"].as_str().map(str::to_owned)
}
