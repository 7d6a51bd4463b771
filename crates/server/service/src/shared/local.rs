//! `CONFIG SETLOCAL`: one node's temporary override of shared directives, for when the deployment cannot be changed.
//!
//! All of this runs under the global lock.

use std::collections::BTreeMap;

use config::{Update, directives};
use node::control::Control;
use node::run::Executor;
use node::run::admission::{asked, login};
use node::run::call::{Call, Done};
use node::server::LogLevel;
use resp::Error;
use resp::error::config::shared as error;

use super::value::{self, Value};
use crate::reconfigure;

type Overridden = BTreeMap<&'static str, Vec<u8>>;

/// `CONFIG SETLOCAL name value [name value ...]`.
pub(crate) fn set_local(call: &mut Call<'_, '_>) -> Done {
    let (server, control, args) = (call.executor.server, call.executor.control(), call.args);
    if args.len() % 2 == 1 {
        return Err(resp::error::common::SYNTAX);
    }
    // A rule such as `-config|set` forbids this command too.
    let id = server.registry.by_fullname(b"config|set").expect("a built-in command");
    let (row, user) = (server.registry.row(id), call.client.info.texts.lock().user.clone());
    let verdict = control.users.check(call.client.user, &asked(&control, call.client, id, row, args));
    verdict.map_err(|denied| denied.error(&user, row))?;

    let pairs = Vec::from_iter((2..args.len()).step_by(2).map(|at| (args.at(at), args.at(at + 1))));
    if let Some((name, _)) = pairs.iter().find(|(name, _)| value::shared(name).is_err()) {
        return Err(error::not_overridable(name));
    }
    let update = value::set(&control.config, &pairs)?;
    if update.changed.iter().any(|directive| directive.flags.announces) {
        login::protect_member(server, &control, call.client)?;
    }
    if update.touches("group") {
        super::group_list::check_override(server, &control, update.config.group.list.as_ref())?;
    }
    let (lasting, mut overridden) = (control.lasting_config(), control.overridden.clone());
    for directive in &update.changed {
        if directive.same(&lasting, &update.config) {
            overridden.remove(directive.name);
        } else {
            overridden.insert(directive.name, directive.show(&lasting));
        }
    }
    publish(call.executor, update, overridden);
    call.client.out.ok();
    Ok(())
}

/// Ends the overrides of these directives, which a client of this node has set for the deployment.
pub(super) fn end<'a>(executor: &mut Executor<'_>, names: impl Iterator<Item = &'a [u8]>) -> Result<(), Error> {
    let control = executor.control();
    let mut overridden = control.overridden.clone();
    let ended = Vec::from_iter(names.filter_map(|name| overridden.remove_entry(directives::find(name)?.name)));
    if !ended.is_empty() {
        let pairs = Vec::from_iter(ended.iter().map(|(name, value)| (name.as_bytes(), &value[..])));
        publish(executor, value::set(&control.config, &pairs)?, overridden);
    }
    Ok(())
}

/// The overrides that outlast the step from `last` to `next`, which are those of directives that it does not change.
/// Removes these directives from `next`.
pub(super) fn spare(control: &Control, last: &Value, next: &mut Value) -> Overridden {
    let mut kept = control.overridden.clone();
    kept.retain(|name, _| next.settings.get(name).is_none_or(|new| last.settings.get(name) == Some(new)));
    next.settings.retain(|name, _| !kept.contains_key(name));
    kept
}

/// Publishes and logs which directives are overridden.
pub(super) fn record(executor: &mut Executor<'_>, overridden: Overridden) {
    if executor.control().overridden != overridden {
        let names = Vec::from_iter(overridden.keys().copied()).join(", ");
        let names = if names.is_empty() { "nothing" } else { names.as_str() };
        executor
            .server
            .host
            .log(LogLevel::Warning, &format!("Shared configuration: CONFIG SETLOCAL overrides {names}"));
        executor.publish_control(|control| control.overridden = overridden.clone());
    }
}

fn publish(executor: &mut Executor<'_>, mut update: Update, overridden: Overridden) {
    // A shared directive cannot fail to apply.
    let _ = executor.server.host.config_changed(&executor.control().config, &mut update.config, &update.changed);
    record(executor, overridden);
    reconfigure::publish(executor, update);
}
