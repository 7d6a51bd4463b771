//! One entry of a client's queue: a request for one node, and later its reply.

use resp::{ArgRange, Args, Error, Parsed, Parser, RequestLimits, encode};

use crate::class::Merge;
use crate::frame;
use crate::scripts::{self, Sha};
use crate::slab::Key;

/// Where a part goes. Except for `Link`, this is resolved again for every attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Target {
    /// The primary of this slot. Without a cluster every key is in slot 0.
    Slot(u16),
    /// The first healthy primary. Keyless writes and Pub/Sub channels go there, so that they have one order.
    Home,
    /// Any primary that is reachable.
    Any,
    /// This node of the current topology. The part is not retried.
    Node(usize),
    /// This link. The part is not retried.
    Link(Key),
}

/// The kind of link that carries a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Via {
    Shared,
    /// A shared link to a replica on the first attempt, if there is one.
    Replica,
    Private,
    Subscriber,
    /// A shared link of the pool that the client is trying out.
    Trial,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It has not run and is to be retried. Its reply is the reason.
    Waiting,
    Sent,
    /// It has its final reply, and it has or may have run.
    Answered,
    /// It has its final reply, and it has not run.
    Failed,
}

/// What becomes of the reply.
#[derive(Debug)]
pub enum Delivery {
    Client,
    /// `CLIENT REPLY` has switched it off.
    Discard,
    Task,
    /// This is the first of the consecutive parts of a split command.
    Join(Box<Join>),
}

#[derive(Debug)]
pub struct Join {
    pub parts: usize,
    pub merge: Merge,
    /// For each key of the command, the part that has it.
    pub order: Vec<u32>,
    pub is_silent: bool,
}

/// What a part contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Command,
    Script,
    /// A command with a cursor at this index.
    Scan(u8),
    /// `MULTI`, this many commands, and `EXEC`.
    Transaction(u32),
    Watch,
    Blocking(Timeout),
    /// One attempt of a blocking pop that is split by slot.
    Pop,
}

/// The timeout of a blocking command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeout {
    /// The index of the argument.
    pub index: u32,
    pub is_millis: bool,
    /// `u64::MAX` if the command waits forever.
    pub until: u64,
}

#[derive(Debug)]
pub struct Part {
    /// The request, followed by the reply.
    data: Vec<u8>,
    request_len: usize,
    pub state: State,
    pub target: Target,
    pub via: Via,
    pub form: Form,
    pub delivery: Delivery,
    pub writes: bool,
    /// A refusal or a lost connection is final.
    pub is_once: bool,
    /// It is, or was last, sent after `ASKING`.
    pub is_asking: bool,
    /// `CLIENT CACHING` precedes it.
    pub caching: Option<bool>,
    /// No later request had been received when it was queued.
    pub ends_batch: bool,
    /// It contains `EVALSHA`, or may.
    pub calls_scripts: bool,
    /// Whether the server has refused a script, once a probe has told that from an error of the script itself.
    pub was_refused: Option<bool>,
    /// How often its link was lost after it was sent.
    pub losses: u8,
    pub retries: u32,
    pub sent_at: u64,
    /// The link of the latest attempt.
    pub link: Option<Key>,
}

impl Part {
    #[inline]
    pub fn new(request: Vec<u8>, target: Target, writes: bool) -> Part {
        Part {
            request_len: request.len(),
            data: request,
            state: State::Waiting,
            target,
            via: Via::Shared,
            form: Form::Command,
            delivery: Delivery::Client,
            writes,
            is_once: matches!(target, Target::Node(_) | Target::Link(_)),
            is_asking: false,
            caching: None,
            ends_batch: false,
            calls_scripts: false,
            was_refused: None,
            losses: 0,
            retries: 0,
            sent_at: 0,
            link: None,
        }
    }

    /// A read-only command whose reply goes to the client's task.
    pub fn ask<S: AsRef<[u8]>>(words: &[S], target: Target) -> Part {
        let mut request = Vec::new();
        encode::command(&mut request, words);
        Part::new(request, target, false).for_task()
    }

    /// A reply that the proxy made itself, or a push.
    pub fn local(reply: Vec<u8>) -> Part {
        Part { data: reply, state: State::Failed, ..Part::new(Vec::new(), Target::Any, false) }
    }

    pub fn for_task(self) -> Part {
        Part { delivery: Delivery::Task, ..self }
    }

    pub fn via(self, via: Via) -> Part {
        Part { via, ..self }
    }

    pub fn form(self, form: Form) -> Part {
        Part { form, ..self }
    }

    pub fn once(self) -> Part {
        Part { is_once: true, ..self }
    }

    #[inline]
    pub fn request(&self) -> &[u8] {
        &self.data[..self.request_len]
    }

    #[inline]
    pub fn reply(&self) -> &[u8] {
        &self.data[self.request_len..]
    }

    #[inline]
    pub fn size(&self) -> usize {
        self.data.len()
    }

    #[inline]
    pub fn is_done(&self) -> bool {
        matches!(self.state, State::Answered | State::Failed)
    }

    #[inline]
    pub fn set_reply(&mut self, reply: &[u8]) {
        self.data.truncate(self.request_len);
        self.data.extend_from_slice(reply);
    }

    pub fn set_request(&mut self, request: Vec<u8>) {
        (self.request_len, self.data) = (request.len(), request);
    }

    /// The request, which is one command, with another argument at `index`.
    pub fn request_with(&self, index: usize, argument: &[u8]) -> Vec<u8> {
        let words =
            frame::words(self.request()).enumerate().map(|(at, word)| if at == index { argument } else { word });
        let mut request = Vec::new();
        encode::command(&mut request, &words.collect::<Vec<_>>());
        request
    }

    /// The scripts that the request calls by their digest.
    pub fn scripts(&self) -> impl Iterator<Item = Sha> {
        frame::sequence(self.request()).map(frame::words).filter_map(|mut words| {
            words.next()?.get(..7).filter(|name| name.eq_ignore_ascii_case(b"evalsha"))?;
            scripts::parse_sha(words.next()?)
        })
    }

    pub fn set_error(&mut self, error: &Error) {
        self.data.truncate(self.request_len);
        self.data.shrink_to(self.request_len + error.text().len() + 3);
        frame::put_error(&mut self.data, error.text());
    }

    #[inline]
    pub fn into_buffer(self) -> Vec<u8> {
        self.data
    }

    /// Calls `each` for every command in the request.
    pub fn commands(&self, mut each: impl FnMut(Args<'_>)) {
        let mut bytes = self.request().to_vec();
        let limits = RequestLimits { replicated: true, ..RequestLimits::default() };
        let (mut at, mut ranges): (usize, Vec<ArgRange>) = (0, Vec::new());
        while let Parsed::Complete { consumed, .. } = Parser::new().next(&mut bytes[at..], &limits, &mut ranges) {
            each(Args::new(&bytes[at..at + consumed], &ranges, true));
            at += consumed;
            ranges.clear();
        }
    }
}
