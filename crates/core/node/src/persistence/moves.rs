//! What a new configuration means for the files of a running server.
//!
//! `CONFIG SET dir` changes the working directory. A start in the new folder must find what this server is made of, so what
//! has a relative name in the configuration is looked for there:
//!
//! | file | what happens |
//! |---|---|
//! | append-only file | the next rewrite puts it there ([`persistence::aof`]) |
//! | snapshot | the next save writes it there |
//! | `nodes.conf`, its copy, the keys set aside | copied at once, and written there from then on |
//! | ACL file | copied, unless one is there |
//! | log file | goes on there |
//!
//! The change is refused where that cannot be: the folder belongs to another node, say.

use std::io::ErrorKind;

use config::{Config, Reason};

use crate::server::Server;
use platform::disk;
use platform::event_loop::{self, Exemption, Scope};

/// The working directory is about to change: writes the files that were requested under the old one.
pub fn leave_directory(server: &Server) -> Scope {
    let blocking = event_loop::exempt(Exemption::Atomic);
    server.write_files();
    blocking
}

/// The configuration changes from `old` to `new`, and the process has followed it. `checked` says whether an AOF can be created,
/// unless `dir` changes too. The error names the directive at fault.
pub fn follow(
    server: &Server,
    old: &Config,
    new: &Config,
    mut checked: Result<(), Reason>,
) -> Result<(), (&'static str, Reason)> {
    let aof = &server.persistence.aof;
    if old.general.dir != new.general.dir {
        change_folder(server, old, new).map_err(|why| ("dir", why))?;
    }
    match (old.aof.appendonly, new.aof.appendonly) {
        (false, true) => {
            if old.general.dir != new.general.dir {
                checked = aof.check_directory(new).map_err(|why| Reason::new(why.to_string()));
            }
            checked.map_err(|why| ("appendonly", why))?;
            aof.begin(new);
        }
        (true, false) => aof.finish(old),
        _ => {}
    }
    if old.aof.aof_disable_auto_gc && !new.aof.aof_disable_auto_gc {
        aof.collect();
    }
    Ok(())
}

/// Whether [`follow`] has left work on the AOF's files, which the reply waits for.
pub fn changes_aof(old: &Config, new: &Config) -> bool {
    old.aof.appendonly != new.aof.appendonly || old.aof.aof_disable_auto_gc != new.aof.aof_disable_auto_gc
}

fn change_folder(server: &Server, old: &Config, new: &Config) -> Result<(), Reason> {
    if let Some(node) = &server.cluster {
        node.file.follow(new).map_err(Reason::new)?;
    }
    let acl = disk::path(&new.security.aclfile);
    if !acl.as_os_str().is_empty() && acl.is_relative() && server.disk.len(acl).is_none() {
        match server.disk.copy(&disk::path(&old.general.dir).join(acl), acl) {
            Err(e) if e.kind != ErrorKind::NotFound => return Err(Reason::new(e.text)),
            _ => {}
        }
    }
    Ok(())
}
