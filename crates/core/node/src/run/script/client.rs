//! The client as which a script's calls run. It has the caller's rights, and a database and an output of its own.
//!
//! Building a client costs as much as a short command, so an executor keeps one for its next script.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use engine::lease::Attempt;
use session::{Client, ClientInfo};

/// A client between two scripts, with the info that it has in place of a caller's.
#[derive(Default)]
pub(super) struct Spare {
    client: Option<Box<Client>>,
    no_caller: Option<Arc<ClientInfo>>,
}

/// The client of a running script.
pub(super) struct Lent {
    /// `None` only after it was returned.
    client: Option<Box<Client>>,
    /// Only data commands have run, which leave nothing in a client.
    pub is_clean: bool,
}

impl Spare {
    #[inline]
    pub fn lend(&mut self, caller: &Client) -> Lent {
        let mut client = self.client.take().unwrap_or_else(new_client);
        self.no_caller = Some(std::mem::replace(&mut client.info, caller.info.clone()));
        client.auth = caller.auth;
        (client.db, client.user, client.asking) = (caller.db, caller.user, caller.asking);
        (client.write_offset, client.request.attempt) = (caller.write_offset, Attempt::new(caller.id()));
        client.tracks.clone_from(&caller.tracks);
        if let Some(rerun) = caller.request.rerun() {
            client.request.progress_mut().rerun = Some(rerun.clone());
        }
        Lent { client: Some(client), is_clean: true }
    }

    #[inline]
    pub fn take_back(&mut self, lent: &mut Lent) {
        if let (Some(mut client), Some(info), true) = (lent.client.take(), self.no_caller.take(), lent.is_clean) {
            (client.info, client.tracks) = (info, None);
            client.request.finish();
            self.client = Some(client);
        }
    }
}

#[cold]
fn new_client() -> Box<Client> {
    Box::new(Client::new(Arc::new(ClientInfo::new(0, 0, -1, 0)), false))
}

impl Deref for Lent {
    type Target = Client;

    #[inline]
    fn deref(&self) -> &Client {
        self.client.as_ref().expect("the script is running")
    }
}

impl DerefMut for Lent {
    #[inline]
    fn deref_mut(&mut self) -> &mut Client {
        self.client.as_mut().expect("the script is running")
    }
}
