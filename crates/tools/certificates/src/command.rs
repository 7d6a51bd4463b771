//! The command line, and what a run prints.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use arguments::{Arguments, Failure, Grammar, flag};

use crate::authority::Terms;
use crate::directory::{self, Action, Report};
use crate::name::Name;
use crate::{CA_CERTIFICATE, CA_KEY, CERTIFICATE, Error, KEY};

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite certificates <directory> [host...] [options]

Creates a private CA in the directory, and for each host a subdirectory with ca.crt, node.crt and node.key.
A host is a DNS name or an IP address. Every certificate is valid for server and client use, and
for all names, because any member of a group can answer for another.

Run it again to add hosts or names. That reissues the other certificates for their existing keys. No key is
ever overwritten.
",
    flags: &[&[
        flag!("--name", "<name>", "Another name that clients dial, such as a load balancer's. Can be repeated."),
        flag!(
            "--days",
            "<days>",
            "The lifetime of the hosts' certificates, also in later runs, which renew those with less than a third \
             left. By default they expire with the CA, after ten years."
        ),
        flag!("--renew", "Reissue the hosts' certificates now."),
        flag!("--renew-ca", "Extend the CA to ten years from now, with the same key."),
    ]],
    notes: "\
Examples:
  rubellite certificates tls db1 db2 db3 --name shop.example.com
  rubellite certificates tls db4
",
    operands: (usize::MAX, "a directory and host names"),
    usage_code: 1,
};

/// Runs `rubellite certificates`.
pub fn main(arguments: Arguments) -> Result<(), Failure> {
    let text = run(arguments, SystemTime::now()).map_err(Failure::of)?;
    // The output may have no reader.
    let _ = io::stdout().write_all(text.as_bytes());
    Ok(())
}

/// Returns the text to print.
pub fn run(mut arguments: Arguments, now: SystemTime) -> Result<String, Error> {
    let days = arguments.value("--days").map(|days| directory::parse_days(&days.to_string_lossy()));
    let days = days.transpose().map_err(Error::Usage)?;
    let terms = Terms { days, renews_hosts: arguments.is_set("--renew"), renews_ca: arguments.is_set("--renew-ca") };
    let directory = arguments.operands.pop_front().filter(|directory| !directory.is_empty());
    let directory = PathBuf::from(directory.ok_or_else(|| Error::Usage(format!("expected {}", GRAMMAR.operands.1)))?);
    let names = arguments.values("--name").into_iter().map(|name| Name::parse(&name.to_string_lossy()));
    let hosts = arguments.operands.iter().map(|host| Name::of_host(&host.to_string_lossy()));
    let (names, hosts) = (names.collect::<Result<Vec<_>, _>>()?, hosts.collect::<Result<Vec<_>, _>>()?);
    Ok(describe(&directory, terms, &directory::update(&directory, &hosts, &names, terms, now)?))
}

fn describe(directory: &Path, terms: Terms, report: &Report) -> String {
    let path = |name: &str| directory.join(name).display().to_string();
    let hosts = |action: Action| {
        let hosts = report.hosts.iter().filter(|(_, done)| *done == action);
        hosts.map(|(host, _)| host.as_str()).collect::<Vec<_>>().join(", ")
    };
    let (created, reissued, of_host) = (hosts(Action::Create), hosts(Action::Reissue), path("<host>"));
    let mut lines = Vec::new();
    if report.is_ca_new {
        lines.push(format!("Created a CA. Give {} to clients.", path(CA_CERTIFICATE)));
        lines.push(format!("  Keep {} secret and off the hosts. You need it to add a host.", path(CA_KEY)));
    } else if terms.renews_ca {
        lines.push(format!("Renewed the CA. Give {} to all hosts and clients, in any order.", path(CA_CERTIFICATE)));
    }
    if !created.is_empty() {
        lines.push(format!("Created a key and a certificate for {created}."));
        lines.push(format!("  Copy {CA_CERTIFICATE}, {CERTIFICATE} and {KEY} from {of_host} to each."));
    }
    if !reissued.is_empty() {
        lines.push(format!("Reissued the certificates of {reissued} for their existing keys."));
        lines.push(format!("  Copy {of_host}/{CERTIFICATE} to each: the old one has other names or dates."));
        lines.push("  A server reloads it by tls-auto-reload-interval, or by CONFIG SET tls-cert-file.".to_owned());
    }
    if let Some(expiry) = report.ca_expiry {
        lines.push(format!("Warning: the CA expires at {expiry}, and every certificate with it. See --renew-ca."));
    }
    if lines.is_empty() {
        lines.push("All certificates are up to date.".to_owned());
    }
    let names: Vec<&str> = report.names.iter().map(Name::as_str).collect();
    for name in names.iter().filter(|name| name.contains('_')) {
        lines.push(format!("Warning: Java clients refuse the name {name}, because it has an underscore."));
    }
    lines.push(format!("Every certificate is valid until {} for: {}\n", report.expiry, names.join(" ")));
    lines.join("\n")
}
