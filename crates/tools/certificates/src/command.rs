//! The command line, and what a run prints.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;
use std::time::SystemTime;

use crate::authority::Terms;
use crate::directory::{self, Action, Report};
use crate::name::Name;
use crate::{CA_CERTIFICATE, CA_KEY, CERTIFICATE, Error, KEY};

const USAGE: &str = "\
Usage: rubellite certificates <directory> [host...] [options]

Creates a private CA in the directory, and for each host a subdirectory with ca.crt, node.crt and node.key.
A host is a DNS name or an IP address. Every certificate is valid for server and client use, and
for all names, because any member of a group can answer for another.

Run it again to add hosts or names. That reissues the other certificates for their existing keys. No key is
ever overwritten.

  --name <name>             Another name that clients dial, such as a load balancer's. Can be repeated.
  --days <days>             The lifetime of the hosts' certificates, also in later runs, which renew those with
                            less than a third left. By default they expire with the CA, after ten years.
  --renew                   Reissue the hosts' certificates now.
  --renew-ca                Extend the CA to ten years from now, with the same key.
  --help                    Show this help.

Examples:
  rubellite certificates tls db1 db2 db3 --name shop.example.com
  rubellite certificates tls db4
";

/// Returns the exit code.
pub fn main(args: &[OsString]) -> i32 {
    let result = run(&args[1..], SystemTime::now());
    // The output may have no reader.
    let _ = match &result {
        Ok(text) => io::stdout().write_all(text.as_bytes()),
        Err(error) => writeln!(io::stderr(), "rubellite certificates: {error}"),
    };
    i32::from(result.is_err())
}

/// Returns the text to print.
pub fn run(args: &[OsString], now: SystemTime) -> Result<String, Error> {
    let (mut directory, mut hosts, mut names) = (None, Vec::new(), Vec::new());
    let (mut words, mut terms) = (args.iter(), Terms::default());
    while let Some(word) = words.next() {
        match &*word.to_string_lossy() {
            "-h" | "--help" => return Ok(USAGE.to_owned()),
            "--name" => {
                let name = words.next().ok_or_else(|| Error::Usage("--name needs a value".to_owned()))?;
                names.push(Name::parse(&name.to_string_lossy())?);
            }
            "--days" => {
                let days = words.next().map(|word| word.to_string_lossy()).unwrap_or_default();
                terms.days = Some(directory::parse_days(&days).map_err(Error::Usage)?);
            }
            "--renew" => terms.renews_hosts = true,
            "--renew-ca" => terms.renews_ca = true,
            flag if flag.starts_with('-') => return Err(Error::Usage(format!("unknown option {flag:?}"))),
            host if directory.is_some() => hosts.push(Name::of_host(host)?),
            _ => directory = Some(Path::new(word)),
        }
    }
    let directory = directory.filter(|directory| !directory.as_os_str().is_empty());
    let directory = directory.ok_or_else(|| Error::Usage("expected a directory and host names".to_owned()))?;
    Ok(describe(directory, terms, &directory::update(directory, &hosts, &names, terms, now)?))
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
