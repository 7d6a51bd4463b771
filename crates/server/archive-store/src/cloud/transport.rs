//! HTTP for `object_store`. Its own client limits the time of a whole request, which a large object on a slow link always exceeds.
//! This one fails only a request that has stopped making progress.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, IF_NONE_MATCH, RANGE};
use http::{HeaderMap, HeaderValue, Method};
use http_body_util::BodyExt;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientConfigKey as Key, ClientOptions};
use parking_lot::Mutex;
use reqwest::{Body, Certificate, Client, NoProxy, Proxy};
use tokio::time::{Instant, timeout, timeout_at};

use super::redact::describe;
use super::xml::{element, without_invalid_keys};

/// The progress of an upload is observed in steps of this size.
const CHUNK: usize = 64 << 10;
/// So many chunks may be in socket buffers, where their progress is invisible. Each is allowed a second to leave.
const BUFFERED_CHUNKS: usize = 128;
/// The largest reply, apart from a requested range.
const REPLY: usize = 64 << 20;

type AnyError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Clone, Debug, Default)]
pub struct Connector {
    /// Trusted in addition to the system's certificates.
    pub authorities: Vec<Certificate>,
    /// Whether the store can refuse to complete a multipart upload over an existing object.
    pub has_conditional_multipart: bool,
}

impl Connector {
    fn transport(&self, options: &ClientOptions) -> Result<Transport, AnyError> {
        let get = |key| options.get_config_value(&key);
        let is_on = |key| get(key).is_some_and(|value| is_true(&value));
        let duration = |key: Key| {
            humantime::parse_duration(&get(key).unwrap_or_default())
                .map_err(|error| format!("{}: {error}", key.as_ref()))
        };
        let (stall, connect) = (duration(Key::Timeout)?, duration(Key::ConnectTimeout)?);
        let mut authorities = self.authorities.clone();
        authorities.extend(Certificate::from_pem_bundle(get(Key::ProxyCaCertificate).unwrap_or_default().as_bytes())?);
        let build = |with_system: bool| {
            let mut builder = Client::builder()
                .user_agent(get(Key::UserAgent).unwrap_or_else(|| "rubellite".to_owned()))
                .http1_only()
                .https_only(!is_on(Key::AllowHttp))
                .connect_timeout(connect)
                .danger_accept_invalid_certs(is_on(Key::AllowInvalidCertificates));
            if let Some(url) = get(Key::ProxyUrl) {
                let excluded = get(Key::ProxyExcludes).and_then(|hosts| NoProxy::from_string(&hosts));
                builder = builder.proxy(Proxy::all(url)?.no_proxy(excluded));
            }
            match with_system {
                true => builder.tls_certs_merge(authorities.clone()).build(),
                false => builder.tls_certs_only(authorities.clone()).build(),
            }
        };
        // The first attempt fails on a system without certificates, which `http://` and a private CA do not need.
        let client = build(!is_on(Key::NoSystemCertificates)).or_else(|_| build(false))?;
        let stall = stall.min(Duration::from_secs(86_400));
        Ok(Transport { client, stall, has_conditional_multipart: self.has_conditional_multipart })
    }
}

/// The spellings that `object_store` accepts.
pub fn is_true(value: &str) -> bool {
    ["1", "true", "on", "yes", "y"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let transport = self.transport(options);
        transport.map(HttpClient::new).map_err(|source| object_store::Error::Generic { store: "HTTP client", source })
    }
}

#[derive(Debug)]
struct Transport {
    client: Client,
    /// The longest time without progress.
    stall: Duration,
    has_conditional_multipart: bool,
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut head, body) = request.into_parts();
        let has = |parameter: &str| head.uri.query().unwrap_or_default().split('&').any(|it| it.starts_with(parameter));
        if self.has_conditional_multipart && head.method == Method::POST && has("uploadId=") {
            head.headers.insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
        }
        let request = self.client.request(head.method.clone(), head.uri.to_string()).headers(head.headers.clone());
        let mut reply = self.send(request.build().map_err(failed)?, body.collect().await?.to_bytes()).await?;
        let mut body = self.receive(&mut reply, REPLY.saturating_add(range_len(&head.headers).unwrap_or(0))).await?;
        if !reply.status().is_success() {
            body = without_credentials(&body, &head.headers).into();
        } else if has("list-type=") {
            let listing = without_invalid_keys(&String::from_utf8_lossy(&body), "Contents", "Key");
            // `object_store` would take it for the last page.
            if element(&listing, "IsTruncated").is_some_and(|value| is_true(value.trim()))
                && element(&listing, "NextContinuationToken").is_none_or(str::is_empty)
            {
                let cause = "the store's listing is truncated, and has no continuation token";
                return Err(HttpError::new_boxed(HttpErrorKind::Decode, cause.into()));
            }
            body = listing.into();
        } else if has("comp=list") {
            body = without_invalid_keys(&String::from_utf8_lossy(&body), "Blob", "Name").into();
        }
        Ok(http::Response::from(reply).map(|_| body.into()))
    }
}

impl Transport {
    /// Returns when the head of the reply has arrived.
    async fn send(&self, mut request: reqwest::Request, body: Bytes) -> Result<reqwest::Response, HttpError> {
        let (stall, len) = (self.stall, body.len());
        let deadline = Arc::new(Mutex::new(Instant::now() + stall));
        *request.body_mut() = Some(if len <= CHUNK {
            body.into()
        } else {
            request.headers_mut().insert(CONTENT_LENGTH, len.into());
            let deadline = deadline.clone();
            Body::wrap_stream(futures_util::stream::iter((0..len.div_ceil(CHUNK)).map(move |index| {
                *deadline.lock() = Instant::now() + stall + Duration::from_secs(index.min(BUFFERED_CHUNKS) as u64);
                Ok::<_, Infallible>(body.slice(index * CHUNK..len.min((index + 1) * CHUNK)))
            })))
        });
        let mut reply = std::pin::pin!(self.client.execute(request));
        loop {
            let until = *deadline.lock();
            match timeout_at(until, &mut reply).await {
                Ok(reply) => return reply.map_err(failed),
                Err(_) if *deadline.lock() == until => return Err(self.stalled()),
                Err(_) => {}
            }
        }
    }

    async fn receive(&self, reply: &mut reqwest::Response, limit: usize) -> Result<Vec<u8>, HttpError> {
        let mut body = Vec::with_capacity(reply.content_length().unwrap_or(0).min(REPLY as u64) as usize);
        while let Some(chunk) = timeout(self.stall, reply.chunk()).await.map_err(|_| self.stalled())?.map_err(failed)? {
            if body.len() + chunk.len() > limit {
                return Err(HttpError::new_boxed(HttpErrorKind::Decode, "the reply is too long".into()));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }

    fn stalled(&self) -> HttpError {
        HttpError::new_boxed(HttpErrorKind::Interrupted, format!("timed out: no progress for {:?}", self.stall).into())
    }
}

/// The kind is `Interrupted` if another attempt may succeed.
fn failed(error: reqwest::Error) -> HttpError {
    let kind = if error.is_builder() { HttpErrorKind::Unknown } else { HttpErrorKind::Interrupted };
    let mut text = describe(&error.without_url());
    if text.contains("UnknownIssuer") {
        text += "; install the system's CA certificates, or name the store's CA in SSL_CERT_FILE";
    }
    HttpError::new_boxed(kind, text.into())
}

fn range_len(headers: &HeaderMap) -> Option<usize> {
    let (first, last) = headers.get(RANGE)?.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
    last.parse::<usize>().ok()?.checked_sub(first.parse().ok()?)
}

/// An error reply may quote the access key or the token of its request, whichever source they came from.
fn without_credentials(body: &[u8], request: &HeaderMap) -> String {
    let header = |name: &str| request.get(name).and_then(|value| value.to_str().ok());
    let authorization = header(AUTHORIZATION.as_str()).unwrap_or_default();
    let key = authorization.split_once("Credential=").and_then(|(_, rest)| rest.split('/').next());
    let secrets = [header("x-amz-security-token"), authorization.strip_prefix("Bearer "), key];
    // A shorter one could be part of an error code.
    let secrets = secrets.into_iter().flatten().filter(|secret| secret.len() >= 8);
    secrets.fold(String::from_utf8_lossy(body).into_owned(), |text, secret| text.replace(secret, "***"))
}
