//! TLS: certificates, protocols, and which links use it.

use super::INT_MAX;
use crate::kind::{YES_NO, anything, choice, int, only_empty, optional_text};

const ONE_CERTIFICATE: &str = "Any value is refused. A server has one certificate.";

choice! {
    /// Whether clients must show a certificate.
    AuthClients {
        No = "no",
        Yes = "yes",
        /// One that is shown must be valid.
        Optional = "optional",
    }
}

choice! {
    /// Which part of a client's certificate names its user.
    AuthClientsUser {
        CommonName = "CN",
        Uri = "URI",
        Off = "off",
    }
}

section! {
    /// TLS.
    Tls in tls;

    /// TLS port; 0 disables it.
    port: u16 = 0 => "tls-port", int(0, 65535), [per_process], takes Listeners;
    /// Maximum TLS sessions cached for resumption.
    session_cache_size: u32 = 20480 => "tls-session-cache-size", int(0, INT_MAX), takes Tls;
    /// Seconds for which a TLS session can be resumed.
    session_cache_timeout: u32 = 300 => "tls-session-cache-timeout", int(0, INT_MAX), takes Tls;
    /// Seconds between checks for changed certificate files; 0 disables reloading.
    auto_reload_interval: u32 = 0 => "tls-auto-reload-interval", int(0, INT_MAX), takes Tls;
    /// Use TLS on the cluster bus and for `MIGRATE`.
    cluster: bool = false => "tls-cluster", YES_NO, takes Tls;
    /// Use TLS on replication links and Sentinel connections.
    replication: bool = false => "tls-replication", YES_NO, takes Tls;
    /// Whether clients must present a certificate.
    auth_clients: AuthClients = AuthClients::Yes => "tls-auth-clients", choice(), takes Tls;
    /// Certificate field that authenticates a client as the ACL user of that name.
    auth_clients_user: AuthClientsUser = AuthClientsUser::Off => "tls-auth-clients-user", choice(), takes Tls;
    /// Prefer the server's cipher order.
    prefer_server_ciphers: bool = false => "tls-prefer-server-ciphers", YES_NO, takes Tls;
    /// Allow TLS session resumption.
    session_caching: bool = true => "tls-session-caching", YES_NO, takes Tls;
    /// Server certificate.
    cert_file: Option<Vec<u8>> = None => "tls-cert-file", optional_text(anything), [volatile, per_host], takes Tls;
    /// Private key for `tls-cert-file`.
    key_file: Option<Vec<u8>> = None => "tls-key-file", optional_text(anything), [volatile, per_host], takes Tls;
    /// Passphrase of `tls-key-file`.
    key_file_pass: Option<Vec<u8>> = None => "tls-key-file-pass", optional_text(anything), [sensitive, per_host],
        takes Tls;
    /// Certificate for outgoing connections to other servers.
    client_cert_file: Option<Vec<u8>> = None => "tls-client-cert-file", optional_text(anything), [volatile, per_host],
        takes Tls;
    /// Private key for `tls-client-cert-file`.
    client_key_file: Option<Vec<u8>> = None => "tls-client-key-file", optional_text(anything), [volatile, per_host],
        takes Tls;
    /// Passphrase of `tls-client-key-file`.
    client_key_file_pass: Option<Vec<u8>> = None => "tls-client-key-file-pass", optional_text(anything),
        [sensitive, per_host],
        takes Tls;
    /// Diffie-Hellman parameters.
    dh_params_file: Option<Vec<u8>> = None => "tls-dh-params-file", optional_text(anything), [volatile, per_host],
        accepted "Only elliptic-curve key exchange is supported.";
    /// File of trusted CA certificates.
    ca_cert_file: Option<Vec<u8>> = None => "tls-ca-cert-file", optional_text(anything), [volatile, per_host],
        takes Tls;
    /// Directory of trusted CA certificates.
    ca_cert_dir: Option<Vec<u8>> = None => "tls-ca-cert-dir", optional_text(anything), [volatile, per_host], takes Tls;
    /// TLS versions to enable.
    protocols: Option<Vec<u8>> = None => "tls-protocols", optional_text(anything), takes Tls;
    /// Ciphers for TLS 1.2.
    ciphers: Option<Vec<u8>> = None => "tls-ciphers", optional_text(anything), takes Tls;
    /// Cipher suites for TLS 1.3.
    ciphersuites: Option<Vec<u8>> = None => "tls-ciphersuites", optional_text(anything), takes Tls;
    /// TLS connections accepted per event loop iteration.
    max_new_connections_per_cycle: u32 = 1 => "max-new-tls-connections-per-cycle", int(1, 1000),
        accepted "TLS handshakes run on separate threads.";
    /// Names of which another server's certificate must have one.
    expected_peer_name: Option<Vec<u8>> = None => "tls-expected-peer-name", optional_text(only_empty),
        accepted "Any value is refused. Use a CA that signs only this deployment's certificates.";
    /// Key exchange groups.
    groups: Option<Vec<u8>> = None => "tls-groups", optional_text(only_empty),
        accepted "Any value is refused. The groups are X25519, P-256, P-384 and P-521.";
    /// A second server certificate, of another algorithm.
    alt_cert_file: Option<Vec<u8>> = None => "tls-alt-cert-file", optional_text(only_empty), [per_host],
        accepted ONE_CERTIFICATE;
    /// Private key for `tls-alt-cert-file`.
    alt_key_file: Option<Vec<u8>> = None => "tls-alt-key-file", optional_text(only_empty), [per_host],
        accepted ONE_CERTIFICATE;
    /// Passphrase of `tls-alt-key-file`.
    alt_key_file_pass: Option<Vec<u8>> = None => "tls-alt-key-file-pass", optional_text(only_empty),
        [sensitive, per_host], accepted ONE_CERTIFICATE;
}
