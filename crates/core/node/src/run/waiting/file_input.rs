//! Commands that need an answer from the disk before they can run.
//!
//! The command is parked, without locks, while the disk thread gets that answer. Then it starts over and finds it at hand.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use command::row::Row;
use resp::args::Args;
use session::{Client, FileInput, FileRead, Message};

use crate::run::Executor;
use crate::server::Server;

type Read = fn(&Server) -> FileInput;

pub(crate) fn read_for(row: &Row, args: &Args<'_>) -> Option<Read> {
    let is = |at: usize, word: &[u8]| args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word));
    let mut directives = (2..args.len()).step_by(2);
    match row.fullname {
        "acl|load" => Some(|server| crate::users::read(&*server.disk, &server.control.load().config.security.aclfile)),
        "bgrewriteaof" => Some(check_aof_directory),
        "config|set" if directives.clone().any(|at| is(at, b"appendonly") && is(at + 1, b"yes")) => {
            Some(check_aof_directory)
        }
        // It has to use the disk under the global lock, but does not start behind a write that is stalled.
        "config|set" if directives.any(|at| is(at, b"dir")) => Some(|_| Ok(Vec::new())),
        _ => None,
    }
}

fn check_aof_directory(server: &Server) -> FileInput {
    let checked = server.persistence.aof.check_directory(&server.control.load().config);
    checked.map(|()| Vec::new()).map_err(|error| error.to_string().into_bytes())
}

impl Executor<'_> {
    /// Whether a command has what it needs from the disk. Otherwise that is being read, and the client will be woken.
    pub(crate) fn has_file_input(&self, client: &mut Client, row: &Row, args: &Args<'_>) -> bool {
        let is_resumed = client.request.progress().is_some_and(|progress| progress.task.is_some());
        let Some(read) = read_for(row, args).filter(|_| !is_resumed) else { return true };
        // What was read before another client's `ACL SAVE` would undo the saved changes.
        let version =
            if row.fullname == "acl|load" { self.server.files.acl_version.load(Ordering::Relaxed) } else { 0 };
        let file_input = &mut client.request.progress_mut().file_input;
        if let Some(input) = file_input.as_ref().filter(|input| input.version == version) {
            return input.result.get().is_some();
        }
        let input = Arc::new(FileRead { version, result: OnceLock::new() });
        *file_input = Some(input.clone());
        let (thread, client) = (self.me, client.id());
        let mailbox = self.server.clients.mailboxes[thread].clone();
        self.server.files.submit(move |server| {
            let _ = input.result.set(read(server));
            mailbox.post(Message::Wake { client });
        });
        false
    }
}
