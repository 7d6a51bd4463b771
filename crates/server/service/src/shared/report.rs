//! A voter's side of the question about files: it reads its files again, and changes nothing.

use std::sync::Arc;

use config::Loaded;
use node::feature::{Event, Feature};
use node::handle::Handle;
use node::run::admission::{asked, login};
use node::run::call::{Call, Done};
use node::server::files::Stored;
use node::server::{LogLevel, Server};
use node::users;
use parking_lot::Mutex;
use resp::args::OwnedArgs;
use resp::error::config::shared as error;

use super::baseline::Baseline;
use super::state::SharedConfig;
use super::stock;
use super::votes::Report;

const POLL_MS: u64 = 5;
/// It gives no reason, because that could quote a line with a password.
const UNREADABLE: &str = "Shared configuration: this node's configuration or ACL file is missing or invalid, so it \
                          agrees with no edit of another node's files. Correct it before the next restart";

/// Reads the configuration file and the flags as a start would, without side effects. The program attaches this.
pub struct ConfigReader(pub Box<dyn Fn() -> Option<Loaded> + Send + Sync>);

impl Feature for ConfigReader {
    fn on_event(&self, _: &Handle<'_>, _: Event<'_>) {}
}

/// `REPLCONF shared-config id for files`. The reply has password hashes.
pub(crate) fn serve_report(call: &mut Call<'_, '_>) -> Done {
    let (server, control) = (call.executor.server, call.executor.control());
    login::check_admin(server, &control, call.client)?;
    let id = server.registry.by_fullname(b"syncconfig").expect("a built-in command");
    let (row, args) = (server.registry.row(id), OwnedArgs::from_slices(&["syncconfig", "value"]));
    let verdict = control.users.check(call.client.user, &asked(&control, call.client, id, row, args.as_args()));
    verdict.map_err(|denied| denied.error(&call.client.info.texts.lock().user, row))?;
    // Another node may have the address of the one that is meant, and must not vote twice.
    let meant = call.args.at(2);
    if !meant.is_empty() && control.cluster.as_ref().is_none_or(|view| view.me().id.as_bytes() != meant) {
        return Err(error::OTHER_NODE);
    }
    call.run_task(|task| {
        let result = Arc::new(Mutex::new(None));
        let slot = result.clone();
        server.files.submit(move |server| *slot.lock() = Some(report(server)));
        async move {
            while result.lock().is_none() {
                task.task().sleep(POLL_MS).await;
            }
            let (report, mut reply) = (result.lock().take().flatten().ok_or(error::OFF)?, task.task().reply());
            reply.bulk(report.encode().as_bytes());
            Ok(reply)
        }
    })
}

/// It waits for the disk.
fn report(server: &Server) -> Option<Report> {
    let baseline = SharedConfig::of(server)?.edits.lock().baseline.clone();
    let files = read_again(server, &baseline).map(|own| baseline.clone().interpret(&own));
    if files.is_none() {
        server.host.log(LogLevel::Warning, UNREADABLE);
    }
    Some(Report { baseline, files })
}

fn read_again(server: &Server, baseline: &Baseline) -> Option<Stored> {
    let Some(reader) = server.features.get::<ConfigReader>() else { return Some(server.files.stored.lock().clone()) };
    let Loaded { mut config, users: lines, .. } = reader.0()?;
    if let Some(record) = &baseline.stock_lines {
        config.ignore_stock_lines(&stock::ignored_with(record, &config));
    }
    if config.group.list.is_some() || server.control.load().config.membership.is_some() {
        config.apply_group_defaults(&[]);
    }
    let security = &config.security;
    let declared = users::declared(&lines, &config, &server.registry).ok()?;
    let mut users = users::declare(&declared, &config, &server.registry).ok()?;
    if !security.aclfile.is_empty() {
        let text = users::read(&*server.disk, &security.aclfile).ok()?;
        users = users::load(&users, &text, &config, &server.registry).ok()?;
    }
    Some(Stored { config: Arc::new(config), users: Arc::new(users) })
}
