//! ACL LOAD and SAVE.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use node::server::LogLevel;
use platform::disk;
use resp::error;
use session::Flag;

use crate::commands::{Call, Done};
use crate::revocations::Revocations;
use crate::shared::{self, Edit, SharedConfig};

pub(super) fn load(call: &mut Call<'_, '_>) -> Done {
    if call.is_resumed() {
        // The change in progress has the text.
        return shared::change(call, Edit::LoadUsers(Vec::new(), Arc::default()));
    }
    let is_local = match call.args.len() {
        2 => false,
        3 if call.args.at(2).eq_ignore_ascii_case(b"local") => true,
        _ => return Err(error::common::wrong_arity(call.row.fullname)),
    };
    let control = call.executor.control();
    if control.config.security.aclfile.is_empty() {
        return Err(error::acl::NO_ACL_FILE);
    }
    if is_local && SharedConfig::has_users(call.executor.server) {
        return Err(error::config::shared::USERS_ARE_SHARED);
    }
    if is_local && call.client.info.is(Flag::GroupPort) {
        return Err(error::group::one_member_only("ACL LOAD LOCAL"));
    }
    let text = call.file_input().map_err(|why| error::acl::load_failed(&why))?;
    let users = node::users::load(&control.users, &text, &control.config, &call.executor.server.registry);
    let users = users.map_err(|errors| error::acl::load_failed(&errors))?;
    if shared::applies(call) && !is_local {
        return shared::change(call, Edit::LoadUsers(text, Arc::new(users)));
    }
    call.executor.server.files.stored.lock().users = Arc::new(users.clone());
    super::replace(call, users)?;
    SharedConfig::note_loaded(call.executor);
    let pass = call.executor.server.files.submit(|server| _ = Revocations::update(server));
    call.executor.await_files(pass);
    call.client.out.ok();
    Ok(())
}

pub(super) fn save(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let path = &control.config.security.aclfile;
    if path.is_empty() {
        return Err(error::acl::NO_ACL_FILE);
    }
    let (path, lines) = (disk::path(path).to_owned(), ::acl::acl_lines(&control.users));
    call.executor.server.files.acl_version.fetch_add(1, Ordering::Relaxed);
    let users = control.users.clone();
    call.reply_after(move |server| {
        let (old, new) = (server.disk.read(&path).ok().flatten().unwrap_or_default(), lines.concat());
        server.disk.replace_settings(&path, config::gains_secret(&old, &new), &new).map_err(|why| {
            let why = log_text::snapshot::write_failed(&why.text);
            server.host.log(LogLevel::Warning, &log_text::acl::save_failed(&why));
            error::acl::SAVE_FAILED
        })?;
        server.files.stored.lock().users = users;
        SharedConfig::note_written(server);
        let _ = Revocations::update(server);
        Ok(())
    });
    Ok(())
}
