//! Azure Blob Storage.

use std::collections::BTreeMap;

use object_store::RetryConfig;
use object_store::azure::{AzureConfigKey as Key, MicrosoftAzureBuilder};

use super::{Environment, Service, invalid, is_plain, refuse};
use crate::BadUrl;
use crate::cloud::transport::Connector;

const CONNECTION_STRING: &str = "AZURE_STORAGE_CONNECTION_STRING";
const ACCOUNT: &str = "AZURE_STORAGE_ACCOUNT_NAME";
const ACCOUNT_KEY: &str = "AZURE_STORAGE_ACCOUNT_KEY";
const EMULATOR: &str = "AZURE_STORAGE_USE_EMULATOR";

pub fn service(container: &str, mut environment: Environment, retry: RetryConfig) -> Result<Service, BadUrl> {
    if let Some(text) = environment.get(CONNECTION_STRING).map(str::to_owned) {
        apply_connection_string(&mut environment, &text)?;
    }
    environment.alias(ACCOUNT, "AZURE_STORAGE_ACCOUNT");
    environment.alias(ACCOUNT_KEY, "AZURE_STORAGE_KEY");
    environment.alias("AZURE_MSI_ENDPOINT", "IDENTITY_ENDPOINT");
    let options = environment.options("AZURE_")?.into_iter();
    let mut builder =
        options.fold(MicrosoftAzureBuilder::new(), |builder, (key, value)| builder.with_config(key, value));
    let supported = [Key::AccessKey, Key::SasKey, Key::Token, Key::ClientSecret, Key::FederatedTokenFile];
    if let Some(name) = ["AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_PASSWORD"].iter().find(|name| environment.has(name))
        && supported.iter().all(|key| builder.get_config_value(key).is_none())
    {
        return refuse(format!("{name} is not supported; use an account key, a SAS token or AZURE_CLIENT_SECRET"));
    }
    if is_plain(builder.get_config_value(&Key::Endpoint)) {
        builder = builder.with_allow_http(true);
    }
    let builder = builder.with_container_name(container).with_retry(retry).with_http_connector(Connector::default());
    let objects = Box::new(builder.build().map_err(invalid)?);
    Ok(Service { objects, lists_in_order: !environment.is_on(EMULATOR), s3: None })
}

/// Variables that are set keep their values, and a string for another account than theirs is ignored.
fn apply_connection_string(environment: &mut Environment, text: &str) -> Result<(), BadUrl> {
    let pairs = text.split(';').filter_map(|pair| pair.split_once('='));
    let fields: BTreeMap<_, _> = pairs.map(|(name, value)| (name.trim().to_ascii_lowercase(), value.trim())).collect();
    let get = |name: &str| fields.get(name).copied();
    let account = get("accountname").or_else(|| get("blobendpoint")?.split_once("://")?.1.split('.').next());
    if environment.has(ACCOUNT) && environment.get(ACCOUNT) != account {
        return Ok(());
    }
    if get("usedevelopmentstorage").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        environment.set_default(EMULATOR, Some("true"));
        return Ok(());
    }
    let (key, signature) = (get("accountkey"), get("sharedaccesssignature"));
    let (Some(account), Some(_)) = (account, key.or(signature)) else {
        return refuse(format!(
            "{CONNECTION_STRING} needs AccountName or BlobEndpoint, and AccountKey or SharedAccessSignature"
        ));
    };
    let protocol = get("defaultendpointsprotocol").unwrap_or("https");
    let endpoint = format!("{protocol}://{account}.blob.{}", get("endpointsuffix").unwrap_or("core.windows.net"));
    environment.alias("AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT");
    environment.set_default("AZURE_STORAGE_ENDPOINT", get("blobendpoint").or(Some(&endpoint)));
    environment.set_default(ACCOUNT, Some(account));
    environment.set_default(ACCOUNT_KEY, key);
    environment.set_default("AZURE_STORAGE_SAS_KEY", signature);
    Ok(())
}
