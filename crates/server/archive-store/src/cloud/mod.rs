//! `s3://`, `gs://` and `az://`, through `object_store`. Each call runs on the calling thread.
//!
//! | Topic | Location |
//! |---|---|
//! | Endpoints and credentials | `settings/` |
//! | Timeouts and certificates | `transport.rs` |
//! | Which failures are repeated, and for how long | `failure.rs` |
//! | Conditional, resumed and abandoned uploads | `upload.rs` |

mod failure;
mod redact;
mod settings;
#[cfg(test)]
mod tests;
mod transport;
mod upload;
mod xml;

use std::io::Read;
use std::ops::Range;
use std::sync::OnceLock;

use archive::{Listing, Object, Replies, Requests, Store, StoreError};
use futures_util::StreamExt;
use futures_util::stream::{self, FuturesOrdered};
// It only configures the URL parser.
use idna_adapter as _;
use object_store::list::{PaginatedListOptions, PaginatedListResult};
use object_store::path::Path;
use object_store::{Error, ObjectStoreExt};
use tokio::runtime::{Builder, Runtime};

use self::failure::{Failure, Kind, Retrier};
pub use self::settings::Environment;
use self::settings::Service;
use self::upload::{Unfinished, Uploader};
use crate::sort::sorted;
use crate::{BadUrl, Retries};

/// The most requests, and about the most bytes, that are read ahead.
const AHEAD_REQUESTS: usize = 64;
const AHEAD_BYTES: u64 = 64 << 20;
/// S3 deletes so many objects with one request.
const BATCH: usize = 1000;

pub struct Bucket {
    service: Service,
    /// The path of the URL.
    prefix: String,
    /// What precedes each key in the bucket: nothing, or a path and `/`.
    root: OnceLock<String>,
    retrier: Retrier,
    unfinished: Unfinished,
    runtime: Runtime,
}

impl Bucket {
    pub fn open(
        scheme: &str,
        name: &str,
        prefix: &str,
        environment: Environment,
        retries: Retries,
    ) -> Result<Bucket, BadUrl> {
        // It fails only if a provider is installed already.
        #[expect(deprecated, reason = "ring has no post-quantum key exchange, but needs no further C library")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        Ok(Bucket {
            service: Service::new(scheme, name, environment)?,
            prefix: prefix.to_owned(),
            root: OnceLock::new(),
            retrier: Retrier::new(retries),
            unfinished: Unfinished::default(),
            runtime: Builder::new_current_thread().enable_all().build().map_err(settings::invalid)?,
        })
    }

    /// Earlier releases percent-encoded `~`, non-ASCII and some other characters of the path. Their archives stay where they are.
    async fn root(&self) -> Result<&str, Failure> {
        if let Some(root) = self.root.get() {
            return Ok(root);
        }
        let encoded = as_directory(Path::from(&*self.prefix).as_ref());
        let first = PaginatedListOptions { max_keys: Some(1), ..PaginatedListOptions::default() };
        let root = match Path::parse(&self.prefix).map(|path| as_directory(path.as_ref())) {
            Ok(literal) if literal != encoded => match self.page(&encoded, &first).await {
                Ok(page) if page.result.objects.is_empty() && page.page_token.is_none() => literal,
                Ok(_) => encoded,
                // A policy may allow only the literal path.
                Err(Failure { kind: Kind::Denied, .. }) => self.page(&literal, &first).await.map(|_| literal)?,
                Err(failure) => return Err(failure),
            },
            _ => encoded,
        };
        Ok(self.root.get_or_init(|| root))
    }

    async fn path(&self, key: &str) -> Result<Path, Failure> {
        Path::parse(format!("{}{key}", self.root().await?)).map_err(Failure::permanent)
    }

    async fn page(&self, prefix: &str, options: &PaginatedListOptions) -> Result<PaginatedListResult, Failure> {
        let prefix = Some(prefix).filter(|prefix| !prefix.is_empty());
        self.retrier.run(async || self.service.objects.list_paginated(prefix, options.clone()).await).await
    }

    async fn read(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        let path = self.path(key).await?;
        match self.retrier.run(async || self.service.objects.get_range(&path, range.clone()).await).await {
            Ok(bytes) => Ok(bytes.into()),
            Err(Failure { kind: Kind::Missing, .. }) => Err(StoreError::NotFound),
            Err(Failure { kind: Kind::BeyondEnd, .. }) => Ok(Vec::new()),
            Err(failure) => Err(failure.into()),
        }
    }

    async fn delete_batch(&self, keys: &[&str]) -> Result<(), Failure> {
        let mut paths = Vec::new();
        for key in keys {
            paths.push(Ok(self.path(key).await?));
        }
        let mut results = self.service.objects.delete_stream(stream::iter(paths).boxed());
        while let Some(result) = results.next().await {
            if !matches!(result, Err(Error::NotFound { .. })) {
                result?;
            }
        }
        Ok(())
    }

    fn uploader(&self) -> Uploader<'_> {
        Uploader { service: &self.service, retrier: &self.retrier, unfinished: &self.unfinished }
    }
}

fn as_directory(path: &str) -> String {
    if path.is_empty() { String::new() } else { format!("{path}/") }
}

impl Store for Bucket {
    fn put(&self, key: &str, len: u64, bytes: &mut dyn Read) -> Result<(), StoreError> {
        self.runtime.block_on(async { self.uploader().put(&self.path(key).await?, len, bytes).await })
    }

    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        self.runtime.block_on(self.read(key, range))
    }

    fn list<'a>(&'a self, directory: &str, after: &str, before: &str) -> Listing<'a> {
        let root = match self.runtime.block_on(self.root()) {
            Ok(root) => root,
            Err(failure) => return Box::new(std::iter::once(Err(failure.into()))),
        };
        let (prefix, is_ordered) = (format!("{root}{}", as_directory(directory)), self.service.lists_in_order);
        let offset = (is_ordered && !after.is_empty()).then(|| format!("{root}{after}"));
        let mut next = Some(PaginatedListOptions { offset, ..PaginatedListOptions::default() });
        let (after, before, mut last) = (after.to_owned(), before.to_owned(), String::new());
        let pages = std::iter::from_fn(move || {
            let options = next.take()?;
            let page = match self.runtime.block_on(self.page(&prefix, &options)) {
                Ok(page) => page,
                Err(failure) => return Some(vec![Err(failure.into())]),
            };
            let objects = page.result.objects.iter().filter_map(|meta| {
                Some(Object { key: meta.location.as_ref().strip_prefix(root)?.to_owned(), size: meta.size })
            });
            let mut objects = Vec::from_iter(objects.filter(|object| object.key > after));
            objects.sort_unstable();
            let page_token = page.page_token.filter(|token| !token.is_empty());
            // Some stores order directories in their own way, which does no harm.
            let directory = |key: &str| key.rsplit_once('/').map(|(directory, _)| directory.to_owned());
            let goes_back = objects.first().is_some_and(|it| it.key <= last && directory(&it.key) == directory(&last));
            if is_ordered && goes_back || page_token.is_some() && page_token == options.page_token {
                let cause = "the store repeats a page of its listing, or lists keys out of order";
                return Some(vec![Err(StoreError::Failed(cause.to_owned()))]);
            }
            objects.last().into_iter().for_each(|object| last.clone_from(&object.key));
            if page_token.is_some() && (last < before || !is_ordered) {
                next = Some(PaginatedListOptions { page_token, ..options });
            }
            Some(objects.into_iter().filter(|object| object.key < before).map(Ok).collect())
        });
        if is_ordered { Box::new(pages.flatten()) } else { sorted(pages.flatten()) }
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.delete_all(&[key])
    }

    fn delete_all(&self, keys: &[&str]) -> Result<(), StoreError> {
        for batch in keys.chunks(BATCH) {
            self.runtime.block_on(self.retrier.run(async || self.delete_batch(batch).await))?;
        }
        Ok(())
    }

    fn remove_abandoned(&self, directory: &str, before: i64) -> Result<usize, StoreError> {
        self.runtime.block_on(async {
            let prefix = format!("{}{}", self.root().await?, as_directory(directory));
            Ok(self.uploader().abort_abandoned(&prefix, before).await?)
        })
    }

    fn get_all<'a>(&'a self, mut requests: Requests<'a>) -> Replies<'a> {
        let (mut running, mut bytes) = (FuturesOrdered::new(), 0);
        Box::new(std::iter::from_fn(move || {
            while running.len() < AHEAD_REQUESTS
                && bytes < AHEAD_BYTES
                && let Some((key, range)) = requests.next()
            {
                let len = AHEAD_BYTES.min(range.end - range.start);
                bytes += len;
                running.push_back(async move { (len, self.read(&key, range).await) });
            }
            let (len, reply) = self.runtime.block_on(running.next())?;
            bytes -= len;
            Some(reply)
        }))
    }
}
