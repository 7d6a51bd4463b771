//! Keyspace notifications.

use crate::kind::events;
use crate::notify::Notify;

section! {
    /// Keyspace notifications.
    Events in events, [shared];

    /// Classes of keyspace notifications to publish, one letter each; empty disables them.
    notify_keyspace_events: Notify = Notify::NONE => "notify-keyspace-events", events();
}
