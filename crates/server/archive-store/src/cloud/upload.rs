//! Creates objects. A large one is sent in parts, and the next attempt after a failure skips the parts that have arrived.
//!
//! Google and Azure complete such an upload without a condition. That is harmless, because the name of a base or a log determines
//! its contents.

use std::collections::{BTreeSet, VecDeque};
use std::io::Read;
use std::time::{Duration, Instant};

use archive::{Checksum, StoreError};
use http::{Method, Request, StatusCode};
use object_store::client::HttpRequestBody;
use object_store::multipart::PartId;
use object_store::path::Path;
use object_store::signer::{SignedUrlOptions, Signer};
use object_store::{MultipartId, ObjectStoreExt, PutMode, PutPayload};
use parking_lot::Mutex;

use super::failure::{Failure, Kind, Retrier};
use super::settings::Service;
use super::xml;

/// The least size of a part. Smaller objects are sent in one request.
pub const PART: u64 = 8 << 20;
/// S3 allows no more parts.
const PARTS: u64 = 10_000;
/// The most interrupted uploads that are kept for another attempt.
const KEPT: usize = 4;
/// An interrupted upload counts as abandoned after this time without another attempt.
const IDLE: Duration = Duration::from_secs(3600);

struct Multipart {
    path: Path,
    id: MultipartId,
    /// The parts that the store has, each with its checksum.
    parts: Vec<(PartId, String)>,
}

/// The multipart uploads of this process.
#[derive(Default)]
pub struct Unfinished {
    running: Mutex<BTreeSet<Path>>,
    /// With the time of the interruption, the oldest first.
    interrupted: Mutex<VecDeque<(Multipart, Instant)>>,
}

impl Unfinished {
    fn take(&self, path: &Path) -> Option<Multipart> {
        let mut interrupted = self.interrupted.lock();
        let index = interrupted.iter().position(|(upload, _)| upload.path == *path)?;
        Some(interrupted.remove(index)?.0)
    }

    fn is_wanted(&self, path: &Path) -> bool {
        self.running.lock().contains(path)
            || self.interrupted.lock().iter().any(|(upload, since)| upload.path == *path && since.elapsed() < IDLE)
    }

    /// Returns the upload that has to make room.
    fn keep(&self, upload: Multipart) -> Option<Multipart> {
        let mut interrupted = self.interrupted.lock();
        interrupted.push_back((upload, Instant::now()));
        if interrupted.len() > KEPT { Some(interrupted.pop_front()?.0) } else { None }
    }
}

pub struct Uploader<'a> {
    pub service: &'a Service,
    pub retrier: &'a Retrier,
    pub unfinished: &'a Unfinished,
}

impl Uploader<'_> {
    pub async fn put(&self, path: &Path, len: u64, bytes: &mut dyn Read) -> Result<(), StoreError> {
        let created = if len <= PART {
            let payload = PutPayload::from(read(bytes, len)?);
            let put = async || self.service.objects.put_opts(path, payload.clone(), PutMode::Create.into()).await;
            self.retrier.run(async || self.is_created(path, put().await).await).await
        } else {
            self.unfinished.running.lock().insert(path.clone());
            let created = self.put_parts(path, len, bytes).await;
            self.unfinished.running.lock().remove(path);
            created
        };
        if created? { Ok(()) } else { Err(StoreError::Exists) }
    }

    /// Interprets the reply to a conditional write. False means that the object has been seen to exist.
    async fn is_created<T>(&self, path: &Path, reply: object_store::Result<T>) -> Result<bool, Failure> {
        let Err(failure) = reply.map_err(Failure::from) else { return Ok(true) };
        // An upload whose completion lost its reply is missing at the next attempt.
        if !matches!(failure.kind, Kind::Conflict | Kind::Missing) {
            return Err(failure);
        }
        match self.service.objects.head(path).await.map_err(Failure::from) {
            Ok(_) => Ok(false),
            Err(other) if other.kind != Kind::Missing => Err(other),
            // By 409, S3 means "not stored, try again".
            Err(_) if failure.kind == Kind::Conflict => Err(Failure { kind: Kind::Contended, ..failure }),
            Err(_) => Err(failure),
        }
    }

    async fn put_parts(&self, path: &Path, len: u64, bytes: &mut dyn Read) -> Result<bool, Failure> {
        let objects = &self.service.objects;
        let mut upload = match self.unfinished.take(path) {
            Some(upload) => upload,
            None if objects.head(path).await.is_ok() => return Ok(false),
            None => {
                let id = self.retrier.run(async || objects.create_multipart(path).await).await?;
                Multipart { path: path.clone(), id, parts: Vec::new() }
            }
        };
        let created = self.finish(&mut upload, len, bytes).await;
        let useless = match &created {
            Ok(true) => None,
            Err(Failure { kind: Kind::Busy | Kind::Unreachable | Kind::Denied, .. }) if !upload.parts.is_empty() => {
                self.unfinished.keep(upload)
            }
            _ => Some(upload),
        };
        if let Some(upload) = useless {
            // If this fails too, `abort_abandoned` finds it.
            let _ = objects.abort_multipart(&upload.path, &upload.id).await;
        }
        created
    }

    async fn finish(&self, upload: &mut Multipart, len: u64, bytes: &mut dyn Read) -> Result<bool, Failure> {
        let (objects, size) = (&self.service.objects, PART.max(len.div_ceil(PARTS)));
        let Multipart { path, id, parts } = upload;
        let count = len.div_ceil(size) as usize;
        for index in 0..count {
            let (part, mut checksum) = (read(bytes, size.min(len - index as u64 * size))?, Checksum::default());
            checksum.update(&part);
            if parts.get(index).is_none_or(|(_, sent)| *sent != checksum.finish()) {
                parts.truncate(index);
                let payload = PutPayload::from(part);
                let sent = self.retrier.run(async || objects.put_part(path, id, index, payload.clone()).await).await?;
                parts.push((sent, checksum.finish()));
            }
        }
        let ids = || parts[..count].iter().map(|(id, _)| id.clone()).collect();
        self.retrier.run(async || self.is_created(path, objects.complete_multipart(path, id, ids()).await).await).await
    }

    /// Aborts up to 1,000 multipart uploads in S3, which bills their parts but does not list them as objects.
    pub async fn abort_abandoned(&self, prefix: &str, before: i64) -> Result<usize, Failure> {
        let Some((signer, client)) = &self.service.s3 else { return Ok(0) };
        // `object_store` has no call for this listing.
        let query = SignedUrlOptions::new().with_query([("prefix", prefix), ("uploads", "")]);
        let url = signer.signed_url_opts(Method::GET, &Path::default(), Duration::from_secs(900), &query).await?;
        let request = Request::get(url.as_str()).body(HttpRequestBody::empty()).map_err(Failure::permanent)?;
        let reply = client.execute(request).await.map_err(Failure::permanent)?;
        if !reply.status().is_success() {
            let kind = if reply.status() == StatusCode::FORBIDDEN { Kind::Denied } else { Kind::Permanent };
            return Err(Failure { kind, text: format!("ListMultipartUploads: {}", reply.status()) });
        }
        let body = reply.into_body().bytes().await.map_err(Failure::permanent)?;
        let listing: xml::Uploads = quick_xml::de::from_reader(&body[..]).map_err(Failure::permanent)?;
        let mut aborted = 0;
        for upload in listing.uploads {
            let Ok(path) = Path::parse(&upload.key) else { continue };
            let is_old = upload.key.starts_with(prefix) && upload.began().is_none_or(|began| began < before);
            if is_old && !self.unfinished.is_wanted(&path) {
                self.unfinished.take(&path);
                match self
                    .retrier
                    .run(async || self.service.objects.abort_multipart(&path, &upload.upload_id).await)
                    .await
                {
                    Ok(()) => aborted += 1,
                    Err(Failure { kind: Kind::Missing, .. }) => {}
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(aborted)
    }
}

fn read(bytes: &mut dyn Read, len: u64) -> Result<Vec<u8>, Failure> {
    let mut part = vec![0; len as usize];
    bytes.read_exact(&mut part).map_err(Failure::permanent)?;
    Ok(part)
}
