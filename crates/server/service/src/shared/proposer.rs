//! The changes that a node makes without a client: the edits of its files, and what it brings into a new group.
//!
//! The control thread offers a value to each owner in turn, beginning with the one that orders changes. After a refusal
//! it starts again from this node's copy, which replication and the announcer keep current.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use acl::Users;
use cluster_driver::agreement::{Owner, Stamp};
use config::directives::group::GROUP_DEFAULTS;
use config::directives::security::MEMBER_USER;
use node::control::Control;
use node::run::Executor;
use node::server::{LogLevel, Server};
use parking_lot::Mutex;
use platform::sockets::PeerReply;
use resp::Error;
use resp::error::config::shared as error;

use super::accept::{self, Taken};
use super::baseline::{self, Item};
use super::change::Nodes;
use super::edit::{check_lock_out, check_reserved};
use super::file_edits::Conflict;
use super::files::message;
use super::protocol::Purpose;
use super::state::SharedConfig;
use super::value::{MAX_BYTES, Value, table};
use super::{guards, protocol, retired};

const POLL_MS: u64 = 20;
const RETRY_MS: u64 = 500;

#[derive(Default)]
pub(super) struct Proposer {
    /// It stays after a failure, because it may have taken effect.
    proposal: Option<Proposal>,
    /// The owners that have yet to confirm it, and what the first of them is doing.
    owners: VecDeque<Owner>,
    wait: Option<Wait>,
    /// Before the first role is offered: the owners that have yet to show that they know roles. `wait` is then about these.
    unchecked: VecDeque<Owner>,
    due_ms: u64,
    last_error: String,
}

struct Proposal {
    value: Arc<Value>,
    /// Only the first owner gets it.
    base: Option<Stamp>,
    items: Vec<Item>,
    is_founding: bool,
}

enum Wait {
    Commit((u64, u64)),
    Reply(Arc<Mutex<Option<PeerReply>>>),
}

impl Proposer {
    pub fn is_due(&self, server: &Server, shared: &SharedConfig) -> bool {
        (self.proposal.is_some() || shared.has_pending_edits() || is_founding(server, shared))
            && self.due_ms <= server.monotonic_ms()
    }

    /// The executor holds the global lock.
    pub fn work(&mut self, executor: &mut Executor<'_>, shared: &SharedConfig) {
        let (server, result) = (executor.server, self.advance(executor, shared));
        self.due_ms = server.monotonic_ms() + if result.is_ok() { POLL_MS } else { RETRY_MS };
        if let Err(why) = result.map_err(|why| message(&why)) {
            self.owners.clear();
            self.wait = None;
            if why != self.last_error {
                log(server, LogLevel::Notice, &format!("this node will retry to share its users and settings: {why}"));
                self.last_error = why;
            }
        }
        let refused = std::mem::take(&mut shared.edits.lock().refused);
        for (item, why) in refused {
            let text = format!("the edit of {item} in this node's files is not applied ({})", why.name());
            log(server, LogLevel::Warning, &format!("{text}. Run rubellite doctor for the remedy"));
        }
    }

    fn advance(&mut self, executor: &mut Executor<'_>, shared: &SharedConfig) -> Result<(), Error> {
        let server = executor.server;
        if self.owners.is_empty() {
            self.propose(server, &executor.control(), shared)?;
        }
        let Some(Proposal { value, base, items, is_founding }) = &mut self.proposal else { return Ok(()) };
        while let Some(owner) = self.unchecked.front() {
            if !knows_roles(server, owner, &mut self.wait)? {
                return Ok(());
            }
            self.unchecked.pop_front();
            self.wait = None;
        }
        while let Some(owner) = self.owners.front() {
            let wait = match self.wait.take() {
                Some(wait) => wait,
                None => offer(executor, owner, value, base.take())?,
            };
            if !is_confirmed(executor, value, self.wait.insert(wait))? {
                return Ok(());
            }
            self.owners.pop_front();
            self.wait = None;
        }
        for item in items {
            shared.edits.lock().settle(item);
            log(server, LogLevel::Notice, &format!("the edit of {item} in this node's files is in effect"));
        }
        shared.may_found.fetch_and(!*is_founding, Relaxed);
        server.files.thread.request();
        self.proposal = None;
        Ok(())
    }

    fn propose(&mut self, server: &Server, control: &Control, shared: &SharedConfig) -> Result<(), Error> {
        let from = accept::saved_value(shared)?;
        let (mut value, items, is_founding) = match self.proposal.as_ref().filter(|it| from.includes(it.value.version))
        {
            // Only the confirmation is missing. Another merge could undo a later command.
            Some(made) => (Value::clone(&from), made.items.clone(), made.is_founding),
            None => {
                let ((mut value, items), is_founding) =
                    (merge(server, control, shared, &from), is_founding(server, shared));
                if is_founding {
                    add_own_items(server, control, &mut value);
                }
                if items.is_empty() && value == *from {
                    shared.may_found.fetch_and(!is_founding, Relaxed);
                    server.files.thread.request();
                    self.proposal = None;
                    return Ok(());
                }
                (value, items, is_founding)
            }
        };
        let nodes = Nodes::of(control)?;
        value.succeed(&from, nodes.epoch, || server.host.entropy())?;
        self.unchecked =
            if value.introduces_roles(&from) { Nodes::of(control)?.owners.into() } else { VecDeque::new() };
        self.proposal = Some(Proposal { value: Arc::new(value), base: Some(from.version.stamp()), items, is_founding });
        self.owners = nodes.owners.into();
        Ok(())
    }
}

/// Merges the edits, without those that would be refused as a command.
fn merge(server: &Server, control: &Control, shared: &SharedConfig, from: &Value) -> (Value, Vec<Item>) {
    let (config, mut edits) = (control.lasting_config(), shared.edits.lock());
    let (value, items) = edits.merge(from);
    // The next version adds its numbers and an ancestor.
    let fits = value.encode().len() + 64 <= MAX_BYTES;
    match value.apply(&config, &control.users, &server.registry) {
        Ok((update, users)) if fits => {
            for item in &items {
                if matches!(item, Item::Setting(name) if guards::stops_commits(server, &update.config, name).is_some())
                {
                    edits.refuse(item, Conflict::Invalid);
                }
            }
            if check_lock_out(&config, &control.users, &users).is_err() {
                let default = control.users.default_user();
                default.roles().chain([default]).for_each(|it| edits.refuse(&Item::User(it.key()), Conflict::LockOut));
            }
            if check_reserved(&config, &control.users, &users).is_err() {
                edits.refuse(&Item::User(MEMBER_USER.to_vec()), Conflict::Invalid);
            }
        }
        _ => items.iter().for_each(|item| edits.refuse(item, Conflict::Invalid)),
    }
    edits.merge(from)
}

/// Several running servers may enter a group. The founder is the one that gets replicas.
fn is_founding(server: &Server, shared: &SharedConfig) -> bool {
    shared.may_found.load(Relaxed) && server.replication.replicas().iter().any(|it| it.announced().shares_config)
}

/// Adds the users and settings that commands or files have given this server.
fn add_own_items(server: &Server, control: &Control, value: &mut Value) {
    let (config, defaults) = (control.lasting_config(), baseline::defaults(&control.config));
    let (own, users) = (server.files.stored.lock().clone(), table(&control.users));
    for it in baseline::editable() {
        // A line such as `appendfsync everysec` in this server's files must not weaken the other members.
        let protects_group = GROUP_DEFAULTS.iter().any(|(name, _)| *name == it.name);
        if !it.same(&config, &own.config) || !protects_group && !it.same(&config, &defaults) {
            value.settings.entry(it.name).or_insert_with(|| it.show(&config));
        }
    }
    if value.users.is_empty() && (users != table(&own.users) || users != table(&Users::default())) {
        value.users = users;
        retired::record(&table(&own.users), value);
    }
}

/// Asks an owner whether it and its replicas know roles. False until it has answered.
fn knows_roles(server: &Server, owner: &Owner, wait: &mut Option<Wait>) -> Result<bool, Error> {
    if owner.is_me {
        return guards::check_roles(server).map(|()| true);
    }
    let Some(Wait::Reply(slot)) = wait.as_ref() else {
        let (slot, question) = (Arc::new(Mutex::new(None)), protocol::question(None, Purpose::Roles));
        *wait = Some(Wait::Reply(slot.clone()));
        protocol::send(server, owner.peer.clone(), &question, move |reply| *slot.lock() = Some(reply));
        return Ok(false);
    };
    let reply = slot.lock().take();
    match reply {
        None => Ok(false),
        Some(Ok(answer)) => match answer.as_error() {
            Some(why) => Err(protocol::roles_refusal(&owner.peer, Error::foreign(why))),
            None => Ok(true),
        },
        Some(Err(why)) => Err(error::not_now(&why.to_string())),
    }
}

fn offer(executor: &mut Executor<'_>, owner: &Owner, value: &Arc<Value>, base: Option<Stamp>) -> Result<Wait, Error> {
    if owner.is_me {
        return match accept::take(executor, value.clone(), base)? {
            Taken::At(offset, generation) => Ok(Wait::Commit((offset, generation))),
            Taken::No(_) | Taken::Elsewhere(_) => Err(error::CONTENDED),
        };
    }
    let (slot, words) = (Arc::new(Mutex::new(None)), protocol::offer(value, base.as_ref()));
    let wait = Wait::Reply(slot.clone());
    protocol::send(executor.server, owner.peer.clone(), &words, move |reply| *slot.lock() = Some(reply));
    Ok(wait)
}

fn is_confirmed(executor: &mut Executor<'_>, value: &Value, wait: &Wait) -> Result<bool, Error> {
    match wait {
        Wait::Commit(at) => Ok(accept::awaited(executor, value.version, *at)?.is_none()),
        Wait::Reply(slot) => match slot.lock().take() {
            None => Ok(false),
            Some(Ok(resp::Value::Bulk(stamp))) if stamp == value.version.stamp() => Ok(true),
            Some(Ok(other)) => Err(other.as_error().map_or(error::CONTENDED, Error::foreign)),
            Some(Err(why)) => Err(error::not_now(&why.to_string())),
        },
    }
}

fn log(server: &Server, level: LogLevel, text: &str) {
    server.host.log(level, &format!("Shared configuration: {text}"));
}
