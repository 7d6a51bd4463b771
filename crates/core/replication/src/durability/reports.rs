//! How the reports of a group's servers travel, so that each can rank its copy against the others.
//!
//! | Path | Form |
//! |---|---|
//! | A replica's handshake | `REPLCONF durability-copy <report>`. The answer lists the primary, under the address `-`, and its other replicas |
//! | A Sentinel | The last argument of `DURABILITY WITNESS` lists the other servers, and the reply ends with the server's own report |
//!
//! A list has one `<address> <report>` per line. Lines that cannot be read are skipped, such as the
//! `time <Unix ms>` with which a Sentinel ends its list.

use roster::{Moment, Report};

use super::State;

/// A host name and a port.
const LONGEST_ADDRESS: usize = 261;

fn parse(list: &[u8]) -> impl Iterator<Item = (&str, Report)> {
    let lines = str::from_utf8(list).unwrap_or_default().lines().filter_map(|line| line.split_once(' '));
    let printable = lines
        .filter(|(address, _)| address.len() <= LONGEST_ADDRESS && address.bytes().all(|byte| byte.is_ascii_graphic()));
    printable.filter_map(|(address, report)| Some((address, report.parse().ok()?)))
}

impl State {
    /// A client reports its copy before the handshake of a replica. Returns the answer.
    pub fn replica_reported(&mut self, at: Moment, address: &str, report: Report) -> String {
        // A leader's report would soon be outdated, and the replica is about to get its data.
        let own = self.member.report(at).filter(|_| !self.member.leads());
        let others = self.member.direct_reports(at.now).filter(|(other, _)| own.is_some() && *other != address);
        let list =
            own.iter().map(|own| ("-", own)).chain(others).map(|(address, it)| format!("{address} {it}\n")).collect();
        self.member.reported(at.now, address, [(address.to_owned(), report)]);
        list
    }

    /// A Sentinel, or the primary at the address `sender`, has sent a list of reports.
    pub fn reports_received(&mut self, now: u64, sender: &str, list: &[u8]) {
        let named = |address: &str| if address == "-" { sender } else { address }.to_owned();
        self.member.reported(now, sender, parse(list).map(|(address, report)| (named(address), report)));
    }
}
