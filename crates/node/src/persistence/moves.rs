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

use crate::server::{LogLevel, Server};
use platform::disk;

/// The configuration changes from `old` to `new`, and the process has followed it. The error names the directive at fault.
pub fn follow(server: &Server, old: &Config, new: &Config) -> Result<(), (&'static str, Reason)> {
    if old.general.dir != new.general.dir {
        change_folder(server, old, new).map_err(|why| ("dir", why))?;
    }
    match (old.aof.appendonly, new.aof.appendonly) {
        (false, true) => {
            server.persistence.aof.begin(new).map_err(|why| ("appendonly", Reason::new(why.to_string())))?
        }
        (true, false) => server.persistence.aof.finish(old),
        _ => {}
    }
    if old.aof.aof_disable_auto_gc
        && !new.aof.aof_disable_auto_gc
        && let Err(why) = server.persistence.aof.collect()
    {
        server.host.log(LogLevel::Warning, &why.to_string());
    }
    Ok(())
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
