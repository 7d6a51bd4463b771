//! What a failed request means, and whether to repeat it.

use std::error::Error as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use archive::StoreError;
use object_store::Error;
use object_store::client::{HttpError, HttpErrorKind};
use parking_lot::Mutex;

use super::redact::describe;
use super::xml::element;
use crate::Retries;

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
const BRIEF_RETRIES: u32 = 3;
const BRIEF: Duration = Duration::from_secs(10);
const PATIENT: Duration = Duration::from_secs(600);
/// The least time between two reports of a wait.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// The object or the multipart upload does not exist.
    Missing,
    /// A conditional write was refused. That alone does not prove that the object exists.
    Conflict,
    /// A conditional write was refused, and the object does not exist. A multipart upload has to start over.
    Contended,
    /// The range starts after the end of the object.
    BeyondEnd,
    Denied,
    /// There is no space, or a quota is used up.
    Full,
    /// The store has asked for another attempt.
    Busy,
    /// There was no complete reply.
    Unreachable,
    Permanent,
}

#[derive(Debug)]
pub struct Failure {
    pub kind: Kind,
    pub text: String,
}

impl Failure {
    pub fn permanent(error: impl std::error::Error) -> Failure {
        Failure { kind: Kind::Permanent, text: describe(&error) }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        // The outer text may name a thousand keys, or claim that the object exists.
        let cause = error.source().unwrap_or(&error);
        // `object_store` exposes the status and the body only as text.
        let (full, text) = (cause.to_string(), describe(cause));
        let status = full.split_once("status code: ").and_then(|(_, rest)| rest.get(..3)?.parse::<u16>().ok());
        // The second form is that of one key in a batch delete.
        let code = element(&full, "Code").or_else(|| Some(full.split_once("(code: ")?.1.split_once(')')?.0));
        let mut causes = std::iter::successors(error.source(), |cause| (*cause).source());
        let transport = causes.find_map(|cause| cause.downcast_ref::<HttpError>()).map(HttpError::kind);
        let kind = match (status, code.unwrap_or_default()) {
            (_, "NoSuchBucket" | "ContainerNotFound") => {
                return Failure { kind: Kind::Permanent, text: format!("the bucket does not exist: {text}") };
            }
            _ if matches!(error, Error::NotFound { .. }) => Kind::Missing,
            (Some(507), _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => Kind::Full,
            (Some(401 | 403), _) | (_, "AccessDenied" | "403" | "BlobImmutableDueToPolicy") => Kind::Denied,
            (Some(304 | 409 | 412), _) => Kind::Conflict,
            (Some(416), _) => Kind::BeyondEnd,
            (Some(408 | 429 | 500 | 502..), _) | (_, "InternalError" | "SlowDown" | "RequestTimeout") => Kind::Busy,
            _ if transport == Some(HttpErrorKind::Interrupted) => Kind::Unreachable,
            _ => Kind::Permanent,
        };
        Failure { kind, text }
    }
}

impl From<Failure> for StoreError {
    fn from(Failure { kind, text }: Failure) -> StoreError {
        match kind {
            Kind::Denied => StoreError::Denied(format!("the store refuses the credentials: {text}")),
            Kind::Full => StoreError::Full(text),
            _ => StoreError::Failed(text),
        }
    }
}

/// Repeats requests. That is safe for all of them, because objects never change.
pub struct Retrier {
    retries: Retries,
    /// Until then a failure is more likely a wrong endpoint than an outage.
    has_replied: AtomicBool,
    reported: Mutex<Option<Instant>>,
}

impl Retrier {
    pub fn new(retries: Retries) -> Retrier {
        Retrier { retries, has_replied: AtomicBool::new(false), reported: Mutex::new(None) }
    }

    pub async fn run<T, E: Into<Failure>>(&self, request: impl AsyncFn() -> Result<T, E>) -> Result<T, Failure> {
        let (began, mut pause, mut failures) = (Instant::now(), FIRST_PAUSE, 0);
        loop {
            let result: Result<T, Failure> = request().await.map_err(Into::into);
            if !matches!(result, Err(Failure { kind: Kind::Unreachable, .. })) {
                self.has_replied.store(true, Ordering::Relaxed);
            }
            let Err(Failure { kind: Kind::Busy | Kind::Contended | Kind::Unreachable, text }) = &result else {
                return result;
            };
            failures += 1;
            match self.retries {
                _ if failures <= BRIEF_RETRIES && began.elapsed() < BRIEF => {}
                Retries::Patient(report) if self.has_replied.load(Ordering::Relaxed) && began.elapsed() < PATIENT => {
                    let mut reported = self.reported.lock();
                    if reported.is_none_or(|time| time.elapsed() > REPORT_INTERVAL) {
                        *reported = Some(Instant::now());
                        report(&StoreError::Failed(text.clone()));
                    }
                }
                _ => return result,
            }
            // The jitter keeps parallel requests from returning together.
            tokio::time::sleep(pause * (50 + (runtime::entropy::seed() % 50) as u32) / 100).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }
}
