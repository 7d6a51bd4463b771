//! S3. Credentials come from the first of: keys in the environment, a web identity, a profile, the container, the instance.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential};
use object_store::client::HttpConnector;
use object_store::{ClientOptions, CredentialProvider, RetryConfig};
use reqwest::Certificate;

use super::{Environment, Service, invalid, is_plain, refuse};
use crate::BadUrl;
use crate::cloud::transport::Connector;

type Settings = BTreeMap<String, String>;

pub fn service(bucket: &str, mut environment: Environment, retry: RetryConfig) -> Result<Service, BadUrl> {
    let profile = Profile::of(&environment);
    let settings = profile.read();
    environment.alias("AWS_ENDPOINT_URL", "AWS_ENDPOINT");
    environment.alias("AWS_METADATA_ENDPOINT", "AWS_EC2_METADATA_SERVICE_ENDPOINT");
    environment.set_default("AWS_DEFAULT_REGION", settings.get("region"));
    environment.set_default("AWS_ENDPOINT_URL", settings.get("endpoint_url"));
    environment.set_default("AWS_CA_BUNDLE", settings.get("ca_bundle"));
    environment.set_default("AWS_REQUEST_CHECKSUM_CALCULATION", settings.get("request_checksum_calculation"));
    // Object Lock needs a checksum. This one is free, because the signature needs it too.
    if !environment.get("AWS_REQUEST_CHECKSUM_CALCULATION").is_some_and(|it| it.eq_ignore_ascii_case("when_required")) {
        environment.set_default("AWS_CHECKSUM_ALGORITHM", Some("sha256"));
    }
    let (mut builder, mut options) = (AmazonS3Builder::new(), ClientOptions::new());
    if uses_profile_keys(&mut environment, &profile.name, &settings)? {
        builder = builder.with_credentials(Arc::new(profile));
    }
    for (key, value) in environment.options("AWS_")? {
        match key {
            Key::Client(key) => options = options.with_config(key, value),
            key => builder = builder.with_config(key, value),
        }
    }
    if is_plain(builder.get_config_value(&Key::S3Endpoint).or_else(|| builder.get_config_value(&Key::Endpoint))) {
        options = options.with_allow_http(true);
    }
    let connector = Connector { authorities: authorities(&environment)?, has_conditional_multipart: true };
    let client = connector.connect(&options).map_err(invalid)?;
    let builder = builder.with_bucket_name(bucket).with_retry(retry).with_client_options(options);
    let s3 = builder.with_http_connector(connector).build().map_err(invalid)?;
    Ok(Service {
        objects: Box::new(s3.clone()),
        lists_in_order: !environment.is_on("AWS_S3_EXPRESS"),
        s3: (!environment.is_on("AWS_SKIP_SIGNATURE")).then_some((s3, client)),
    })
}

/// Chooses the source of credentials. `object_store` finds every other source in the environment.
fn uses_profile_keys(environment: &mut Environment, profile: &str, settings: &Settings) -> Result<bool, BadUrl> {
    const TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
    if environment.has("AWS_ACCESS_KEY_ID")
        || environment.has("AWS_SECRET_ACCESS_KEY")
        || environment.is_on("AWS_SKIP_SIGNATURE")
    {
        return Ok(false);
    }
    environment.set_default(TOKEN_FILE, settings.get("web_identity_token_file"));
    if environment.has(TOKEN_FILE) {
        environment.set_default("AWS_ROLE_ARN", settings.get("role_arn"));
        environment.set_default("AWS_ROLE_SESSION_NAME", settings.get("role_session_name"));
        return if environment.has("AWS_ROLE_ARN") {
            Ok(false)
        } else {
            refuse(format!("{TOKEN_FILE} needs AWS_ROLE_ARN"))
        };
    }
    let unsupported = ["role_arn", "sso_session", "sso_start_url", "login_session", "credential_process"];
    if let Some(source) = unsupported.iter().find(|name| settings.contains_key(**name)) {
        return refuse(format!(
            "the AWS profile {profile:?} uses {source}, which is not supported; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        ));
    }
    if settings.contains_key("aws_access_key_id") {
        return Ok(true);
    }
    if settings.is_empty() && profile != "default" {
        return refuse(format!("AWS_PROFILE: no readable credentials or config file has the profile {profile:?}"));
    }
    match ["RELATIVE_URI", "FULL_URI"].map(|name| environment.has(&format!("AWS_CONTAINER_CREDENTIALS_{name}"))) {
        [false, true] if !environment.has("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") => {
            refuse("AWS_CONTAINER_CREDENTIALS_FULL_URI is supported only with AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")
        }
        [false, false] if environment.is_on("AWS_EC2_METADATA_DISABLED") => {
            refuse("there are no AWS credentials, and AWS_EC2_METADATA_DISABLED is set")
        }
        _ => Ok(false),
    }
}

fn authorities(environment: &Environment) -> Result<Vec<Certificate>, BadUrl> {
    let Some(path) = environment.get("AWS_CA_BUNDLE") else { return Ok(Vec::new()) };
    match fs::read(path).map(|pem| Certificate::from_pem_bundle(&pem)) {
        Ok(Ok(certificates)) if !certificates.is_empty() => Ok(certificates),
        Ok(_) => refuse(format!("AWS_CA_BUNDLE: {path} is not a file of PEM certificates")),
        Err(error) => refuse(format!("AWS_CA_BUNDLE: {path}: {error}")),
    }
}

/// A section of the shared `config` and `credentials` files.
#[derive(Debug)]
struct Profile {
    name: String,
    /// The second overrides the first.
    files: [Option<PathBuf>; 2],
}

impl Profile {
    fn of(environment: &Environment) -> Profile {
        let name = environment.get("AWS_PROFILE").or(environment.get("AWS_DEFAULT_PROFILE")).unwrap_or("default");
        let files = [("AWS_CONFIG_FILE", ".aws/config"), ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")];
        Profile { name: name.to_owned(), files: files.map(|(variable, in_home)| environment.file(variable, in_home)) }
    }

    fn read(&self) -> Settings {
        let mut settings = Settings::new();
        for text in self.files.iter().flatten().filter_map(|file| fs::read_to_string(file).ok()) {
            let (mut is_wanted, mut is_nested) = (false, false);
            for line in text.lines().filter(|line| !line.trim().starts_with(['#', ';'])) {
                if let Some((section, _)) = line.trim().strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                    is_wanted = section.trim().trim_start_matches("profile ").trim() == self.name;
                    is_nested = false;
                } else if let Some((name, value)) = line.split_once('=')
                    && !(is_nested && line.starts_with([' ', '\t']))
                {
                    // Indented lines after `service =` are the settings of that service.
                    is_nested = value.trim().is_empty();
                    if is_wanted && !is_nested {
                        settings.insert(name.trim().to_ascii_lowercase(), value.trim().replace(char::is_control, ""));
                    }
                }
            }
        }
        settings
    }
}

#[async_trait]
impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    /// Reads the files for each request, so that rotated keys need no restart.
    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut settings = self.read();
        let token = settings.remove("aws_session_token");
        let mut required = |name| {
            let source = || format!("the AWS profile {:?} has no {name}", self.name).into();
            settings.remove(name).ok_or_else(|| object_store::Error::Generic { store: "S3", source: source() })
        };
        Ok(Arc::new(AwsCredential {
            key_id: required("aws_access_key_id")?,
            secret_key: required("aws_secret_access_key")?,
            token,
        }))
    }
}
