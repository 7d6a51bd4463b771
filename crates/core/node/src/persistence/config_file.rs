//! Writes the running configuration into the file that the server was started with.

use std::sync::Arc;

use resp::error::{self, Error};

use crate::control::Control;
use crate::server::{LogLevel, Server};
use crate::users::config_lines;

/// Directives that have their default are written only where the file names them already, unless `every` one is wanted.
pub fn rewrite(server: &Server, control: &Control, every: bool) -> Result<(), Error> {
    let Server { disk, host, registry, .. } = server;
    let file = host.process().config_file.as_deref().ok_or(error::config::NO_FILE)?;
    let (mut lasting, default) = (control.lasting_config(), control.users.default_user());
    // A start would apply the password that `ACL SETUSER default nopass` has removed.
    if default.on && default.nopass && lasting.security.aclfile.is_empty() {
        Arc::make_mut(&mut lasting).security.requirepass = None;
    }
    let users = config_lines(&control.users, &lasting, registry);
    let new = |old: &[u8]| config::rewrite(old, &lasting.for_file(), &users, config::Mode::Server, every);
    let replace = |old: Vec<u8>| {
        plaintext::decode(&old).map_err(|why| why.to_string())?;
        let new = new(&old);
        disk.replace_settings(file, config::gains_secret(&old, &new), &new).map_err(|why| why.text)
    };
    if let Err(why) = disk.read(file).map_err(|why| why.text).and_then(|old| replace(old.unwrap_or_default())) {
        host.log(LogLevel::Warning, &log_text::config::rewrite_failed(&why));
        return Err(error::config::rewrite_failed(&why));
    }
    server.files.stored.lock().config = lasting;
    if control.config.security.aclfile.is_empty() {
        server.files.stored.lock().users = control.users.clone();
    }
    host.log(LogLevel::Notice, log_text::config::REWRITTEN);
    Ok(())
}
