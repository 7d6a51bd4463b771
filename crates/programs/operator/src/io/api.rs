//! The Kubernetes API of one namespace, with objects as JSON.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Event;
use kube::api::{DeleteParams, GetParams, ListParams, Patch, PatchParams, Preconditions};
use kube::core::{Request, request};
use serde_json::Value;

use crate::names::{self, Names};
use crate::observed::{self, items};
use crate::problem::{Cause, Problem};
use crate::resource::Files;

pub const MANAGER: &str = "rubellite-operator";

/// Kind, API version and plural of a resource's objects.
const KINDS: [(&str, &str, &str); 8] = [
    ("Secret", "v1", "secrets"),
    ("Service", "v1", "services"),
    ("Pod", "v1", "pods"),
    ("PersistentVolumeClaim", "v1", "persistentvolumeclaims"),
    ("StatefulSet", "apps/v1", "statefulsets"),
    ("Deployment", "apps/v1", "deployments"),
    ("PodDisruptionBudget", "policy/v1", "poddisruptionbudgets"),
    ("NetworkPolicy", "networking.k8s.io/v1", "networkpolicies"),
];

impl From<kube::Error> for Problem {
    fn from(error: kube::Error) -> Problem {
        Cause::ApiError.with(if let kube::Error::Api(status) = error { status.message } else { error.to_string() })
    }
}

impl From<request::Error> for Problem {
    fn from(error: request::Error) -> Problem {
        Cause::ApiError.with(error.to_string())
    }
}

pub struct Api {
    pub client: kube::Client,
    pub namespace: String,
}

impl Api {
    /// With the API version.
    fn collection(&self, kind: &str) -> (Request, &'static str) {
        let (_, version, plural) = KINDS.iter().find(|(known, ..)| *known == kind).expect("a kind of KINDS");
        let root = if version.contains('/') { "apis" } else { "api" };
        (Request::new(format!("/{root}/{version}/namespaces/{}/{plural}", self.namespace)), version)
    }

    /// Everything with a resource's label, and the other claims of its pods. It is not cached, because a step must see
    /// the effect of the one before it.
    pub async fn objects_of(&self, names: &Names) -> Result<Vec<Value>, Problem> {
        let labelled = ListParams::default().labels(&format!("{}={}", names::INSTANCE, names.resource));
        let mut objects = try_join_all(KINDS.map(|(kind, ..)| self.list(kind, labelled.clone()))).await?.concat();
        // The operator's role may list claims, but not get them.
        let named =
            |name| self.list("PersistentVolumeClaim", ListParams::default().fields(&format!("metadata.name={name}")));
        let claims = try_join_all(observed::unlisted_claims(names, &objects).into_iter().map(named)).await?;
        objects.extend(claims.into_iter().flatten());
        Ok(objects)
    }

    async fn list(&self, kind: &str, params: ListParams) -> Result<Vec<Value>, Problem> {
        let list: Value = self.client.request(self.collection(kind).0.list(&params)?).await?;
        let mut objects: Vec<Value> = items(&list["items"]).cloned().collect();
        objects.iter_mut().for_each(|object| object["kind"] = kind.into());
        Ok(objects)
    }

    pub async fn get(&self, kind: &str, name: &str) -> Result<Option<Value>, Problem> {
        // A name from the spec becomes part of a URL.
        let is_part = |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        if !name.split('.').all(is_part) {
            return Ok(None);
        }
        optional(self.client.request(self.collection(kind).0.get(name, &GetParams::default())?).await)
    }

    /// The message of an object's latest Event, if that reports a failure.
    pub async fn latest_failure(&self, object: &Value) -> Result<Option<String>, Problem> {
        let params =
            ListParams::default().fields(&format!("involvedObject.uid={}", observed::text(&object["metadata"]["uid"])));
        let events = kube::Api::<Event>::namespaced(self.client.clone(), &self.namespace).list(&params).await?;
        let is_failure = |event: &Event| event.reason.as_ref().is_some_and(|reason| reason.contains("Failed"));
        let latest = events.into_iter().max_by_key(|event| (event.last_timestamp.clone(), is_failure(event)));
        Ok(latest.filter(is_failure).and_then(|event| event.message))
    }

    /// Server-side apply.
    pub async fn apply(&self, object: &Value, dry_run: bool) -> Result<Value, Problem> {
        let ((collection, version), mut body) = (self.collection(observed::text(&object["kind"])), object.clone());
        body["apiVersion"] = version.into();
        let params = PatchParams { dry_run, ..PatchParams::apply(MANAGER).force() };
        Ok(self.client.request(collection.patch(observed::name(object), &params, &Patch::Apply(body))?).await?)
    }

    pub async fn merge(&self, kind: &str, name: &str, patch: Value) -> Result<(), Problem> {
        let request = self.collection(kind).0.patch(name, &PatchParams::default(), &Patch::Merge(patch))?;
        optional(self.client.request(request).await).map(drop)
    }

    /// With a UID, a newer object of the same name is left alone.
    pub async fn delete(&self, kind: &str, name: &str, uid: Option<&String>) -> Result<(), Problem> {
        let params =
            DeleteParams::background().preconditions(Preconditions { uid: uid.cloned(), resource_version: None });
        optional(self.client.request(self.collection(kind).0.delete(name, &params)?).await).map(drop)
    }
}

fn optional(result: kube::Result<Value>) -> Result<Option<Value>, Problem> {
    match result {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// The name and the contents of a Secret.
pub fn decode(secret: &Value) -> (String, Files) {
    let data: BTreeMap<String, ByteString> = serde_json::from_value(secret["data"].clone()).unwrap_or_default();
    (observed::name(secret).to_owned(), data.into_iter().map(|(key, bytes)| (key, bytes.0)).collect())
}
