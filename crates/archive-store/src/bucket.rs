//! `s3://`, `gs://` and `az://`, through `object_store`. Each call runs to its end on the calling thread.

use std::io::Read;
use std::ops::Range;
use std::time::Duration;

use archive::{Object, Store, StoreError};
use futures_util::TryStreamExt;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, Error, ObjectStore, ObjectStoreExt, PutMode, RetryConfig};
use tokio::runtime::{Builder, Runtime};

use crate::BadUrl;
use crate::redact::describe;

/// The least size of a part of an upload. Smaller objects are sent in one request.
const PART: u64 = 16 << 20;
/// S3 allows no more parts.
const PARTS: u64 = 10_000;

pub(crate) struct Bucket {
    store: PrefixStore<Box<dyn ObjectStore>>,
    runtime: Runtime,
}

fn failed(error: Error) -> StoreError {
    match error {
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => {
            StoreError::Failed(format!("the store refuses the credentials: {}", describe(&error)))
        }
        error => StoreError::Failed(describe(&error)),
    }
}

/// An endpoint that the user has given as `http://` needs no second permission.
fn is_plain(endpoint: Option<String>) -> bool {
    endpoint.is_some_and(|endpoint| endpoint.starts_with("http://"))
}

fn boxed(store: impl ObjectStore) -> Box<dyn ObjectStore> {
    Box::new(store)
}

impl Bucket {
    pub fn open(scheme: &str, name: &str, prefix: &str) -> Result<Bucket, BadUrl> {
        let settings = |error: &dyn std::error::Error| BadUrl::Settings(describe(error));
        // It fails only if a provider is installed already.
        #[expect(deprecated, reason = "ring has no post-quantum key exchange, but needs no further C library")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        // The archiver repeats what fails, and should report the failure soon.
        let retry = RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(10), ..RetryConfig::default() };
        let store = match scheme {
            _ if name.is_empty() => return Err(BadUrl::Scheme),
            "s3" => {
                let mut builder = AmazonS3Builder::from_env().with_bucket_name(name).with_retry(retry);
                let endpoint = builder.get_config_value(&AmazonS3ConfigKey::S3Endpoint);
                if is_plain(endpoint.or_else(|| builder.get_config_value(&AmazonS3ConfigKey::Endpoint))) {
                    builder = builder.with_config(AmazonS3ConfigKey::Client(ClientConfigKey::AllowHttp), "true");
                }
                builder.build().map(boxed)
            }
            "gs" => {
                let builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(name).with_retry(retry);
                builder.build().map(boxed)
            }
            "az" => {
                let mut builder = MicrosoftAzureBuilder::from_env().with_container_name(name).with_retry(retry);
                if is_plain(builder.get_config_value(&AzureConfigKey::Endpoint)) {
                    builder = builder.with_allow_http(true);
                }
                builder.build().map(boxed)
            }
            _ => return Err(BadUrl::Scheme),
        };
        let store = PrefixStore::new(store.map_err(|error| settings(&error))?, Path::from(prefix));
        let runtime = Builder::new_current_thread().enable_all().build().map_err(|error| settings(&error))?;
        Ok(Bucket { store, runtime })
    }

    /// The stores have no conditional form of this. Only bases are large, and no two have the same name.
    async fn put_parts(&self, path: &Path, len: u64, bytes: &mut dyn Read) -> Result<(), StoreError> {
        let mut upload = self.store.put_multipart(path).await.map_err(failed)?;
        let size = PART.max(len.div_ceil(PARTS));
        let result = async {
            for _ in 0..len.div_ceil(size) {
                upload.put_part(take(bytes, size)?.into()).await.map_err(failed)?;
            }
            upload.complete().await.map(drop).map_err(failed)
        };
        let result = result.await;
        if result.is_err() {
            let _ = upload.abort().await;
        }
        result
    }
}

fn take(bytes: &mut dyn Read, len: u64) -> Result<Vec<u8>, StoreError> {
    let mut part = Vec::with_capacity(len as usize);
    Read::take(bytes, len).read_to_end(&mut part).map_err(|error| StoreError::Failed(error.to_string()))?;
    Ok(part)
}

impl Store for Bucket {
    fn put(&self, key: &str, len: u64, bytes: &mut dyn Read) -> Result<(), StoreError> {
        let path = Path::from(key);
        if len > PART {
            return self.runtime.block_on(self.put_parts(&path, len, bytes));
        }
        let put = self.store.put_opts(&path, take(bytes, len)?.into(), PutMode::Create.into());
        match self.runtime.block_on(put) {
            // `object_store` reports every 409 like this, although S3 means "not stored, try again".
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. })
                if self.runtime.block_on(self.store.head(&path)).is_ok() =>
            {
                Err(StoreError::Exists)
            }
            result => result.map(drop).map_err(failed),
        }
    }

    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        let path = Path::from(key);
        self.runtime.block_on(async {
            match self.store.get_range(&path, range.clone()).await {
                Ok(bytes) => Ok(bytes.into()),
                Err(Error::NotFound { .. }) => Err(StoreError::NotFound),
                // A range that starts after the end of a truncated object is an error of its own.
                Err(error) if error.to_string().contains("416") => match self.store.head(&path).await {
                    Ok(meta) if meta.size <= range.start => Ok(Vec::new()),
                    _ => Err(failed(error)),
                },
                Err(error) => Err(failed(error)),
            }
        })
    }

    fn list(&self, directory: &str, after: &str) -> Result<Vec<Object>, StoreError> {
        let directory = Path::from(directory);
        self.runtime.block_on(async {
            let listing = match after {
                "" => self.store.list(Some(&directory)),
                after => self.store.list_with_offset(Some(&directory), &Path::from(after)),
            };
            let objects = listing.map_ok(|meta| Object { key: meta.location.into(), size: meta.size });
            objects.try_collect().await.map_err(failed)
        })
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        let path = Path::from(key);
        match self.runtime.block_on(async { self.store.delete(&path).await }) {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(failed(error)),
        }
    }
}
