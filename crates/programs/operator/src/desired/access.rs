//! Certificates, users, and the Secrets that clients read. They are delivered also while the rest of the spec is invalid or paused.

use super::secrets::Secrets;
use super::users::acl_file;
use crate::names::{Names, PORT, SYSTEM_USER};
use crate::observed::Observed;
use crate::problem::Problem;
use crate::resource::{Files, Spec};

pub struct Access {
    /// A part of the Secret that the pods mount.
    pub mounted: Files,
    /// The Secrets of the default user and of the system user.
    pub connection: Files,
    pub system: Files,
    pub acl_marker: String,
    /// Why a part is still what it was.
    pub problem: Option<Problem>,
}

impl Access {
    pub fn new(spec: &Spec, secrets: &Secrets, observed: &Observed) -> Access {
        let (acl, mut mounted) = (acl_file(spec, secrets), secrets.certificates.files.clone());
        let client = |user, password| {
            let mut files = address(spec, &observed.names, user, password);
            files.extend(mounted.get("ca.crt").map(|bundle| ("ca.crt".to_owned(), bundle.clone())));
            files
        };
        let (secret, key) = secrets.default_password(spec);
        let password = secrets.key(secret, key);
        let mut connection = client("default", password.clone().unwrap_or_default());
        // An application may restart as soon as this Secret changes, so the servers get a new password first.
        let mut servers = observed.servers().filter(|member| member.answers());
        if password.is_err() || !servers.all(|member| member.report.users.contains(&acl.marker)) {
            let published = ["url", "password"].into_iter().filter_map(|key| secrets.published.get_key_value(key));
            connection.extend(published.map(|(key, value)| (key.clone(), value.clone())));
        }
        let system = client(SYSTEM_USER, secrets.system_password.as_bytes());
        mounted.insert("users.acl".to_owned(), acl.text.into_bytes());
        let problem = acl.problem.or(secrets.certificates.problem.clone());
        Access { mounted, connection, system, acl_marker: acl.marker, problem }
    }
}

fn address(spec: &Spec, names: &Names, user: &str, password: &[u8]) -> Files {
    let (scheme, host) = (if spec.tls.is_some() { "rediss" } else { "redis" }, names.service_host(&names.resource));
    let escape =
        |byte: &u8| if byte.is_ascii_alphanumeric() { char::from(*byte).to_string() } else { format!("%{byte:02X}") };
    let url = format!("{scheme}://{user}:{}@{host}:{PORT}", password.iter().map(escape).collect::<String>());
    let texts = [("url", url), ("host", host), ("port", PORT.to_string()), ("username", user.to_owned())];
    let mut files = Files::from(texts.map(|(key, text)| (key.to_owned(), text.into_bytes())));
    files.insert("password".to_owned(), password.to_vec());
    files
}
