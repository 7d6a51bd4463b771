//! Which values are freed by a background thread instead of by the command that drops them.

use crate::kind::YES_NO;

section! {
    /// Freeing in the background.
    Lazyfree in lazyfree, [shared];

    /// Free evicted values in the background.
    lazy_eviction: bool = true => "lazyfree-lazy-eviction", YES_NO;
    /// Free expired values in the background.
    lazy_expire: bool = true => "lazyfree-lazy-expire", YES_NO;
    /// Free overwritten values in the background.
    lazy_server_del: bool = true => "lazyfree-lazy-server-del", YES_NO;
    /// Make `DEL` free values in the background, like `UNLINK`.
    lazy_user_del: bool = true => "lazyfree-lazy-user-del", YES_NO;
    /// Make `FLUSHALL` and `FLUSHDB` asynchronous by default.
    lazy_user_flush: bool = true => "lazyfree-lazy-user-flush", YES_NO;
}
