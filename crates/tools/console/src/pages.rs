//! What stands behind which path.

use std::sync::Arc;

use serde_json::{Value as Json, json};

use crate::ask;
use crate::consumers;
use crate::edit::{self, Edit};
use crate::error::Error;
use crate::failover;
use crate::heavy;
use crate::http::{Request, Response};
use crate::json;
use crate::keys::{self, Search};
use crate::link::Link;
use crate::live::{Feeds, Subject};
use crate::permit::Permit;
use crate::plans::{Plans, Wish};
use crate::prefixes::Scans;
use crate::purge::Purge;
use crate::syntax;
use crate::target::Target;
use crate::value::{self, Part};
use crate::view;
use crate::viewer::{self, Source};
use crate::watch::{Watch, now};

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The files of the page, and of its chart library.
const FILES: &[(&str, &str, &str)] = &[
    ("/", "text/html; charset=utf-8", include_str!("page/index.html")),
    ("/style.css", "text/css; charset=utf-8", include_str!("page/style.css")),
    ("/icon.svg", "image/svg+xml", include_str!("page/icon.svg")),
    ("/address.js", SCRIPT, include_str!("page/address.js")),
    ("/api.js", SCRIPT, include_str!("page/api.js")),
    ("/charts.js", SCRIPT, include_str!("page/charts.js")),
    ("/commands.js", SCRIPT, include_str!("page/commands.js")),
    ("/consumers.js", SCRIPT, include_str!("page/consumers.js")),
    ("/dataset.js", SCRIPT, include_str!("page/dataset.js")),
    ("/dialog.js", SCRIPT, include_str!("page/dialog.js")),
    ("/document.js", SCRIPT, include_str!("page/document.js")),
    ("/draw.js", SCRIPT, include_str!("page/draw.js")),
    ("/edit.js", SCRIPT, include_str!("page/edit.js")),
    ("/format.js", SCRIPT, include_str!("page/format.js")),
    ("/health.js", SCRIPT, include_str!("page/health.js")),
    ("/keys.js", SCRIPT, include_str!("page/keys.js")),
    ("/live.js", SCRIPT, include_str!("page/live.js")),
    ("/main.js", SCRIPT, include_str!("page/main.js")),
    ("/now.js", SCRIPT, include_str!("page/now.js")),
    ("/plans.js", SCRIPT, include_str!("page/plans.js")),
    ("/prefixes.js", SCRIPT, include_str!("page/prefixes.js")),
    ("/prompt.js", SCRIPT, include_str!("page/prompt.js")),
    ("/purge.js", SCRIPT, include_str!("page/purge.js")),
    ("/series.js", SCRIPT, include_str!("page/series.js")),
    ("/sites.js", SCRIPT, include_str!("page/sites.js")),
    ("/slots.js", SCRIPT, include_str!("page/slots.js")),
    ("/timeline.js", SCRIPT, include_str!("page/timeline.js")),
    ("/topology.js", SCRIPT, include_str!("page/topology.js")),
    ("/tree.js", SCRIPT, include_str!("page/tree.js")),
    ("/value.js", SCRIPT, include_str!("page/value.js")),
    ("/viewer.js", SCRIPT, include_str!("page/viewer.js")),
    ("/uplot.js", SCRIPT, include_str!("../vendor/uplot/uPlot.iife.min.js")),
    ("/uplot.css", "text/css; charset=utf-8", include_str!("../vendor/uplot/uPlot.min.css")),
    ("/uplot-license.txt", "text/plain; charset=utf-8", include_str!("../vendor/uplot/LICENSE")),
];

/// What somebody who has been let in sees, and may do.
pub struct Room {
    pub watch: Arc<Watch>,
    permit: Permit,
    plans: Plans,
    feeds: Feeds,
    scans: Scans,
    /// Where to go who is outside again; empty if the terminal tells that.
    entrance: &'static str,
}

impl Room {
    pub fn new(watch: Arc<Watch>, may_write: bool, entrance: &'static str) -> Room {
        let remedy = if entrance.is_empty() { "Start it with --write" } else { "Log in again with Allow changes" };
        let permit = Permit::new(may_write, remedy);
        Room { watch, permit, plans: Plans::default(), feeds: Feeds::default(), scans: Scans::default(), entrance }
    }

    pub fn may_write(&self) -> bool {
        self.permit.may_write()
    }
}

/// A file of the page, if there is one at this path.
pub fn file(path: &str) -> Option<Response> {
    let (_, kind, text) = FILES.iter().find(|(own, ..)| *own == path)?;
    Some(Response::new(200, kind, *text))
}

/// Answers an authenticated request; `path` is the one below the secret prefix.
pub fn answer(room: &Room, path: &str, request: &Request) -> Response {
    if let Some(response) = file(path) {
        return response;
    }
    room.watch.look();
    let target = match target(&room.watch, request) {
        Ok(target) => target,
        Err(why) => return respond(Some(Err(why))),
    };
    match (path, request.method.as_str()) {
        ("/api/download", "GET") => match read_value(&target, request, Ok, viewer::bytes) {
            Ok(bytes) => Response::new(200, "application/octet-stream", bytes),
            Err(why) => respond(Some(Err(why))),
        },
        _ => respond(question(room, &target, path, request)),
    }
}

fn respond(reply: Option<Result<Json, Error>>) -> Response {
    let (status, json) = match reply {
        Some(Ok(json)) => (200, json),
        Some(Err(why)) => (400, json!({ "error": why.to_string() })),
        None => (404, json!({ "error": "not found" })),
    };
    Response::new(status, "application/json", json::to_string(json))
}

fn question(room: &Room, target: &Target<'_>, path: &str, request: &Request) -> Option<Result<Json, Error>> {
    let Room { watch, permit, plans, feeds, scans, .. } = room;
    let (node, change) = (target.node, &Target { is_change: true, ..*target });
    let wants_confirmation = request.parameter("confirm") == "ask";
    Some(match (path, request.method.as_str()) {
        ("/api/about", "GET") => Ok(about(room)),
        ("/api/state", "GET") => {
            let board = watch.board();
            Ok(view::state(&board, now(), plans.show(&board)))
        }
        ("/api/now", "GET") => Ok(view::now(&watch.board(), node)),
        ("/api/keys", "GET") => keys::list(target, &search(request)),
        ("/api/key", "GET") => read_key(target, request),
        ("/api/consumers", "GET") => read_consumers(target, request),
        ("/api/value", "GET") => {
            let (from, is_raw) = (request.parameter("from").parse().unwrap_or(0), request.parameter("format") == "raw");
            let show = |bytes: Vec<u8>| Ok(viewer::show(&bytes, from, is_raw));
            read_value(target, request, show, |link, source| viewer::read(link, source, from, is_raw))
        }
        ("/api/delete", "POST") => permit.insist().and_then(|()| delete_matching(change, request)),
        ("/api/listen", "POST") => {
            let [source, channel, filter] = ["source", "channel", "filter"].map(|name| request.parameter(name));
            feeds.start(target, &Subject { source, channel, filter })
        }
        ("/api/feed", "POST") => feeds.poll(target, request.parameter("id"), request.parameter("stop") == "yes"),
        ("/api/edit", "POST") => permit.insist().and_then(|()| edit_key(change, request)),
        ("/api/largest", "GET") => heavy::largest(target, &search(request)),
        ("/api/prefixes", "GET") => scans.proceed(target, &search(request), request.parameter("separator")),
        ("/api/busiest", "POST") => heavy::busiest(&Target { database: 0, ..*target }),
        ("/api/plan", "POST") => {
            let part = |name| request.parameter(name);
            let wish = Wish { kind: part("kind"), from: part("from"), to: part("to"), slots: part("slots") };
            plans.make(watch, &wish).map(|()| Json::Null)
        }
        ("/api/apply", "POST") => permit.insist().and_then(|()| plans.apply(watch)).map(|()| Json::Null),
        ("/api/stop", "POST") => {
            plans.stop();
            Ok(Json::Null)
        }
        ("/api/promote", "POST") => permit.insist().and_then(|()| failover::run(watch, node, wants_confirmation)),
        ("/api/run", "POST") => ask::run(target, permit, &request.body, wants_confirmation),
        _ => return None,
    })
}

fn unhex(name: &'static str, text: &str) -> Result<Vec<u8>, Error> {
    json::unhex(text).ok_or(Error::Parameter(name, "must be hex-encoded"))
}

fn target<'a>(watch: &'a Watch, request: &'a Request) -> Result<Target<'a>, Error> {
    let [dataset, node, near, history] = ["dataset", "node", "near", "history"].map(|name| request.parameter(name));
    // A malformed number must not direct a change to database 0.
    let database = match request.parameter("db") {
        "" => 0,
        text => text.parse().map_err(|_| Error::Parameter("db", "must be an integer"))?,
    };
    Ok(Target { watch, dataset, node, near, history, database, is_change: false })
}

fn search(request: &Request) -> Search<'_> {
    let [pattern, kind, after] = ["pattern", "type", "after"].map(|name| request.parameter(name));
    Search { pattern, kind, after }
}

fn part(request: &Request) -> Part<'_> {
    Part { after: request.parameter("after"), view: request.parameter("view"), filter: request.parameter("filter") }
}

fn read_key(target: &Target<'_>, request: &Request) -> Result<Json, Error> {
    let key = unhex("key", request.parameter("key"))?;
    target.run(&key, |link| value::show(link, &key, &part(request)))
}

fn read_consumers(target: &Target<'_>, request: &Request) -> Result<Json, Error> {
    let (key, group) = (unhex("key", request.parameter("key"))?, unhex("group", request.parameter("group"))?);
    target.run(&key, |link| consumers::read(link, &key, &group, request.parameter("after")))
}

/// Passes a short value that the request itself carries to `take`, and otherwise the location of the value to `read`.
fn read_value<T>(
    target: &Target<'_>,
    request: &Request,
    take: impl FnOnce(Vec<u8>) -> Result<T, Error>,
    read: impl Fn(&mut Link, &Source<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    if !request.parameter("bytes").is_empty() {
        return take(unhex("bytes", request.parameter("bytes"))?);
    }
    let key = &unhex("key", request.parameter("key"))?;
    let source =
        Source { key, kind: request.parameter("type"), part: part(request), digest: request.parameter("digest") };
    target.run(key, |link| read(link, &source))
}

/// Counts the keys that match, or with a `key` in the form its elements. Only `confirm=yes` with the count's `scope` deletes them.
fn delete_matching(target: &Target<'_>, request: &Request) -> Result<Json, Error> {
    let search = search(request);
    let mut purge = Purge::new(&search, request.parameter("scope"), request.parameter("confirm") == "yes")?;
    let Some((_, key)) = request.form().into_iter().find(|(name, _)| name == "key") else {
        return purge.keys(&Target { node: "", ..*target });
    };
    let key = unhex("key", &key)?;
    target.run(&key, |link| purge.elements(target, link, &key))
}

fn edit_key(target: &Target<'_>, request: &Request) -> Result<Json, Error> {
    let form = request.form();
    let field = |name: &str| form.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str());
    let bytes = |name| unhex(name, field(name).unwrap_or_default());
    let edit = Edit {
        action: request.parameter("action"),
        kind: request.parameter("type"),
        // The empty string is a valid key, so a missing one must not default to it.
        key: unhex("key", field("key").ok_or(Error::Parameter("key", "is required"))?)?,
        item: bytes("item")?,
        value: bytes("value")?,
        old: bytes("old")?,
        digest: request.parameter("digest"),
    };
    target.run(&edit.key, |link| edit::apply(link, &edit).map(|()| json!({ "node": link.place })))
}

/// What does not change while the console runs.
fn about(room: &Room) -> Json {
    let Room { watch, permit, entrance, .. } = room;
    let command = |(row, may_run): (&'static command::Row, bool)| {
        let name = row.fullname.replace('|', " ").to_uppercase();
        json!({ "name": name, "syntax": syntax::of(row.args), "summary": row.summary, "may": may_run })
    };
    json!({
        "target": watch.access.server.address().to_string(),
        "database": watch.access.server.db,
        "write": permit.may_write(),
        "remedy": permit.remedy,
        "entrance": *entrance,
        "types": Json::from_iter(keys::types().map(|(name, label)| json!({ "name": name, "label": label }))),
        "commands": Json::from_iter(permit.all().map(command)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_imported_module_is_served_and_none_builds_markup() {
        for (path, _, text) in FILES.iter().filter(|(_, kind, _)| *kind == SCRIPT) {
            for import in text.split(" from '.").skip(1).filter_map(|rest| rest.split('\'').next()) {
                assert!(file(import).is_some(), "{path} imports {import}");
            }
            for sink in ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write"] {
                assert!(!text.contains(sink), "{path} uses {sink}");
            }
        }
    }
}
