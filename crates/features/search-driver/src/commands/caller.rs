//! One command in progress: its arguments, settings and permissions.

use std::sync::Arc;

use node::control::Control;
use node::run::admission::asked;
use node::run::call::Done;
use node::run::feature_call::FeatureCall;
use node::run::task::{Lock, Task};
use resp::args::OwnedArgs;
use resp::{Error, Reply};
use search::engine::{Definition, Settings};

use crate::cursors::Cursors;
use crate::error;
use crate::state::{Installed, Search};

/// How long a command waits for the definitions to settle.
const PATIENCE_MS: u64 = 5000;
const RETRY_MS: u64 = 10;

/// Whether the user may read, or also delete, all keys with a prefix.
type Access = Box<dyn Fn(&[u8], bool) -> bool + Send + Sync>;

pub type Answered = Result<Reply, Error>;

pub(crate) struct Caller {
    pub task: Task,
    /// The command's name in the table.
    pub name: &'static str,
    args: OwnedArgs,
    /// As it was when the command began.
    pub control: Arc<Control>,
    pub installed: Arc<Installed>,
    pub cursors: Arc<Cursors>,
    /// The command comes from the primary or from a file.
    pub obeys: bool,
    access: Option<Access>,
}

pub fn search<'s>(call: &FeatureCall<'_, 's>) -> &'s Search {
    call.feature().expect("every server has search")
}

/// Starts or resumes a command.
pub fn run<F: Future<Output = Answered> + Send + 'static>(
    call: &mut FeatureCall<'_, '_>,
    command: impl FnOnce(Arc<Caller>) -> F,
) -> Done {
    call.run_task(|call, task| {
        let (control, name, obeys) = (call.server.control.load(), call.row.fullname, call.obeys());
        match name {
            _ if call.client.db.0 == 0 || obeys => {}
            "ft._list" | "ft.dictadd" | "ft.dictdel" | "ft.dictdump" => {}
            "ft.create" => return Err(error::CREATE_IN_OTHER_DB),
            _ => return Err(error::OTHER_DB),
        }
        let mut access: Option<Access> = None;
        if !obeys && !control.users.is_free(call.client.user) {
            let user = control.users.get(call.client.user).ok_or(error::NO_PERMISSION)?;
            access =
                Some(Box::new(user.covered_prefixes(&asked(&control, call.client, call.id(), call.row, call.args))));
        }
        // Any reply may reveal a definition.
        call.hold_reply();
        let (installed, cursors, args) =
            (search(call).installed(), search(call).cursors.clone(), call.args.to_owned_args());
        Ok(command(Arc::new(Caller { task, name, args, control, installed, cursors, obeys, access })))
    })
}

impl Caller {
    pub fn arg(&self, at: usize) -> &[u8] {
        self.args.as_args().at(at)
    }

    pub fn args_from(&self, at: usize) -> Vec<&[u8]> {
        self.args.as_args().iter().skip(at).collect()
    }

    /// Whether the command concerns all shards of a cluster.
    pub fn is_cluster_wide(&self) -> bool {
        self.control.cluster.is_some() && !self.obeys
    }

    pub fn may_access(&self, prefix: &[u8], deletes: bool) -> bool {
        self.access.as_ref().is_none_or(|access| access(prefix, deletes))
    }

    /// Fails unless the user's key patterns cover all prefixes of the index.
    pub fn check_access(&self, index: &Definition, deletes: bool) -> Result<(), Error> {
        if index.prefixes().iter().all(|prefix| self.may_access(prefix, deletes)) {
            Ok(())
        } else {
            Err(error::NO_PERMISSION)
        }
    }

    pub fn settings(&self) -> Settings {
        let config = &self.control.config.search;
        Settings {
            default_dialect: config.default_dialect as u8,
            max_expansions: Some(config.max_prefix_expansions as usize).filter(|most| *most > 0).unwrap_or(usize::MAX),
            min_prefix: config.min_prefix as usize,
            min_stemmed: config.min_stem_len as usize,
            scorer: config.default_scorer.name(),
            tanh_factor: config.bm25std_tanh_factor,
            max_results: config.max_search_results.try_into().unwrap_or(usize::MAX),
            max_aggregate_results: config.max_aggregate_results.try_into().unwrap_or(usize::MAX),
            cursor_count: config.cursor_read_size as usize,
            max_bytes: self.control.env.max_string,
        }
    }

    /// This server's indexes as they are now.
    pub async fn current(&self) -> Arc<Installed> {
        self.task.locked(Lock::Nothing, |call| search(call).installed()).await
    }

    /// Pauses before another attempt with newer definitions, or gives up. `deadline` starts as `None`.
    pub async fn pause(&self, deadline: &mut Option<u64>) -> Result<(), Error> {
        match *deadline {
            None => *deadline = Some(self.task.millis() + PATIENCE_MS),
            Some(deadline) if self.task.millis() > deadline => return Err(error::STALE),
            Some(_) => self.task.sleep(RETRY_MS).await,
        }
        Ok(())
    }

    pub fn reply(&self, write: impl FnOnce(&mut Reply)) -> Answered {
        let mut reply = self.task.reply();
        write(&mut reply);
        Ok(reply)
    }
}
