//! A write edits a clone of the document and stores it at the end, so an error at any match changes nothing.

use command::context::Context;
use command::effects::class;
use keyspace::{Expiry, Key};
use resp::error::Error;
use value::Value;

use super::limits;
use crate::change::{Changes, Log, Place};
use crate::document::Document;
use crate::error;
use crate::path::{Location, Match, Path};
use crate::store::{Kind, Node, Ref};

/// The new state of a key.
pub struct Draft<'a, 'l> {
    key: Key<'a>,
    /// `None` if the key does not exist.
    root: Option<Node>,
    is_replaced: bool,
    log: Option<(&'l Log, Changes)>,
}

impl<'a, 'l> Draft<'a, 'l> {
    /// Starts from the key at an index of the arguments.
    pub fn open(ctx: &mut Context<'a, '_>, index: usize, log: Option<&'l Log>) -> Result<Self, Error> {
        let key = ctx.key(index);
        let document = ctx.space.find_to_write(&key).map(|view| view.collection::<Document>()).transpose()?;
        let root = document.map(|document| document.0.clone());
        let log = log.map(|log| (log, Changes::new(root.clone())));
        Ok(Draft { key, root, is_replaced: false, log })
    }

    /// The document, if the key exists.
    pub fn root(&self) -> Option<Ref<'_>> {
        self.root.as_ref().map(Node::get)
    }

    /// Replaces, creates or deletes the whole document.
    pub fn replace(&mut self, root: Option<Node>) {
        self.root = root;
        self.is_replaced = true;
    }

    /// The matches of a path in the document, which must exist.
    pub fn matches<'m>(&'m self, ctx: &Context, path: &'m Path<'m>) -> Result<Vec<Match<'m>>, Error> {
        let root = self.root().ok_or(error::NO_KEY)?;
        path.matches(root, &mut limits::budget(ctx, root, path.text.len()))
    }

    /// Changes the value at the location of a match.
    pub fn update<R>(&mut self, location: &[usize], change: impl FnOnce(&mut Place<'_>) -> R) -> R {
        let root = self.root.as_mut().expect("a match has a document");
        Place::new(root, self.log.as_mut().map(|(_, changes)| changes)).update(location, change)
    }

    /// Runs `edit` on each match of a type, with the number of containers around it. Each edit adds about `growth`
    /// bytes. Returns one result per match, in the order of the matches.
    pub fn edit_each<R>(
        &mut self,
        ctx: &Context,
        path: &Path<'_>,
        kind: Kind,
        growth: usize,
        mut edit: impl FnMut(&mut Place<'_>, usize) -> Result<R, Error>,
    ) -> Result<Vec<Option<R>>, Error> {
        let matches = self.matches(ctx, path)?;
        if matches.is_empty() {
            check_missing_path(ctx)?;
        }
        let mut results: Vec<_> = matches.iter().map(|_| None).collect();
        let fitting = matches.into_iter().enumerate().filter(|(_, found)| found.value.kind() == kind);
        let mut targets: Vec<_> = fitting.map(|(number, found)| (number, found.location)).collect();
        limits::check_copies(ctx, growth, targets.len())?;
        // From the end of the document, and descendants first: then no edit moves a value that is still to be edited.
        targets.sort_by(|(_, a), (_, b)| b.cmp(a));
        for (number, location) in targets {
            results[number] = Some(self.update(&location, |node| edit(node, location.len()))?);
        }
        Ok(results)
    }

    /// Stores the document, or deletes the key if there is none. The caller reports the change.
    pub fn store(self, ctx: &mut Context) -> Key<'a> {
        if let Some((log, mut changes)) = self.log {
            changes.before.take_if(|_| self.is_replaced);
            log.add(self.key.bytes, changes);
        }
        match self.root {
            None => drop(ctx.space.remove(&self.key, ctx.deletion())),
            // This frees a large old document in the background.
            Some(root) if self.is_replaced => {
                ctx.space.insert_value(&self.key, Value::extension(Document(root)), Expiry::Keep)
            }
            Some(root) => {
                let stored = ctx.space.edit::<Document>(&self.key).ok().flatten();
                stored.expect("the key is locked").0 = root;
            }
        }
        self.key
    }

    /// Stores the document and reports the change, if there is one.
    pub fn commit(self, ctx: &mut Context, event: &'static str, is_changed: bool) {
        if is_changed {
            let key = self.store(ctx);
            ctx.changed(&key, class::MODULE, event, 1);
        }
    }
}

/// A client's write to a missing path does nothing, and is not propagated. So one from a primary or an AOF had an effect there,
/// as with `json-auto-create-deep-paths` of Redis, and must not be skipped.
pub fn check_missing_path(ctx: &Context) -> Result<(), Error> {
    if ctx.env.obey { Err(error::REPLAY_WITHOUT_PATH) } else { Ok(()) }
}

/// The locations that are not inside another, each once, from the end of the document to its start.
pub fn outermost<'m>(matches: impl IntoIterator<Item = Match<'m>>) -> Vec<Location> {
    let mut locations: Vec<_> = matches.into_iter().map(|found| found.location).collect();
    locations.sort_unstable();
    locations.dedup_by(|later, kept| later.starts_with(kept));
    locations.reverse();
    locations
}
