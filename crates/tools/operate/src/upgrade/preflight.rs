//! Has each server check its next start, before the first one is restarted.

use cluster_admin::order::{Members, Part, Step};
use discovery::Fields;
use inspect::picture::Server;
use inspect::text::shown;

use super::fleet::Fleet;
use super::members::Outdated;
use super::release::Release;
use crate::error::{Error, Result};
use crate::link::Link;
use crate::refusal::Refusal;
use crate::renames;

const CHECK: [&str; 3] = ["CONFIG", "CHECK", "DETAILS"];

/// What speaks against a roll.
#[derive(Default)]
pub struct Findings {
    blockers: Vec<Error>,
    /// The servers that cannot restart themselves, each with the reason.
    need_hook: Vec<String>,
}

impl Findings {
    /// Checks the servers that these steps restart.
    pub fn of(
        fleet: &Fleet,
        servers: &[Server],
        members: &Members,
        steps: &[Step],
        outdated: &Outdated,
    ) -> Result<Findings> {
        let mut findings = Findings::default();
        let ours = outdated.other_than.as_ref();
        for step in steps {
            let (Step::Restart(at) | Step::Pause(at)) = *step else { continue };
            let (name, is_sentinel) = (&members.0[at].name, members.0[at].part == Part::Sentinel);
            match (fleet.restarts_itself(), is_sentinel) {
                (true, true) => findings.need_hook.push(format!("{name} is a Sentinel")),
                (true, false) => findings.add(&mut fleet.connect(at)?, name, &servers[at], ours)?,
                (false, false) if fleet.has_hook() => {
                    let report = refusal(&mut fleet.connect(at)?, &servers[at])?;
                    // The hook may install the release that knows a directive.
                    let is_void = |report: &Fields| {
                        let is_old = |ours| Release::of_check(report).is_replaced_by(ours, servers[at].is_here());
                        report.is("result", "invalid") && ours.is_some_and(is_old)
                    };
                    findings.blockers.extend(report.filter(|it| !is_void(it)).map(|it| cannot_restart(name, &it)));
                }
                _ => {}
            }
        }
        Ok(findings)
    }

    fn add(&mut self, link: &mut Link, name: &str, server: &Server, ours: Option<&Release>) -> Result<()> {
        let reply = link.try_ask(&CHECK)?;
        let report = Fields::of_reply(&reply);
        let found = Release::of_check(&report);
        match reply.as_error() {
            Some(error) if resp::error::common::is_unknown_command(error) => {
                self.need_hook
                    .push(format!("{name} runs {}, and lacks CONFIG CHECK", shown(&Release::of(server).to_string())));
            }
            Some(error) => self.blockers.push(link.refused(&CHECK, error)),
            None if !report.is("result", "ok") => self.blockers.push(cannot_restart(name, &report)),
            None if let Some(ours) = ours.filter(|ours| found.is_replaced_by(ours, server.is_here())) => {
                let remedy = "Install that at the path by which the server was started";
                let text = format!("{name} would restart with {found} instead of {ours}. {remedy}");
                self.blockers.push(Error::Check(shown(&text)));
            }
            None if !renames::missing(link, &["shutdown"])?.is_empty() => {
                self.need_hook.push(format!("{name} has renamed or disabled SHUTDOWN"));
            }
            None => {}
        }
        Ok(())
    }

    /// A note for the plan, and the blockers. `option` gives the hook, which a plan can do without.
    pub fn judge(mut self, option: &str, apply: bool) -> (String, Vec<Error>) {
        let list = self.need_hook.join("\n  ");
        let text =
            format!("--apply needs {option} <command>, because these servers cannot restart themselves:\n  {list}");
        match self.need_hook.is_empty() {
            false if apply => self.blockers.push(Error::Check(text)),
            false => return (format!("\n{text}\n"), self.blockers),
            true => {}
        }
        (String::new(), self.blockers)
    }
}

/// The report of a failed check that also holds for a start by a hook. Such a start gets new arguments and new pipes, and the
/// task gives a replica its primary again.
fn refusal(link: &mut Link, server: &Server) -> Result<Option<Fields>> {
    let report = Fields::of_reply(&link.try_ask(&CHECK)?);
    let is_void = is(&report, Refusal::Pipe) || is(&report, Refusal::NoReplicaof);
    let has_run = !report.text("rubellite_version").is_empty() && !is_void;
    let has_files = report.is("result", "invalid") || !server.info.text("config_file").is_empty();
    Ok((has_run && has_files && !report.is("result", "ok")).then_some(report))
}

/// Before a task that replaces a server's state files, which may be damaged. It also passes if no check is possible.
pub fn check_configuration(link: &mut Link, server: &Server) -> Result<()> {
    let report = refusal(link, server)?.filter(|it| !is(it, Refusal::State));
    report.map_or(Ok(()), |report| Err(cannot_restart(&server.address.to_string(), &report)))
}

/// Fails if a server's path leads to another release than this program, which the server still runs.
pub fn check_installed(link: &mut Link, name: &str, ours: &Release) -> Result<()> {
    let found = Release::of_check(&Fields::of_reply(&link.try_ask(&CHECK)?));
    if found.version.is_empty() || !found.is_replaced_by(ours, false) {
        return Ok(());
    }
    Err(Error::Check(shown(&format!(
        "{name} runs this version, but has {found} installed. Run `upgrade` with that one"
    ))))
}

/// Whether a report has this refusal. 0.9.0 sends no code.
fn is(report: &Fields, refusal: Refusal) -> bool {
    let reason = report.text("reason");
    let topics = ["Group: ", "Cluster: ", "Shared configuration: ", "the users, the cluster"];
    match (report.text("code"), refusal) {
        ("", Refusal::Pipe) => reason.contains("regular file"),
        ("", Refusal::NoReplicaof) => reason.contains("replicaof is missing"),
        ("", Refusal::State) => topics.iter().any(|start| reason.starts_with(start)),
        (code, _) => code == refusal.code(),
    }
}

fn cannot_restart(name: &str, report: &Fields) -> Error {
    Error::Check(shown(&format!("{name} cannot restart: {}", report.text("reason"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_refusal_counts_only_without_a_code() {
        let is_pipe = |lines| is(&Fields::of_lines(lines), Refusal::Pipe);
        assert!(is_pipe("code:pipe\nreason:other words") && is_pipe("reason:not in a regular file"));
        assert!(!is_pipe("code:start\nreason:not in a regular file"));
    }
}
