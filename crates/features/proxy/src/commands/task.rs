//! Requests that take several steps.
//!
//! A step runs when the client's queue is empty. It may submit parts, and it returns the next step, which receives those
//! parts with their replies. The client's later requests wait until a step returns `None`.

use resp::{Args, Error, Reply};

use crate::client::Client;
use crate::part::Part;
use crate::router::Router;

type Step = Box<dyn FnOnce(&mut Router, &mut Client, Vec<Part>) -> Option<Task>>;

pub struct Task {
    pub step: Step,
    /// The step runs no earlier, unless a list waiter wakes it.
    pub not_before: u64,
    /// It may wait without limit, so it must not begin or go on waiting after its client has left.
    pub blocks: bool,
}

/// What became of a request.
pub enum Flow {
    /// It is answered or in the queue.
    Done,
    /// It is to be dispatched again when earlier requests have made progress.
    Wait,
    /// This task answers it.
    Run(Task),
    /// It is to be dispatched again after this task.
    After(Task),
}

impl Task {
    pub fn new(step: impl FnOnce(&mut Router, &mut Client, Vec<Part>) -> Option<Task> + 'static) -> Task {
        Task { step: Box::new(step), not_before: 0, blocks: false }
    }

    pub fn blocking(self) -> Task {
        Task { blocks: true, ..self }
    }
}

/// Begins a task after the client's earlier requests.
pub fn start(step: impl FnOnce(&mut Router, &mut Client) -> Option<Task> + 'static) -> Flow {
    Flow::Run(Task::new(|router, client, _| step(router, client)))
}

/// Submits one part and continues with its outcome.
pub fn call(
    router: &mut Router,
    client: &mut Client,
    part: Part,
    step: impl FnOnce(&mut Router, &mut Client, Part) -> Option<Task> + 'static,
) -> Option<Task> {
    router.submit(client, part.for_task());
    Some(Task::new(|router, client, mut parts| step(router, client, parts.pop()?)))
}

/// Ends a task with this reply.
pub fn finish(client: &mut Client, frame: &[u8]) -> Option<Task> {
    client.answer_frame(frame);
    None
}

/// Ends a task with this error.
pub fn fail(client: &mut Client, error: &Error) -> Option<Task> {
    client.answer_error(error);
    None
}

pub fn answer(client: &mut Client, write: impl FnOnce(&mut Reply)) -> Flow {
    client.answer(write);
    Flow::Done
}

/// Answers with an error, which also aborts an open transaction.
#[cold]
pub fn reject(client: &mut Client, error: &Error) -> Flow {
    if let Some(transaction) = &mut client.transaction {
        transaction.is_aborted = true;
    }
    answer(client, |reply| reply.error(error))
}

/// The request as it is sent upstream.
pub fn encoded(args: Args<'_>) -> Vec<u8> {
    let mut request = Vec::new();
    args.encode_into(&mut request);
    request
}

/// The arguments from `from` on.
pub fn words(args: Args<'_>, from: usize) -> Vec<Vec<u8>> {
    args.from(from).iter().map(<[u8]>::to_vec).collect()
}

/// When a timeout ends. As in the servers, 0 means never.
pub fn deadline(now: u64, timeout_ms: u64) -> u64 {
    if timeout_ms == 0 { u64::MAX } else { now.saturating_add(timeout_ms) }
}
