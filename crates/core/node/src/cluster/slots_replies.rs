//! Keeps the reply of `CLUSTER SLOTS`, which every cluster client asks for when it connects, until the view changes.

use std::sync::Arc;

use ::cluster::{Asker, View};
use parking_lot::Mutex;
use resp::Proto;
use resp::reply::Reply;

/// One for each kind of client that has asked.
#[derive(Default)]
pub struct SlotsReplies(Mutex<Vec<Kept>>);

struct Kept {
    view: Arc<View>,
    client: (Asker, Proto),
    bytes: Arc<[u8]>,
}

impl SlotsReplies {
    /// Appends what `encode` writes for this view and kind of client.
    pub fn write(&self, view: &Arc<View>, asker: Asker, out: &mut Reply, encode: impl FnOnce(&mut Reply)) {
        let (mut replies, client) = (self.0.lock(), (asker, out.proto));
        replies.retain(|kept| Arc::ptr_eq(&kept.view, view));
        let bytes = replies.iter().find(|kept| kept.client == client).map(|kept| kept.bytes.clone());
        let bytes = bytes.unwrap_or_else(|| {
            let mut reply = Reply::new(out.proto);
            encode(&mut reply);
            let bytes = Arc::<[u8]>::from(reply.bytes.into_vec());
            replies.push(Kept { view: view.clone(), client, bytes: bytes.clone() });
            bytes
        });
        drop(replies);
        out.raw(&bytes);
    }
}
