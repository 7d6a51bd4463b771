//! `# TLS`: which certificates are in use, and how long they are still valid.

use super::Page;

pub fn write(page: &mut Page<'_>) {
    let now = page.server.engine.now().0 / 1000;
    let names = ["tls_server_cert", "tls_client_cert", "tls_ca_cert"];
    for (name, certificate) in names.into_iter().zip(page.server.host.certificates()) {
        let (serial, until) = certificate.unwrap_or(("none".to_owned(), now));
        page.field(&format!("{name}_serial"), serial);
        page.field(&format!("{name}_expires_in_seconds"), (until - now).max(0));
    }
}
