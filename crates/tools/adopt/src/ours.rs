//! Servers of ours: their configuration file, their process.
//!
//! Each lives in a folder of its own below that of the adoption, like those of `rubellite up`, and could be started by hand.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use client::Address;
use operate::config_file::ConfigFile;
use operate::settings::{ACL_FILE, Settings};
use operate::wait::Seen;
use topology::node::{Files, Node};
use topology::process;

use crate::error::{Error, Result};
use crate::pair::Pair;
use crate::record::Record;
use crate::work::Work;

/// Lines of a log that are shown when a server does not start.
const LAST_WORDS: usize = 5;

/// A server of an adoption.
pub struct Process {
    pub node: Node,
    pub files: Files,
}

impl Process {
    /// Its process ID, if it runs.
    pub fn running(&self) -> Result<Option<i32>> {
        process::running(&self.node, &self.files).map_err(Error::process)
    }

    /// Starts it unless it runs, at the port that its configuration has now.
    fn start(&self) -> Result<()> {
        let node = Node { port: self.files.port().unwrap_or(self.node.port), ..self.node.clone() };
        if self.running()?.is_some() {
            return Ok(());
        }
        // An interrupted run may have left one that was still starting.
        process::start(&node, &self.files).or_else(|why| self.running()?.map(drop).ok_or_else(|| Error::process(why)))
    }

    /// Stops it if it runs. Its files stay.
    pub fn stop(&self) -> Result<()> {
        self.running()?.map_or(Ok(()), |id| process::stop(&self.node, id).map_err(Error::process))
    }
}

pub fn server(record: &Record, pair: &Pair) -> Process {
    let node = Node::new(&pair.name(), pair.port);
    Process { files: node.files(&record.folder), node }
}

pub fn all(record: &Record) -> impl Iterator<Item = Process> {
    record.pairs.iter().map(|pair| server(record, pair))
}

/// Starts the server of a pair, unless it runs, and waits until it answers at `address`. `configure` makes the text of its
/// configuration file if there is none yet; folder, files and `daemonize` are added here, the port is its own matter.
pub fn start(
    work: &mut Work,
    pair: &Pair,
    address: &Address,
    configure: impl FnOnce(&mut Work) -> Result<Settings>,
) -> Result<()> {
    let server = server(&work.record, pair);
    let files = &server.files;
    if !files.config.exists() {
        write_config(files, &configure(work)?)?;
    }
    server.start()?;
    work.wait("waiting for Rubellite to start", |work| {
        if work.connect(address).and_then(|mut link| link.info()).is_ok_and(|info| !info.is_empty()) {
            return Ok(Seen::Is(()));
        }
        let has_ended = files.process_id().is_some_and(|process_id| !process::is_alive(process_id));
        if has_ended {
            return Err(Error::Exited {
                name: pair.name(),
                log: files.log.clone(),
                lines: files.last_words(LAST_WORDS),
            });
        }
        Ok(Seen::NotYet(format!("{} is starting", pair.name())))
    })
}

/// Starts those of ours that ran before and do not any more, after the machine was restarted, say. Not one that would begin as a
/// primary with less than the old server has, which follows it.
pub fn revive(work: &mut Work) -> Result<()> {
    for pair in work.record.pairs.clone() {
        let server = server(&work.record, &pair);
        let files = &server.files;
        if !files.config.exists() || server.running()?.is_some() {
            continue;
        }
        let lines = ConfigFile::read(&files.config.to_string_lossy(), &files.folder).lines;
        let says = |name: &str, value: &str| {
            let is_it = |word: &Vec<u8>, text: &str| word.eq_ignore_ascii_case(text.as_bytes());
            lines.iter().any(|words| {
                is_it(&words[0], name) && (value.is_empty() || words.get(1).is_some_and(|word| is_it(word, value)))
            })
        };
        // In a cluster the others know who leads.
        if !says("replicaof", "") && !says("appendonly", "yes") && !says("cluster-enabled", "yes") {
            return Err(Error::StaleFiles(pair.name()));
        }
        let port = files.port().unwrap_or(pair.port);
        let address = Pair { port, ..pair.clone() }.ours();
        start(work, &pair, &address, |_| Err(Error::file(&files.config)(std::io::ErrorKind::NotFound.into())))?;
        work.screen.tell(&format!("{} was not running, and was restarted", pair.name()));
    }
    Ok(())
}

/// The configuration file comes last: a start that is resumed takes it for a sign that everything is there.
fn write_config(files: &Files, settings: &Settings) -> Result<()> {
    fs::create_dir_all(&files.folder).map_err(Error::file(&files.folder))?;
    if let Some(users) = &settings.acl_file {
        write_private(&files.folder.join(ACL_FILE), users)?;
    }
    let lines = [
        "# Written by `rubellite adopt` from the settings of the old server. You may edit it after the switchover."
            .to_owned(),
        format!("dir {}", topology::node::quoted(&files.folder)),
        "daemonize yes".to_owned(),
        format!("pidfile {}", topology::node::quoted(&files.pid)),
        format!("logfile {}", topology::node::quoted(&files.log)),
    ];
    write_private(&files.config, format!("{}\n{}", lines.join("\n"), settings.text).as_bytes())
}

/// Writes a file atomically. It may hold passwords, so only its owner can read it.
fn write_private(path: &Path, bytes: &[u8]) -> Result<()> {
    let failed = Error::file(path);
    let new = path.with_extension("new");
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new).map_err(failed)?;
    file.write_all(bytes).and_then(|()| file.sync_all()).map_err(failed)?;
    fs::rename(&new, path).map_err(failed)
}
