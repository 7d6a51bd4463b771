//! The command line of `rubellite cluster`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use arguments::Action::{Switch, Value};
use arguments::{Flag, Server, Table};
use client::Address;
use inspect::access::Access;
use inspect::draft::{self, unknown};

use super::traffic::Sampling;
use crate::upgrade::words::within;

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
    pub traffic: Sampling,
}

pub enum Parsed {
    Run(PathBuf, Box<Request>),
    Print(Box<Request>),
    Help(String),
}

#[derive(Default)]
struct Own {
    /// The layout, or with `--print` an address.
    word: Option<OsString>,
    apply: bool,
    may_remove: bool,
    print: bool,
    from: FromGroup,
    within: Option<Duration>,
}

type Draft = draft::Draft<Own>;

const OWN: &[Flag<Draft>] = &[
    Flag::new(
        &["--apply"],
        None,
        "Carry out the plan. Without this option nothing is changed.",
        Switch(|draft| draft.own.apply = true),
    ),
    Flag::new(
        &["--remove"],
        None,
        "Drain, reset and forget the nodes that the layout lacks.",
        Switch(|draft| draft.own.may_remove = true),
    ),
    Flag::new(
        &["--within"],
        Some("<seconds>"),
        "How long a step may go without progress (300).",
        Value(|draft, value| {
            draft.own.within = Some(within(value)?);
            Ok(())
        }),
    ),
    Flag::new(
        &["--print"],
        None,
        "Print the layout of the cluster at HOST:PORT.",
        Switch(|draft| draft.own.print = true),
    ),
    Flag::new(
        &["--from"],
        Some("<host:port>"),
        "Copy the group of this member to blank nodes. The group keeps serving.",
        Value(|draft, value| {
            let member = str::from_utf8(value).ok().and_then(Address::parse);
            draft.own.from.member = Some(member.ok_or("--from takes the HOST:PORT of a member")?);
            Ok(())
        }),
    ),
    Flag::new(
        &["--cut-over"],
        None,
        "With --from: dissolve the group, and let the cluster take writes. This cannot be undone.",
        Switch(|draft| draft.own.from.cuts_over = true),
    ),
    Flag::new(
        &["--sample-seconds"],
        Some("<seconds>"),
        "With --from: how long to watch the traffic with MONITOR, which slows the group (5). 0 skips it.",
        Value(|draft, value| draft.own.from.traffic.set_sample(value)),
    ),
    Flag::new(
        &["--cross-slot"],
        Some("<refuse|split>"),
        "With --from: the cross-slot directive that the proxies will have (refuse).",
        Value(|draft, value| draft.own.from.traffic.set_cross_slot(value)),
    ),
    Flag::new(
        &["--allow-failures"],
        None,
        "With --from: go on although some of the watched commands would fail.",
        Switch(|draft| draft.own.from.traffic.allows_failures = true),
    ),
];
/// Without the two flags for Sentinels.
const COMMON: &[Flag<Draft>] = ALL_COMMON.split_at(2).1;
const ALL_COMMON: &[Flag<Draft>] = &Draft::flags();
const SERVER: &[Flag<Draft>] = &Server::flags();
const TLS: &[Flag<Draft>] = &arguments::tls();
const TABLE: Table<Draft> = Table { parts: &[OWN, COMMON, SERVER, TLS], unknown, ends_with_dashes: false, claim };

const BEGIN: &str = "\
Usage: rubellite cluster LAYOUT [--apply] [--remove] [options]
       rubellite cluster LAYOUT --from HOST:PORT [--apply] [--cut-over] [options]
       rubellite cluster --print HOST:PORT [options]

Forms, grows, shrinks or repairs a cluster so that it matches LAYOUT, a file with the host:port addresses of one shard on each line.
It prints its plan, and --apply carries it out. If it is interrupted, rerun the command to resume.

";

const END: &str = "
  rubellite cluster shop.shards --user _member --apply

Log in with --user _member if there is a member-password. The password may come from REDISCLI_AUTH or VALKEYCLI_AUTH.
Exit code: 0 if the cluster matches the layout and serves, or the plan has no blocker; 1 on a blocker or a failed step; 2 on bad
arguments or an unreadable layout.
";

fn claim(draft: &mut Draft, words: &[OsString]) -> usize {
    if draft.own.word.is_some() {
        return 0;
    }
    draft.own.word = words.first().cloned();
    1
}

pub fn parse(words: &[OsString]) -> Result<Parsed, String> {
    let mut draft = Draft::new(Own::default());
    if let Some(text) = draft.read(&TABLE, words, [BEGIN, END], "expected one layout, or one address with --print")? {
        return Ok(Parsed::Help(text));
    }
    let word = draft.own.word.take().ok_or("expected a layout file, or --print HOST:PORT; see --help")?;
    if (draft.own.print || draft.own.from.member.is_none()) && draft.own.from != FromGroup::default() {
        return Err(
            "--cut-over, --sample-seconds, --cross-slot and --allow-failures need a layout and --from".to_owned()
        );
    }
    if draft.own.print {
        if draft.own.apply || draft.own.may_remove {
            return Err("--print takes neither --apply nor --remove".to_owned());
        }
        draft.claim(std::slice::from_ref(&word));
    }
    let (access, own) = draft.finish(REPLY_TIMEOUT)?;
    let within = own.within.unwrap_or(Duration::from_secs(300));
    let request = Box::new(Request { access, apply: own.apply, may_remove: own.may_remove, within, from: own.from });
    Ok(if own.print { Parsed::Print(request) } else { Parsed::Run(word.into(), request) })
}
