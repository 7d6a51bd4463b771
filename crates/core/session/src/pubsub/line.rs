//! What other threads have for one client.
//!
//! ```text
//!   thread of a publisher:  put ─► posts ─┬─ the client rests:  sent at the end of the publisher's turn, by the publisher
//!                                         └─ it does not:       its own thread takes them over
//! ```
//!
//! Who publishes, serves a blocked client or is watched by MONITOR is answered when the other client has been told: a
//! message that waits until another thread finds a processor comes late, and everybody who expects it to be there sees that.
//! So the thread that has something for a client sends it by itself, if the client *rests*: its own thread has nothing to
//! send to it and is not at work with it. A client rests only while it expects something from others, so nobody else ever
//! meets this lock.
//!
//! Invariants
//! 1. Posts leave in the order in which they were put, whoever sends them.
//! 2. While a client does not rest nobody but its own thread writes to its socket.
//! 3. The socket's number is known only while the socket is open.
//! 4. A post leaves when the journal is durable up to its offset.
//! 5. A client that has its last reply rests, as far as others can tell: they wait for a thread that is between the two.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use resp::reply::Proto;
use smallvec::SmallVec;

use crate::pubsub::{Message, Push};

/// With more posts waiting for the journal than this, the client's thread takes them over and applies the output limits.
const MAX_DEFERRED: usize = 64;

/// Something for a client.
#[derive(Clone, Debug)]
pub struct Post {
    /// What it is.
    pub what: What,
    /// The journal offset of the unit that caused it.
    pub offset: u64,
}

/// See [`Post`].
#[derive(Clone, Debug)]
pub enum What {
    /// A published message.
    Message(Arc<Message>),
    /// Copies of keys are of no use any more.
    Push(Arc<Push>),
    /// A line of MONITOR.
    Monitored(Bytes),
    /// The reply of a blocked command that has been served. Its thread has to hear of it even when it has been sent.
    Served {
        /// What has not been sent of it.
        reply: Bytes,
        /// How long it was.
        len: usize,
        /// Whether it is an error.
        failed: bool,
    },
    /// What a short write has left of a post.
    Rest(Bytes),
}

impl What {
    fn bytes(&self, proto: Proto) -> &Bytes {
        match self {
            What::Message(message) => message.bytes(proto),
            What::Push(push) => push.bytes(proto),
            What::Monitored(bytes) | What::Served { reply: bytes, .. } | What::Rest(bytes) => bytes,
        }
    }

    /// What is left when so many bytes of it have been sent: what has to come next, and what the client's thread has still to
    /// hear of.
    fn after(self, sent: usize, proto: Proto) -> [Option<What>; 2] {
        if sent == 0 {
            return [Some(self), None];
        }
        let bytes = self.bytes(proto);
        let rest = (sent < bytes.len()).then(|| What::Rest(bytes.slice(sent..)));
        match self {
            What::Served { len, failed, .. } => [rest, Some(What::Served { reply: Bytes::new(), len, failed })],
            _ => [rest, None],
        }
    }
}

#[derive(Default, Debug)]
struct State {
    posts: VecDeque<Post>,
    /// The highest offset that was put since `posts` was last empty.
    newest: u64,
    /// The protocol that the client speaks, while it rests.
    rests: Option<Proto>,
    socket: Option<i32>,
    /// Whether the host watches the socket for a hang-up.
    is_watched: bool,
}

/// See the head of this file.
#[derive(Default, Debug)]
pub struct Line {
    state: Mutex<State>,
    /// Held by the client's thread from its last write until the client rests.
    settling: Mutex<()>,
    /// Bytes that others have sent.
    sent: AtomicU64,
}

impl Line {
    /// The client's socket is open.
    pub fn open(&self, socket: i32) {
        self.state.lock().socket = Some(socket);
    }

    /// It is about to be closed.
    pub fn close(&self) {
        *self.state.lock() = State::default();
    }

    /// Does something to the client's socket, if that is open.
    pub fn with_socket(&self, f: impl FnOnce(i32)) {
        let state = self.state.lock();
        if let Some(socket) = state.socket {
            f(socket);
        }
    }

    /// Whether the socket is open and `check` finds that its peer has closed it. `check` also gets the host's flag for it.
    pub fn has_hung_up(&self, check: impl FnOnce(i32, &mut bool) -> bool) -> bool {
        let mut state = self.state.lock();
        state.socket.is_some_and(|socket| check(socket, &mut state.is_watched))
    }

    /// Puts something in for the client. Somebody has to [deliver](Line::deliver) it, or to tell the client's thread.
    pub fn put(&self, what: What, offset: u64) {
        let mut state = self.state.lock();
        state.newest = if state.posts.is_empty() { offset } else { state.newest.max(offset) };
        state.posts.push_back(Post { what, offset });
    }

    /// How many bytes others have sent.
    pub fn sent_by_others(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// The client's thread is about to send the last that it has, and keeps this until it has called [`Line::rest`]. Whom a
    /// write wakes often gets the writer's processor.
    pub fn settle(&self) -> impl Drop {
        self.settling.lock()
    }

    /// The client's thread has nothing for it, and lets others send what they have.
    pub fn rest(&self, proto: Proto) {
        self.state.lock().rests = Some(proto);
    }

    /// The client's thread takes over: whatever is there, and the socket.
    pub fn take(&self) -> VecDeque<Post> {
        let mut state = self.state.lock();
        state.rests = None;
        std::mem::take(&mut state.posts)
    }

    /// How far the journal must be durable before all that is there may leave.
    pub fn newest(&self) -> u64 {
        let state = self.state.lock();
        if state.posts.is_empty() { 0 } else { state.newest }
    }

    /// The offset of the first post that is not durable at `durable`.
    pub fn first_after(&self, durable: u64) -> Option<u64> {
        self.state.lock().posts.iter().map(|post| post.offset).find(|offset| *offset > durable)
    }

    /// Sends what may leave while the journal is durable up to `durable`, if the client rests. `send` answers how many bytes
    /// the socket has taken; `None` if it cannot be written by others. False when the client's own thread has to see to it.
    /// Otherwise the caller must call again for the posts that are left.
    pub fn deliver(&self, durable: u64, send: impl FnOnce(i32, &[IoSlice<'_>]) -> Option<usize>) -> bool {
        let mut state = self.state.lock();
        if state.rests.is_none() && self.settling.is_locked() {
            MutexGuard::unlocked(&mut state, || drop(self.settling.lock()));
        }
        let State { posts, rests, socket, .. } = &mut *state;
        if posts.is_empty() {
            return true;
        }
        let (Some(proto), Some(socket)) = (*rests, *socket) else { return false };
        let ready = posts.iter().take_while(|post| post.offset <= durable).count();
        let (mut pieces, mut total) = (SmallVec::<IoSlice<'_>, 4>::with_capacity(ready), 0);
        for bytes in posts.iter().take(ready).map(|post| post.what.bytes(proto)) {
            total += bytes.len();
            pieces.push(IoSlice::new(bytes));
        }
        let Some(sent) = (if total > 0 { send(socket, &pieces) } else { Some(0) }) else {
            *rests = None;
            return false;
        };
        drop(pieces);
        self.sent.fetch_add(sent as u64, Ordering::Relaxed);
        let (all, mut left, deferred) = (sent == total, sent, posts.len() - ready);
        // What remains of these posts goes to the back, and then the deferred ones move after it again.
        for _ in 0..ready {
            let Some(Post { what, offset }) = posts.pop_front() else { break };
            let part = left.min(what.bytes(proto).len());
            left -= part;
            let [rest, served] = what.after(part, proto);
            rest.into_iter().chain(served).for_each(|what| posts.push_back(Post { what, offset }));
        }
        let done = all && posts.len() == deferred && deferred <= MAX_DEFERRED;
        posts.rotate_left(deferred);
        posts.shrink_to(if posts.is_empty() { 0 } else { 2 * posts.len().max(2) });
        if !all {
            *rests = None;
        }
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(posts: &[&'static [u8]]) -> Line {
        let line = Line::default();
        line.open(7);
        posts.iter().for_each(|bytes| line.put(What::Monitored(Bytes::from_static(bytes)), 0));
        line
    }

    fn text(pieces: &[IoSlice<'_>]) -> String {
        pieces.iter().map(|piece| String::from_utf8_lossy(piece)).collect()
    }

    fn left(line: &Line) -> Vec<u8> {
        line.take().iter().flat_map(|post| post.what.bytes(Proto::Resp2).to_vec()).collect()
    }

    #[test]
    fn only_who_rests_is_written_to_by_others() {
        let line = line(&[b"ab", b"cd"]);
        assert!(!line.deliver(0, |_, _| unreachable!()));
        line.rest(Proto::Resp2);
        assert!(line.deliver(0, |socket, pieces| {
            assert_eq!((socket, &*text(pieces)), (7, "abcd"));
            Some(4)
        }));
        assert!(line.deliver(0, |_, _| unreachable!()), "there is nothing any more");
        line.put(What::Monitored(Bytes::from_static(b"ef")), 0);
        line.close();
        assert_eq!(left(&line), b"");
    }

    #[test]
    fn what_a_short_write_leaves_is_for_its_own_thread() {
        for sent in 0..6 {
            let line = line(&[b"ab", b"cd", b"ef"]);
            line.rest(Proto::Resp2);
            assert!(!line.deliver(0, |_, _| Some(sent)));
            assert!(!line.deliver(0, |_, _| unreachable!()));
            assert_eq!(left(&line), b"abcdef"[sent..]);
        }
    }

    #[test]
    fn the_rest_of_a_short_write_stays_before_posts_that_wait_for_the_journal() {
        let line = line(&[b"ab", b"cd"]);
        line.put(What::Monitored(Bytes::from_static(b"ef")), 9);
        line.rest(Proto::Resp2);
        assert!(!line.deliver(0, |_, _| Some(1)));
        assert_eq!(left(&line), b"bcdef");
    }

    #[test]
    fn a_post_waits_for_the_journal_and_those_behind_it_too() {
        let line = line(&[b"a"]);
        line.put(What::Monitored(Bytes::from_static(b"b")), 9);
        line.put(What::Monitored(Bytes::from_static(b"c")), 3);
        line.rest(Proto::Resp2);
        assert_eq!(line.newest(), 9);
        assert!(line.deliver(3, |_, pieces| Some(pieces[0].len())));
        assert!(line.deliver(9, |_, pieces| {
            assert_eq!(text(pieces), "bc");
            Some(2)
        }));
        assert_eq!(line.newest(), 0);
        line.put(What::Monitored(Bytes::from_static(b"d")), 4);
        assert_eq!(line.newest(), 4, "posts that have left do not count");
    }

    #[test]
    fn nothing_comes_between_the_parts_of_a_reply() {
        let line = line(&[]);
        line.put(What::Served { reply: Bytes::from_static(b"+OK"), len: 3, failed: false }, 0);
        line.rest(Proto::Resp2);
        assert!(!line.deliver(0, |_, _| Some(1)));
        line.put(What::Monitored(Bytes::from_static(b"m")), 0);
        let posts: Vec<What> = line.take().into_iter().map(|post| post.what).collect();
        assert!(
            matches!(&posts[..], [What::Rest(rest), What::Served { len: 3, .. }, What::Monitored(_)] if rest == "OK")
        );
    }

    #[test]
    fn the_own_thread_hears_of_a_reply_that_others_have_sent() {
        let line = line(&[]);
        line.put(What::Served { reply: Bytes::from_static(b"+OK"), len: 3, failed: false }, 0);
        line.rest(Proto::Resp2);
        assert!(!line.deliver(0, |_, _| Some(3)));
        let posts = line.take();
        assert!(matches!(&posts[0].what, What::Served { reply, len: 3, .. } if reply.is_empty()));
    }

    #[test]
    fn a_thread_that_has_just_sent_the_last_reply_is_waited_for() {
        let line = Line::default();
        line.open(7);
        line.put(What::Monitored(Bytes::from_static(b"+line\r\n")), 0);
        let settling = line.settle();
        std::thread::scope(|scope| {
            let other = scope.spawn(|| line.deliver(0, |_, pieces| Some(pieces[0].len())));
            // The chance to go on without waiting.
            (0..1000).take_while(|_| !other.is_finished()).for_each(|_| std::thread::yield_now());
            line.rest(Proto::Resp2);
            drop(settling);
            assert!(other.join().unwrap());
        });
    }
}
