//! Passes `CLIENT KILL` on from a member to its Sentinel, which has the same users and its own connections.

use ::group::driver::Group;
use node::feature::{Event, Feature};
use node::handle::Handle;
use node::server::Server;
use parking_lot::Mutex;
use session::ClientInfo;

type Filter = Box<dyn Fn(&ClientInfo) -> bool + Send>;

/// The filters that the Sentinel has yet to apply. It shares this feature with its member.
#[derive(Default)]
pub(crate) struct Kills(Mutex<Vec<Filter>>);

impl Feature for Kills {
    fn on_event(&self, _: &Handle<'_>, _: Event<'_>) {}
}

/// Does nothing unless this server runs a Sentinel.
pub(crate) fn pass_on(member: &Server, filter: Filter) {
    let has_sentinel = member.features.get::<Group>().is_some_and(|group| group.sentinel().is_some());
    if let Some(kills) = member.features.get::<Kills>().filter(|_| has_sentinel) {
        kills.0.lock().push(filter);
    }
}

/// On the Sentinel's control thread.
pub(super) fn apply(sentinel: &Server) {
    let filters = sentinel.features.get::<Kills>().map(|kills| std::mem::take(&mut *kills.0.lock()));
    for filter in filters.into_iter().flatten() {
        sentinel.clients.connected.all().iter().filter(|info| filter(info)).for_each(|info| _ = sentinel.kill(info));
    }
}
