//! `status` and `restore` each work on two kinds of target. This chooses the kind from the command line.

use std::ffi::OsStr;
use std::path::Path;

use arguments::login::{LOGIN, SERVER, TLS};
use arguments::profile::Profile;
use arguments::{Arguments, Failure, Grammar};
use backup::RESTORE_FLAGS;
use operate::{Backups, SHARD_FLAGS, TASK_FLAGS};

use crate::server::offline;

pub const RESTORE: Grammar = Grammar {
    usage: "\
Usage: rubellite restore <url> <directory> [options]
       rubellite restore <url> --into <server> [options]
       rubellite restore <file.rdb> --into <server> [options]
       rubellite restore [HOST:PORT] --to-time <time> --shell <command> --service <command> [--apply]
       rubellite restore [HOST:PORT] --lost-shards --shell <command> --service <command> [--apply]

Restores an archive (see archive-url) into a new or empty directory: a dump.rdb, or for a cluster
one subdirectory per shard with dump.rdb and nodes.conf. With --into it writes the keys into a
running deployment instead. Without options it restores everything, to the latest archived time.
With --into the source can also be an RDB file, or the directory of a --cluster backup.

Without a URL, it returns a whole group or named cluster to an earlier time, from its own archive.
That is the deployment of HOST:PORT or RUBELLITE_CONFIG. It prints its plan, and --apply carries it out.
",
    flags: &[RESTORE_FLAGS, SHARD_FLAGS, TASK_FLAGS, SERVER, LOGIN, TLS],
    notes: "\
The options from --lost-shards to --within are for a restore without a URL, which takes only --to-time of those before them.
The options for the login and TLS apply to that deployment, or to the server of --into.
",
    operands: (2, "a URL and a directory"),
    usage_code: 1,
};

/// Reads `HOST:PORT`.
pub fn endpoint(word: &OsStr) -> Option<config::Endpoint> {
    word.to_str().filter(|word| !word.contains('/') && !word.starts_with('-')).and_then(config::Endpoint::parse)
}

/// An archive, or else a whole deployment.
pub fn restore(arguments: Arguments, backups: Backups) -> Result<(), Failure> {
    let task_flag = arguments.unread(TASK_FLAGS).or(arguments.unread(SHARD_FLAGS));
    let is_task = match Vec::from_iter(&arguments.operands)[..] {
        [] => task_flag.is_some() || arguments.server.is_named || Profile::is_set(),
        [word] => endpoint(word).is_some(),
        _ => false,
    };
    // The first of these flags is `--to-time`.
    match (is_task, arguments.unread(&RESTORE_FLAGS[1..]), task_flag) {
        (true, None, _) => operate::task_main("restore", arguments, backups),
        (true, Some(flag), _) if arguments.operands.is_empty() || task_flag.is_some() => {
            Err(format!("{flag} needs the URL of an archive; see --help").into())
        }
        (_, _, Some(flag)) => Err(format!("{flag} is for a restore without a URL; see --help").into()),
        _ => backup::restore_main(arguments, offline),
    }
}

/// The directory of `up`, unless the command line or a profile names servers. Without either, the local server.
pub fn status(mut arguments: Arguments) -> Result<(), Failure> {
    if let [word] = &Vec::from_iter(&arguments.operands)[..]
        // A directory with a host's name may only hold its certificates.
        && (arguments::bytes(word).contains(&b'/') || Path::new(word).join(topology::FILE).is_file())
        && Path::new(word).is_dir()
    {
        return topology::status_of(Path::new(word));
    }
    let has_topology = Path::new(operate::upgrade::directory::DEFAULT).exists();
    match (arguments.unread(operate::STATUS.flags[0]).is_some(), arguments.take_server()?) {
        (true, true) => Err(Failure::Usage("give a directory or a server, not both".to_owned())),
        (false, is_named) if is_named || Profile::is_set() || !has_topology => operate::status_main(arguments),
        _ => topology::status_main(arguments),
    }
}
