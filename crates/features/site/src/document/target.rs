//! A value in the document that clients see. Each change of it is journaled as a `JSON.*` command with a concrete path.
//!
//! A change returns its event. If the path is too long for a command, it returns `None` and changes nothing.

use command::context::Context;
use json::read::{Ref, View, compact};
use json::write::{MAX_PATH_BYTES, Node};
use keyspace::{Key, Space};

use super::cells::{index, parent_name, visible};
use crate::crdt::json::{BASE, Step, split};
use crate::merge::apply::journal;

type Event = Option<&'static str>;

pub(super) struct Target<'k> {
    pub key: Key<'k>,
    location: Vec<usize>,
    path: Vec<u8>,
}

impl<'k> Target<'k> {
    /// The value that the last step of a name starts from; `None` if that is not shown. Arrays need the index.
    pub fn parent_of(space: &Space<'_>, key: &Key<'k>, name: &[u8]) -> Option<Self> {
        let mut target = Target { key: *key, location: Vec::new(), path: b"$".to_vec() };
        let (mut cell, mut value) = (BASE, visible(space, key)?);
        loop {
            let parent = parent_name(space, key, cell)?;
            let mut rest = name.strip_prefix(&parent[..])?;
            let step = Step::take(&mut rest)?;
            cell = &name[..name.len() - rest.len()];
            let (at, member) = match (step, value.view()) {
                _ if rest.is_empty() => return Some(target),
                (Step::Top, _) => continue,
                (Step::Member(member), View::Object(members)) => (members.member(member)?.0, Some(member)),
                (Step::Original(_) | Step::Inserted(..), View::Array(_)) => {
                    (index(space, key).array(&parent).index_of(step), None)
                }
                _ => return None,
            };
            value = child(value, at)?;
            target = target.child(at, member);
        }
    }

    /// The value of a cell that has one; for a suffix, its string.
    pub fn of(space: &Space<'_>, key: &Key<'k>, name: &[u8]) -> Option<Self> {
        let (parent, (parent_name, step)) = (Target::parent_of(space, key, name)?, split(name)?);
        match (step, parent.value(space)?.view()) {
            (Step::Top, _) | (Step::Suffix(_), View::String(_)) => Some(parent),
            (Step::Member(member), View::Object(all)) => Some(parent.child(all.member(member)?.0, Some(member))),
            (Step::Original(_) | Step::Inserted(..), View::Array(_)) => {
                Some(parent.child(index(space, key).array(parent_name).index_of(step), None))
            }
            _ => None,
        }
    }

    /// Its position in its container.
    pub fn position(&self) -> Option<usize> {
        self.location.last().copied()
    }

    /// The child at a position. It has a name if it is a member.
    pub fn child(&self, at: usize, member: Option<&[u8]>) -> Self {
        let selector = member.map_or_else(|| at.to_string().into_bytes(), |name| compact(Node::string(name).get()));
        let path = [&self.path[..], b"[", &selector, b"]"].concat();
        Target { key: self.key, location: [&self.location[..], &[at]].concat(), path }
    }

    pub fn value<'s>(&self, space: &'s Space<'_>) -> Option<Ref<'s>> {
        self.location.iter().try_fold(visible(space, &self.key)?, |value, at| child(value, *at))
    }

    pub fn path_len(&self) -> usize {
        self.path.len()
    }

    pub fn set(&self, ctx: &mut Context<'_, '_>, new: Node) -> Event {
        self.run(ctx, ("json.set", None, Some(&new)), &self.location, |value| *value = new.clone())
    }

    pub fn remove(&self, ctx: &mut Context<'_, '_>) -> Event {
        let (&at, parent) = self.location.split_last()?;
        self.run(ctx, ("json.del", None, None), parent, |container| container.remove(at..at + 1))
    }

    /// Adds an element to an array.
    pub fn insert(&self, ctx: &mut Context<'_, '_>, at: usize, new: Node) -> Event {
        self.run(ctx, ("json.arrinsert", Some(at), Some(&new)), &self.location, |array| array.insert(at, new.clone()))
    }

    /// Adds a member to an object that lacks it.
    pub fn push(&self, ctx: &mut Context<'_, '_>, member: &[u8], new: Node) -> Event {
        let push = |object: &mut Node| object.push(member, new.clone());
        self.child(0, Some(member)).run(ctx, ("json.set", None, Some(&new)), &self.location, push)
    }

    /// Appends to a string.
    pub fn append(&self, ctx: &mut Context<'_, '_>, suffix: Node) -> Event {
        let View::String(text) = suffix.get().view() else { return None };
        self.run(ctx, ("json.strappend", None, Some(&suffix)), &self.location, |string| string.append(&text.bytes()))
    }

    fn run(
        &self,
        ctx: &mut Context<'_, '_>,
        (command, index, value): (&'static str, Option<usize>, Option<&Node>),
        location: &[usize],
        edit: impl FnOnce(&mut Node),
    ) -> Event {
        json::write::root(ctx.space, &self.key).filter(|_| self.path.len() <= MAX_PATH_BYTES)?.update(location, edit);
        if ctx.effects.is_logged() {
            let (index, text) = (index.map(|at| at.to_string().into_bytes()), value.map(|it| compact(it.get())));
            let words = [Some(&self.path[..]), index.as_deref(), text.as_deref()];
            journal(ctx, command, &self.key, words.into_iter().flatten());
        }
        Some(command)
    }
}

fn child(container: Ref<'_>, at: usize) -> Option<Ref<'_>> {
    container.children().filter(|children| at < children.len())?.get(at)
}
