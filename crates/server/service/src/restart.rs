//! The conditions of `SHUTDOWN RESTART`: the next start would succeed, and would find the data.

use std::sync::Arc;

use node::control::{Control, Role};
use node::feature::{Event, Feature};
use node::handle::Handle;
use node::life::shutdown::Wish;
use node::run::admission::login;
use node::run::call::{Call, Done};
use node::server::Server;
use persistence::aof::Trouble;
use resp::error::server::{NO_RESTART, cannot_restart};
use resp::reply::Reply;

const UNSAVED: &str =
    "the data are neither saved nor replicated. Turn on the AOF or save points, or use SHUTDOWN RESTART SAVE";
const UNSOUND_AOF: &str = "the AOF lacks some of the data. See INFO persistence";
const DELETED_AOF: &str = "a file of the AOF has been deleted. Run BGREWRITEAOF, and let it finish";

/// Runs `rubellite server --check` for this server, and waits for it. It gets the ID of the client that asks. The program
/// attaches this.
pub struct Checker(pub Arc<dyn Fn(u64) -> Report + Send + Sync>);

impl Feature for Checker {
    fn on_event(&self, _: &Handle<'_>, _: Event<'_>) {}
}

/// The result of a check.
#[derive(Default)]
pub struct Report {
    /// `ok`; `invalid` if that binary refuses the files, however it is started; otherwise `failed`.
    pub result: String,
    /// The kind of refusal. Empty if there is none, or if 0.9.0 has checked.
    pub code: String,
    /// These describe the binary that has checked, and are empty if none has.
    pub version: String,
    pub source: String,
    pub build: String,
    /// It quotes no line of a file.
    pub reason: String,
}

impl Report {
    pub(crate) fn require(&self) -> Done {
        (self.result == "ok").ok_or_else(|| cannot_restart(&self.reason))
    }
}

/// Runs the check for a command, which is parked meanwhile and then called again.
pub(crate) fn check(call: &mut Call<'_, '_>, answer: impl FnOnce(Report, &mut Reply) -> Done + Send + 'static) -> Done {
    let (server, control) = (call.executor.server, call.executor.control());
    // A restart undoes unsaved revocations.
    login::check_admin(server, &control, call.client)?;
    let checker = server.features.get::<Checker>().ok_or(NO_RESTART)?.0.clone();
    let caller = call.client.info.id;
    call.run_task(|task| async move {
        let report = task.task().compute(true, move || checker(caller)).await;
        let mut reply = task.task().reply();
        answer(report, &mut reply).map(|()| reply)
    })
}

/// Fails if a start would miss a file of the AOF. It waits for the disk.
pub fn check_files(server: &Server) -> Result<(), &'static str> {
    let (aof, control) = (&server.persistence.aof, server.control.load());
    if control.loading {
        return Ok(());
    }
    aof.check_files();
    if aof.trouble(&control.config) == Some(Trouble::Gone) { Err(DELETED_AOF) } else { Ok(()) }
}

/// Why data would be lost if the server restarted now.
pub(crate) fn data_at_risk(server: &Server, control: &Control, wish: Wish) -> Option<&'static str> {
    let aof = &server.persistence.aof;
    let saves = !wish.nosave && (wish.save || !control.config.snapshot.save.is_empty());
    match () {
        () if control.loading || server.is_emptied() || matches!(control.role, Role::Replica { online: true, .. }) => {
            None
        }
        // The start would prefer it to a snapshot.
        () if aof.is_on() => {
            (aof.is_incomplete() || aof.is_stuck() || aof.trouble(&control.config).is_some()).then_some(UNSOUND_AOF)
        }
        // A primary that came back empty would empty its replicas too.
        () => (!saves && crate::group::has_data(server)).then_some(UNSAVED),
    }
}

/// The same after the AOF was flushed, which an exit does only when it is too late to continue. Writes are paused.
pub(crate) fn secure_data(server: &Server, control: &Control, wish: Wish) -> Result<(), &'static str> {
    let (aof, _blocking) =
        (&server.persistence.aof, platform::event_loop::exempt(platform::event_loop::Exemption::Exit));
    if aof.is_on() && !control.loading {
        check_files(server)?;
        // `data_at_risk` sees a failure.
        let _ = aof.flush(server.journal.end().0, &control.config).and_then(|()| aof.sync());
    }
    data_at_risk(server, control, wish).map_or(Ok(()), Err)
}
