//! The command line of `rubellite cluster`.

use std::path::PathBuf;
use std::time::Duration;

use arguments::login::{LOGIN, SERVER, TLS};
use arguments::profile::Profile;
use arguments::{Arguments, Flags, Grammar, flag};
use client::Address;
use inspect::access::Access;

use crate::moving::{Options, Sampling, TRAFFIC_FLAGS};
use crate::upgrade::options::within;

/// How long a node may take to answer.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Request {
    pub access: Access,
    pub apply: bool,
    pub may_remove: bool,
    pub within: Duration,
    pub from: FromGroup,
}

/// `--from` and its options.
#[derive(Default, PartialEq)]
pub struct FromGroup {
    /// Any member of the group.
    pub member: Option<Address>,
    pub cuts_over: bool,
    pub max_pause: Option<Duration>,
    pub traffic: Sampling,
}

const OWN: Flags = &[
    flag!("--apply", "Carry out the plan. Without this option nothing is changed."),
    flag!("--remove", "Drain, reset and forget the nodes that the layout lacks."),
    flag!("--within", "<seconds>", "How long a step may go without progress (300)."),
    flag!("--print", "Print the layout of the cluster at HOST:PORT."),
    flag!(
        "--from",
        "<host:port>",
        "Form the cluster, and rehearse `rubellite move` from this group, which keeps serving."
    ),
    flag!("--cut-over", "With --from: dissolve the group, and let the cluster take writes."),
    flag!("--max-pause", "<seconds>", "With --from: give up a cut-over that would hold writes for longer (10)."),
];

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite cluster LAYOUT [--apply] [--remove] [options]
       rubellite cluster LAYOUT --from HOST:PORT [--apply] [--cut-over] [options]
       rubellite cluster --print HOST:PORT [options]

Forms, grows, shrinks or repairs a cluster so that it matches LAYOUT, a file with the host:port addresses of one shard on each line.
It prints its plan, and --apply carries it out. If it is interrupted, rerun the command to resume.
",
    flags: &[OWN, TRAFFIC_FLAGS, SERVER, LOGIN, TLS],
    notes: "\
Example:
  rubellite cluster shop.shards --user _member --apply

Log in with --user _member if there is a member-password. With RUBELLITE_CONFIG, the login is the profile's, and LAYOUT is the file
NAME.shards beside it.
Exit code: 0 if the cluster matches the layout and serves, or the plan has no blocker; 1 on a blocker or a failed step; 2 on bad
arguments or an unreadable layout.
",
    operands: (1, "one layout file, or --print HOST:PORT"),
    usage_code: 2,
};

/// The request, and the path of its layout unless it is `--print`.
pub fn read(mut arguments: Arguments) -> Result<(Request, Option<PathBuf>), String> {
    let [apply, may_remove, print, cuts_over] =
        ["--apply", "--remove", "--print", "--cut-over"].map(|flag| arguments.is_set(flag));
    // The error does not repeat the value, which may be a URI with a password.
    let parse = |text: &str| Address::parse(text).filter(|_| !text.contains(['@', '/']));
    let member = arguments.parsed("--from", "", parse).map_err(|_| "--from needs the HOST:PORT of a member")?;
    let max_pause = Options::max_pause(&mut arguments)?;
    let from = FromGroup { member, cuts_over, max_pause, traffic: Sampling::read(&mut arguments)? };
    let within = within(&mut arguments)?;
    if (print || from.member.is_none()) && from != FromGroup::default() {
        return Err(
            "--cut-over, --max-pause, --sample-seconds, --cross-slot and --allow-failures need a layout and --from"
                .into(),
        );
    }
    if print && (apply || may_remove) {
        return Err("--print takes neither --apply nor --remove".to_owned());
    }
    let path = match Profile::from_environment()?.and_then(|profile| profile.layout_file()) {
        Some(path) if arguments.operands.is_empty() => path.into(),
        _ if print => arguments.operands.front().cloned().ok_or_else(|| GRAMMAR.expected())?,
        _ => arguments.operand()?,
    };
    let access = if print { Access::from_arguments } else { Access::from_login }(&mut arguments, REPLY_TIMEOUT)?;
    Ok((Request { access, apply, may_remove, within, from }, (!print).then(|| path.into())))
}
