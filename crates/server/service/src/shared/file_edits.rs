//! Which edits of a node's files become shared changes: a three-way merge of its baseline, its files and the value.
//!
//! Invariants
//! 1. Only a start finds edits, with the node's own baseline or with one that it takes over. An edit enters the baseline
//!    once the deployment has committed it, or does not share its item.
//! 2. A refused edit stays refused until the next start, so that it cannot undo a later command. Only a missing
//!    majority can still arrive, from voters that had not answered.
//! 3. An edit changes the value only if the files of a majority have it.

use std::collections::BTreeMap;

use acl::{DEFAULT_USER, Kind, held_roles};
use config::Config;
use node::server::files::Stored;

use super::baseline::{self, Baseline, Item, Items, Words};
use super::retired;
use super::value::Value;
use super::votes::Votes;

/// Why an edit is not applied.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Conflict {
    Changed,
    RetiredPassword,
    DeletedUser,
    NoPassword,
    OldFile,
    LockOut,
    Invalid,
    NoMajority,
}

impl Conflict {
    pub fn name(self) -> &'static str {
        match self {
            Conflict::Changed => "changed-elsewhere",
            Conflict::RetiredPassword => "retired-password",
            Conflict::DeletedUser => "deleted-user",
            Conflict::NoPassword => "no-password",
            Conflict::OldFile => "old-file",
            Conflict::LockOut => "needs-member-password",
            Conflict::Invalid => "invalid",
            Conflict::NoMajority => "no-majority",
        }
    }
}

struct FileEdit {
    read: Words,
    written: Words,
    new: Words,
    conflict: Option<Conflict>,
    /// Whether the files of a majority have it. `None` until that is known, or every voter has been asked.
    has_majority: Option<bool>,
}

impl FileEdit {
    fn new([read, written, new]: [Words; 3]) -> FileEdit {
        FileEdit { read, written, new, conflict: None, has_majority: None }
    }
}

pub(super) struct FileEdits {
    pub baseline: Baseline,
    /// The files at the start or the last `ACL LOAD`, and after the last rewrite.
    loaded: Items,
    current: Items,
    /// What a directive without a line stands for.
    defaults: Config,
    edits: BTreeMap<Item, FileEdit>,
    /// Every voter has been asked for its baseline.
    has_asked_all: bool,
    /// The conflicts that have yet to be logged.
    pub refused: Vec<(Item, Conflict)>,
}

impl FileEdits {
    /// Without a `baseline`, or with one that has only the record of stock lines, nothing counts as edited until
    /// [`FileEdits::take_over`].
    pub fn new(baseline: Option<Baseline>, own: &Stored, value: &Value) -> FileEdits {
        let (files, defaults) = (Items::of(own), baseline::defaults(&own.config));
        let mut baseline = baseline.unwrap_or_default();
        // Any files have the default user.
        if baseline.read.0.is_empty() {
            (baseline.read, baseline.written, baseline.is_provisional) = (files.clone(), files.clone(), true);
        }
        let loaded = baseline.interpret(own);
        let changed = [loaded.differences(&baseline.read), loaded.differences(&baseline.written)].concat();
        let (edits, refused) = Default::default();
        let mut this = FileEdits { baseline, loaded, current: files, defaults, edits, has_asked_all: false, refused };
        for item in changed {
            let [read, written, new] = [&this.baseline.read, &this.baseline.written, &this.loaded]
                .map(|it| it.get_or_default(&item, &this.defaults));
            // A user whose saved change is gone from the file gets a conflict, since that may be meant as a revocation.
            // A rewrite never enters `read`, so that the original file is still recognised after several restarts.
            if new == read && (new == written || matches!(item, Item::Setting(_))) {
                this.settle(&item);
            } else if new != written {
                this.edits.insert(item, FileEdit::new([read, written, new]));
            }
        }
        this.observe(value, value);
        this
    }

    /// Learns what was retired on the way to the `next` value.
    pub fn observe(&mut self, last: &Value, next: &Value) {
        let Baseline { retired: known, seen, .. } = &mut self.baseline;
        let changes = next.version.number.saturating_sub(*seen);
        let has_missed_some = changes > u64::from(last.version != next.version);
        if has_missed_some && !known.can_catch_up(next, changes) {
            // Whatever the edits add may have been added and removed meanwhile.
            for (item, edit) in &self.edits {
                if let Item::User(name) = item {
                    known.add(retired::by_change(name, &edit.new, next.rules_of(name)));
                }
            }
        }
        known.add(next.retired.iter().rev().copied().chain(retired::between(&last.users, next)));
        *seen = next.version.number;
    }

    /// Whether a provisional baseline may still hide edits that the voters are about to show.
    pub fn awaits_baselines(&self) -> bool {
        self.baseline.is_provisional && !self.has_asked_all
    }

    /// Completes a provisional baseline from those of the voters, and finds the edits that follow from it.
    ///
    /// It takes only items that a majority's baselines have as the value has them. For any other, the files cannot be
    /// told from ones that are older than a command, or from those of a new member.
    pub fn take_over(&mut self, votes: &Votes, value: &Value) {
        if !votes.has_asked_all() {
            return;
        }
        self.baseline.retired.add(votes.baselines().flat_map(|other| other.retired.0.iter().copied()));
        for item in self.loaded.differences(&Items::shared_by(value)) {
            let words = |items: &Items| items.get_or_default(&item, &self.defaults);
            let new = words(&self.loaded);
            let is_untouched = words(&self.baseline.read) == new && words(&self.baseline.written) == new;
            let Some(shared) = item.shared(value).filter(|shared| is_untouched && *shared != new) else { continue };
            let matching = votes.matching_baselines(&item, &shared, &self.defaults);
            // If they have read the same, the difference is from a command that they have saved.
            if let Some(other) = matching.first().filter(|_| matching.iter().all(|it| words(&it.read) != new)) {
                let edit = FileEdit::new([words(&other.read), words(&other.written), new]);
                self.baseline.read.copy(&item, &other.read);
                self.baseline.written.copy(&item, &other.written);
                self.edits.insert(item, edit);
            }
        }
        (self.has_asked_all, self.baseline.is_provisional) = (true, !votes.is_complete());
    }

    /// Whether the voters have yet to be asked about an edit that would change this value.
    pub fn awaits_votes(&self, value: &Value) -> bool {
        let mut open = self.edits.iter().filter(|(_, edit)| edit.conflict.is_none() && edit.has_majority.is_none());
        open.any(|(item, edit)| item.shared(value).is_some_and(|shared| shared != edit.new))
    }

    /// Decides which edits have a majority. Returns whether further answers could allow one.
    pub fn count(&mut self, votes: &Votes) -> bool {
        let mut lacks_votes = false;
        for (item, edit) in &mut self.edits {
            if votes.has_majority(item, &edit.new, &self.defaults) {
                edit.has_majority = Some(true);
                edit.conflict.take_if(|why| *why == Conflict::NoMajority);
            } else if edit.has_majority != Some(true) {
                edit.has_majority = votes.has_asked_all().then_some(false);
                lacks_votes |= edit.conflict.is_none_or(|why| why == Conflict::NoMajority);
            }
        }
        lacks_votes && !votes.is_complete()
    }

    /// The node may have rewritten its files.
    pub fn note_written(&mut self, own: &Stored) {
        let files = Items::of(own);
        files.differences(&self.current).iter().for_each(|item| self.baseline.written.copy(item, &files));
        self.current = files;
    }

    /// The `own` files of a running node count without these stock lines from now on.
    pub fn ignore_stock_lines(&mut self, names: Vec<&'static str>, own: &Config) {
        [&mut self.loaded, &mut self.current].into_iter().for_each(|items| items.forget(&names, own));
        self.baseline.ignore_stock_lines(names, own);
    }

    /// An `ACL LOAD` has been committed.
    pub fn note_loaded(&mut self, own: &Stored) {
        self.note_written(own);
        let items = [self.current.differences(&self.loaded), self.edits.keys().cloned().collect()].concat();
        for item in items.iter().filter(|item| matches!(item, Item::User(_))) {
            self.loaded.copy(item, &self.current);
            self.settle(item);
        }
    }

    /// Moves an item into the baseline.
    pub fn settle(&mut self, item: &Item) {
        if let Item::User(name) = item {
            self.baseline.retired.add(retired::by_change(name, self.baseline.read.get(item), self.loaded.get(item)));
        }
        self.baseline.read.copy(item, &self.loaded);
        self.baseline.written.copy(item, &self.current);
        self.edits.remove(item);
    }

    pub fn refuse(&mut self, item: &Item, why: Conflict) {
        if let Some(edit) = self.edits.get_mut(item).filter(|edit| edit.conflict.is_none()) {
            edit.conflict = Some(why);
            self.refused.push((item.clone(), why));
        }
    }

    pub fn conflicts(&self) -> impl Iterator<Item = (&Item, Conflict)> {
        self.edits.iter().filter_map(|(item, edit)| Some((item, edit.conflict?)))
    }

    /// Whether an edit is undecided or uncommitted, or this value has resolved a conflict.
    pub fn is_pending(&self, value: &Value) -> bool {
        self.edits.iter().any(|(item, it)| it.conflict.is_none() || item.shared(value).is_none_or(|now| now == it.new))
    }

    /// The current value with the acceptable edits, and the items to settle when that is committed.
    pub fn merge(&mut self, value: &Value) -> (Value, Vec<Item>) {
        let is_old_file = self.has_lost_users()
            || self.edits.iter().any(|(item, edit)| {
                match (item, item.shared(value).and_then(|shared| self.revives(item, &edit.new, &shared))) {
                    (Item::User(name), Some(Conflict::NoPassword)) => name == DEFAULT_USER,
                    (_, conflict) => conflict == Some(Conflict::RetiredPassword),
                }
            });
        let (mut next, mut items) = (value.clone(), Vec::new());
        let mut ordered = Vec::from_iter(self.edits.keys().cloned());
        // A role is changed before the users that hold it, and deleted after them.
        ordered.sort_by_key(|item| match item {
            Item::User(key) if Kind::split(key).0 == Kind::Role => 2 * u8::from(self.edits[item].new.is_empty()),
            _ => 1,
        });
        for item in ordered {
            let edit = &self.edits[&item];
            match item.shared(value).map(|shared| (shared == edit.new, self.check(&item, &shared, is_old_file))) {
                None => self.settle(&item),
                Some((true, _)) => items.push(item),
                // That is how `CONFIG REWRITE` cancels a user of an included file.
                Some((_, Some(Conflict::DeletedUser))) if has(&edit.new, b"off") => self.settle(&item),
                Some((_, Some(why))) => self.refuse(&item, why),
                Some((_, None)) if edit.has_majority.is_none() => {}
                Some((_, None)) => match self.check_roles(&item, &next) {
                    Ok(()) => {
                        item.store(&mut next, &edit.new);
                        items.push(item);
                    }
                    Err(Some(why)) => self.refuse(&item, why),
                    Err(None) => {}
                },
            }
        }
        retired::record(&value.users, &mut next);
        (next, items)
    }

    /// Fails if an edit gives a user a role that `next` does not have as intended, or deletes a role that a user still holds.
    /// The error is `None` while the edit that it depends on is undecided.
    fn check_roles(&self, item: &Item, next: &Value) -> Result<(), Option<Conflict>> {
        let Item::User(key) = item else { return Ok(()) };
        let (new, before) = (&self.edits[item].new, held_roles(next.rules_of(key)));
        let holder = next.users.iter().find(|user| new.is_empty() && held_roles(&user.rules).contains(key));
        let added = held_roles(new).into_iter().filter(|role| !before.contains(role));
        for other in holder.map(|user| user.name.clone()).into_iter().chain(added) {
            let is_missing = next.rules_of(&other).is_empty();
            let other = Item::User(other);
            match self.edits.get(&other).filter(|edit| other.shared(next).as_ref() != Some(&edit.new)) {
                Some(edit) => return Err(edit.conflict),
                None if holder.is_some() || is_missing => return Err(Some(Conflict::Invalid)),
                None => {}
            }
        }
        Ok(())
    }

    /// Whether the files look as if an include were empty: only the default user is left, and several users are gone or
    /// none can log in.
    fn has_lost_users(&self) -> bool {
        let is_user = |item: &Item| matches!(item, Item::User(key) if Kind::split(key).0 == Kind::User);
        let users = Vec::from_iter(self.loaded.0.iter().filter(|(item, _)| is_user(item)));
        let [(_, default)] = users[..] else { return false };
        let gone = self.edits.iter().filter(|(item, edit)| is_user(item) && edit.new.is_empty()).count();
        gone > 1 || gone == 1 && has(default, b"off")
    }

    fn check(&self, item: &Item, shared: &Words, is_old_file: bool) -> Option<Conflict> {
        let FileEdit { read, written, new, conflict, has_majority } = &self.edits[item];
        // A password that was never seen is not from an old file, and may replace a leaked one.
        let is_fresh = matches!(item, Item::User(name) if !retired::extra_passwords(name, new, shared).is_empty());
        conflict
            .or_else(|| self.revives(item, new, shared))
            .or((shared != read && shared != written).then_some(Conflict::Changed))
            .or((new == read || is_old_file && !is_fresh).then_some(Conflict::OldFile))
            .or((*has_majority == Some(false)).then_some(Conflict::NoMajority))
    }

    fn revives(&self, item: &Item, new: &Words, shared: &Words) -> Option<Conflict> {
        let (Item::User(name), known) = (item, &self.baseline.retired) else { return None };
        if shared.is_empty() && known.has(retired::user_tag(name)) {
            Some(Conflict::DeletedUser)
        } else if retired::extra_passwords(name, new, shared).into_iter().any(|tag| known.has(tag)) {
            Some(Conflict::RetiredPassword)
        } else {
            (!shared.is_empty() && has(new, b"nopass") && !has(shared, b"nopass")).then_some(Conflict::NoPassword)
        }
    }
}

fn has(rules: &Words, flag: &[u8]) -> bool {
    rules.iter().any(|rule| rule == flag)
}

#[cfg(test)]
mod tests;
