//! Whether the application will work behind the proxy, judged by a sample of `MONITOR`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use arguments::{Flags, flag};
use inspect::picture::Server;
use inspect::text::several;
use proxy::dry_run::{Affected, DryRun, Effect};
use resp::{OwnedArgs, inline};

use crate::error::{Error, Result};
use crate::finding::{Finding, Weight};
use crate::link::Link;

/// The sample ends early after this many commands, before the server's output buffer grows large.
const MOST_COMMANDS: i64 = 200_000;
/// For each command and effect.
const MOST_EXAMPLES: usize = 3;

pub const FLAGS: Flags = &[
    flag!(
        "--sample-seconds",
        "<seconds>",
        "Before a move into a cluster: how long to watch the traffic with MONITOR, which slows the source (5). 0 skips it."
    ),
    flag!("--cross-slot", "<refuse|split>", "The cross-slot directive that the cluster's proxies will have (refuse)."),
    flag!("--allow-failures", "Go on although some of the watched commands would fail in the cluster."),
];

/// How the traffic is watched and judged.
#[derive(Debug, PartialEq)]
pub struct Sampling {
    /// How long the traffic is watched.
    pub sample: Duration,
    /// The proxy gets `cross-slot split`.
    pub splits: bool,
    pub allows_failures: bool,
}

impl Sampling {
    /// From `--sample-seconds`, `--cross-slot` and `--allow-failures`.
    pub fn read(arguments: &mut arguments::Arguments) -> Result<Sampling, String> {
        let seconds = arguments.number("--sample-seconds", 0..=86_400)?;
        let splits = |mode: &str| ["refuse", "split"].contains(&mode).then_some(mode == "split");
        Ok(Sampling {
            sample: seconds.map_or(Sampling::default().sample, Duration::from_secs),
            splits: arguments.parsed("--cross-slot", "refuse or split", splits)?.unwrap_or(false),
            allows_failures: arguments.is_set("--allow-failures"),
        })
    }
}

impl Default for Sampling {
    fn default() -> Sampling {
        Sampling { sample: Duration::from_secs(5), splits: false, allows_failures: false }
    }
}

#[derive(Default)]
pub struct Sample {
    dry_run: DryRun,
    commands: i64,
    pub databases: BTreeSet<u32>,
    /// The client of the last request, to which a script's calls belong.
    client: String,
    /// The clients that have sent a request.
    active: BTreeSet<String>,
    /// How often it was seen, and examples.
    affected: BTreeMap<(Effect, &'static str), (i64, Vec<Example>)>,
}

/// A client's address, and [`Affected::detail`].
type Example = (String, String);

impl Sample {
    /// Watches the server, and adds the findings.
    pub fn take(
        link: Link,
        dry_run: DryRun,
        server: &Server,
        sampling: &Sampling,
        findings: &mut Vec<Finding>,
    ) -> Result<Sample> {
        let mut sample = Sample { dry_run, ..Sample::default() };
        let watched =
            if sampling.sample.is_zero() { Ok(()) } else { sample.watch(link, Instant::now() + sampling.sample) };
        match watched {
            Err(error @ Error::Refused { .. }) => findings.push(Finding::blocker(
                "the traffic cannot be watched",
                error.to_string(),
                "connect as a user who may run MONITOR, or skip this check with --sample-seconds 0",
            )),
            other => {
                other?;
                findings.extend(sample.findings(server, sampling));
            }
        }
        Ok(sample)
    }

    fn watch(&mut self, mut link: Link, until: Instant) -> Result<()> {
        link.ask(&["MONITOR"])?;
        while self.commands < MOST_COMMANDS
            && let Some(line) = link.next_before(until)?
        {
            self.add(line.as_str().unwrap_or_default()).ok_or_else(|| link.bad_reply("MONITOR"))?;
        }
        Ok(())
    }

    /// Reads `1339518083.107412 [0 127.0.0.1:60866] "GET" "key"`.
    fn add(&mut self, line: &str) -> Option<()> {
        let rest = line.split_once(" [")?.1;
        let (origin, words) = rest.split_at(rest.find("] \"")?);
        let (database, client) = origin.split_once(' ')?;
        let words = inline::split_owned(&words.as_bytes()[1..]).ok()?;
        // `MONITOR` hides the arguments of a login, and other servers of the source log in too.
        if words.first().is_some_and(|name| name.eq_ignore_ascii_case(b"auth") || name.eq_ignore_ascii_case(b"hello")) {
            return Some(());
        }
        let args = OwnedArgs::from_slices(&words);
        self.databases.insert(database.parse().ok()?);
        self.commands += 1;
        let affected = if client == "lua" {
            self.dry_run.script_call(args.as_args())
        } else {
            client.clone_into(&mut self.client);
            self.active.insert(client.to_owned());
            self.dry_run.request(client, args.as_args())
        };
        if let Some(Affected { effect, command, detail }) = affected {
            let (count, examples) = self.affected.entry((effect, command)).or_default();
            *count += 1;
            let pattern = |text: &str| text.replace(|it: char| it.is_ascii_digit(), "");
            let most = if effect == Effect::Distributed { 1 } else { MOST_EXAMPLES };
            if examples.len() < most && examples.iter().all(|(_, known)| pattern(known) != pattern(&detail)) {
                examples.push((self.client.clone(), detail));
            }
        }
        Some(())
    }

    fn findings(&self, server: &Server, sampling: &Sampling) -> Vec<Finding> {
        let mut findings = vec![Finding::warning(
            match sampling.sample.as_secs() {
                0 => "the traffic was not watched".to_owned(),
                seconds => {
                    format!("the traffic was watched for up to {seconds} s: {}", several(self.commands, "command"))
                }
            },
            "a sample cannot prove that nothing crosses slots: it misses rare jobs, and MONITOR hides administrative commands",
            "watch longer with --sample-seconds, and exercise the whole application meanwhile",
        )];
        let blocked = server.clients.iter().filter(|it| it.text("flags").contains('b') && !it.is("cmd", "wait"));
        let unseen: Vec<_> = blocked.filter(|it| !self.active.contains(it.text("addr"))).collect();
        findings.extend(unseen.first().map(|first| {
            let (command, client) = (first.text("cmd").to_uppercase(), first.text("addr"));
            Finding::warning(
                format!(
                    "not watched: {} blocked, such as {client} in {command}",
                    several(unseen.len() as i64, "client")
                ),
                "their keys are unknown, and a blocking command with keys in several slots gets CROSSSLOT",
                "run the plan again, and restart such a worker while it watches",
            )
        }));
        let weight = if sampling.allows_failures { Weight::Warning } else { Weight::Blocker };
        let failure =
            |what: String, why: String, remedy: &str| Finding { weight, what, why, remedy: remedy.to_owned() };
        for ((effect, command), (count, examples)) in &self.affected {
            let command =
                if *command == "exec" { "MULTI/EXEC".to_owned() } else { command.to_uppercase().replace('|', " ") };
            for (client, detail) in examples {
                let known = server.clients.iter().find(|it| it.is("addr", client));
                let names = known.into_iter().flat_map(|it| [it.text("name"), it.text("lib-name")]);
                let client: String = names.filter(|it| !it.is_empty()).fold(client.clone(), |all, it| all + " " + it);
                let seen = format!("{command} (seen {}, for example from {client})", several(*count, "time"));
                let keys =
                    detail.split(". Give them").next().unwrap_or_default().rsplit("slot: ").next().unwrap_or_default();
                findings.push(match effect {
                    Effect::Distributed | Effect::NeedsSplit if sampling.splits || *effect == Effect::Distributed => {
                        Finding::ok(format!("handled by the proxy, but not atomically: {seen}: {keys}"))
                    }
                    Effect::NeedsSplit => failure(
                        format!("would fail: {seen}"),
                        format!("its keys are in different slots: {keys}"),
                        "give the keys a common hash tag; or, if it need not be atomic, rerun with --cross-slot split",
                    ),
                    _ => failure(
                        format!("would fail: {seen}"),
                        detail.clone(),
                        "change the application first (docs/guide/cluster.md), or accept the errors with --allow-failures",
                    ),
                });
            }
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::blocking;

    #[test]
    fn a_client_that_stays_blocked_is_named() {
        let (mut sample, mut server) = (Sample::default(), Server::new(client::Address::tcp("h", 1), String::new()));
        server.clients.push(discovery::Fields::of_words("addr=a:1 flags=b cmd=brpop", ' '));
        assert!(sample.findings(&server, &Sampling::default())[1].what.contains("a:1 in BRPOP"));
        sample.add(r#"1.5 [0 a:1] "BRPOP" "a" "0""#).unwrap();
        assert_eq!(sample.findings(&server, &Sampling::default()).len(), 1);
    }

    #[test]
    fn a_login_is_not_judged() {
        let mut sample = Sample::default();
        sample.add(r#"1.5 [0 a:1] "AUTH" "(redacted)" "(redacted)" "(redacted)" "(redacted)""#).unwrap();
        assert!(sample.affected.is_empty());
    }

    #[test]
    fn transactions_of_interleaved_clients_are_kept_apart() {
        let mut sample = Sample::default();
        let lines =
            r#"[0 a:1] "MULTI";[2 [::1]:2] "SET" "] \"" "1";[0 a:1] "SET" "x" "1";[0 a:1] "DEL" "y";[0 a:1] "EXEC""#;
        lines.split(';').for_each(|line| sample.add(&format!("1.5 {line}")).unwrap());
        assert_eq!((sample.add("nonsense"), &sample.databases), (None, &BTreeSet::from([0, 2])));
        let server = Server::new(client::Address::tcp("h", 1), String::new());
        let found = sample.findings(&server, &Sampling::default());
        assert_eq!((blocking(&found), found[1].why.as_str()), (1, "its keys are in different slots: 'x' and 'y'"));
        for sampling in [
            Sampling { splits: true, ..Sampling::default() },
            Sampling { allows_failures: true, ..Sampling::default() },
        ] {
            assert_eq!(blocking(&sample.findings(&server, &sampling)), 0);
        }
    }
}
