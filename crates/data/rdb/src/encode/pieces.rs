//! Encoding a large value in steps that are bounded by bytes.
//!
//! The encoders of values are `async` functions only so that the compiler keeps their position between steps. They do no I/O and
//! need no runtime: they pause in [`Pieces::offer`], and [`Steps`] resumes them.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::{Context, Poll, Waker};

/// A step ends when it has encoded this many bytes.
pub const PIECE: usize = 256 * 1024;

/// Where an encoder delivers its output so far.
#[derive(Default)]
pub struct Pieces(Option<Sender<Vec<u8>>>);

impl Pieces {
    /// Runs an encoder to its end. All output stays in the encoder's buffer.
    pub fn at_once<T>(encoder: impl AsyncFnOnce(&Pieces) -> T) -> T {
        let pieces = Pieces(None);
        match pin!(encoder(&pieces)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => unreachable!("an encoder pauses only for `Steps`"),
        }
    }

    /// Ends the step and empties `out`, if it holds enough.
    #[inline]
    pub async fn offer(&self, out: &mut Vec<u8>) {
        if out.len() >= PIECE {
            self.end_step(out).await;
        }
    }

    /// Whether the encoder runs in steps, and not at once.
    pub(super) fn has_steps(&self) -> bool {
        self.0.is_some()
    }

    /// Ends the step and empties `out`.
    pub(super) async fn end_step(&self, out: &mut Vec<u8>) {
        if self.0.as_ref().is_some_and(|steps| steps.send(std::mem::take(out)).is_ok()) {
            let mut state = Poll::Pending;
            poll_fn(|_| std::mem::replace(&mut state, Poll::Ready(()))).await;
        }
    }
}

type Encoder = Pin<Box<dyn Future<Output = Vec<u8>> + Send>>;

/// A paused encoder. Each item is the output of one step, which may be empty.
pub struct Steps {
    encoder: Option<Encoder>,
    pieces: Receiver<Vec<u8>>,
}

impl Steps {
    /// The encoder owns its value, and returns the rest of its buffer.
    pub fn new<F: Future<Output = Vec<u8>> + Send + 'static>(encoder: impl FnOnce(Pieces) -> F) -> Steps {
        let (sender, pieces) = channel();
        Steps { encoder: Some(Box::pin(encoder(Pieces(Some(sender))))), pieces }
    }
}

impl Iterator for Steps {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        match self.encoder.as_mut()?.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Pending => Some(self.pieces.try_recv().unwrap_or_default()),
            Poll::Ready(rest) => {
                self.encoder = None;
                Some(rest)
            }
        }
    }
}
