//! ACL LOAD and SAVE.

use resp::error;

use crate::commands::{Call, Done};
use crate::server::LogLevel;
use crate::users;
use platform::disk;

pub(super) fn load(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let path = &control.config.security.aclfile;
    if path.is_empty() {
        return Err(error::acl::NO_ACL_FILE);
    }
    let words = super::words(call.executor);
    let text = users::read(&*call.executor.server.disk, path).map_err(|why| error::acl::load_failed(&why))?;
    let users = control.users.load(&text, path, words).map_err(|errors| error::acl::load_failed(&errors))?;
    super::replace(call, users);
    call.client.out.ok();
    Ok(())
}

pub(super) fn save(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let path = &control.config.security.aclfile;
    if path.is_empty() {
        return Err(error::acl::NO_ACL_FILE);
    }
    let server = call.executor.server;
    let lines = ::acl::acl_lines(&control.users);
    let written = disk::write_file(&*server.disk, disk::path(path), &mut |write| lines.iter().all(|line| write(line)));
    if let Err(why) = written {
        server.host.log(LogLevel::Warning, &log_text::acl::save_failed(&why));
        return Err(error::acl::SAVE_FAILED);
    }
    call.client.out.ok();
    Ok(())
}
