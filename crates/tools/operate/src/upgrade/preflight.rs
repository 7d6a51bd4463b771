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
        let ours = if let Outdated::OtherThan(ours) = outdated { Some(ours) } else { None };
        for step in steps {
            let (Step::Restart(at) | Step::Pause(at)) = *step else { continue };
            let (name, is_sentinel) = (&members.0[at].name, members.0[at].part == Part::Sentinel);
            match ours {
                _ if fleet.restarts_itself() && is_sentinel => findings.need_hook.push(format!("{name} is a Sentinel")),
                _ if fleet.restarts_itself() => findings.add(&mut fleet.connect(at)?, name, &servers[at], ours)?,
                Some(ours) if fleet.has_hook() && !is_sentinel => {
                    findings.blockers.extend(refused_files(&mut fleet.connect(at)?, name, &servers[at], ours)?);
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

/// A hook may install a binary, or change the arguments and the environment. So only the new release's refusal of the files
/// shows that the start would fail.
fn refused_files(link: &mut Link, name: &str, server: &Server, ours: &Release) -> Result<Option<Error>> {
    let report = Fields::of_reply(&link.try_ask(&CHECK)?);
    let is_certain =
        report.is("result", "invalid") && !Release::of_check(&report).is_replaced_by(ours, server.is_here());
    Ok(is_certain.then(|| cannot_restart(name, &report)))
}

/// Before a task that replaces a server's state files, which may be damaged. It also passes if no check is possible.
pub fn check_configuration(link: &mut Link, server: &Server) -> Result<()> {
    let report = Fields::of_reply(&link.try_ask(&CHECK)?);
    let has_run = !report.text("rubellite_version").is_empty() && !server.info.text("config_file").is_empty();
    let is_in_state = ["Group: ", "Cluster: ", "Shared configuration: ", "the users, the cluster"]
        .iter()
        .any(|start| report.text("reason").starts_with(start));
    if has_run && !report.is("result", "ok") && !is_in_state {
        return Err(cannot_restart(&server.address.to_string(), &report));
    }
    Ok(())
}

fn cannot_restart(name: &str, report: &Fields) -> Error {
    Error::Check(shown(&format!("{name} cannot restart: {}", report.text("reason"))))
}
