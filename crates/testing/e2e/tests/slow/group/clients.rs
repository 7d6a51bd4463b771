//! Client libraries through the loss of each host in turn.
//!
//! Each program in `applications/` keeps submitting numbers, as writes or jobs. For a line of input it waits for more
//! acknowledgements, and until every acknowledged number has arrived. Then it prints `works after` and the line.
//! A line begins with the number of hosts that have been lost so far.

use std::fs;
use std::path::Path;

use e2e::{Program, Shell, require};

use super::deployment::{Deployment, Loss, file_under};
use super::machine::HERE;

const HOSTS: [&str; 3] = ["db1", "db2", "db3"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// A name with the addresses of all hosts.
    Dns,
    Sentinel,
    Haproxy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Settings {
    Default,
    /// With the timeout that the guide recommends.
    Timeout,
}

type Row = (&'static str, Route, Settings);

/// Returns its name and its process.
fn start(deployment: &Deployment, database: usize, (file, route, settings): Row) -> (String, Shell) {
    // Celery's environment has a current redis-py.
    let interpreter =
        if file.ends_with(".py") { require::virtual_environment("celery") } else { require::tool("node") };
    let machine = deployment.machine(if route == Route::Haproxy { "balanced" } else { "direct" });
    let line = format!("cd {HERE}/applications && exec {} {file}", interpreter.get_program().display());
    let (mut command, name) = (machine.command(&line), format!("{file}-{route:?}"));
    command.env("NAME", &name).env("DATABASE", database.to_string()).env("PASSWORD", "APP-PASSWORD");
    command.env("CA", deployment.on_workstation("tls/ca.crt"));
    command.envs((route == Route::Sentinel).then(|| ("SENTINELS", HOSTS.join(" "))));
    command.envs((settings == Settings::Timeout).then_some(("SOCKET_TIMEOUT", "15")));
    (name, Shell::open(command))
}

/// `without_balancer` is for the libraries that have no timeout of their own.
fn lose_each_host(loss: Loss, without_balancer: Settings) {
    require::ioredis();
    let haproxy = require::tool("haproxy");
    let mut deployment = Deployment::start(Path::new(Program::ours().by_own_name().get_program()));
    let configuration = deployment.on_workstation("haproxy.cfg");
    fs::write(&configuration, file_under("Through a load balancer")).unwrap();
    let line = format!("exec {} -db -n 200 -f {}", haproxy.get_program().display(), configuration.display());
    let _haproxy = Shell::open(deployment.machine("balanced").command(&line));

    let rows = [
        ("redis_py.py", Route::Haproxy, Settings::Default),
        ("redis_py.py", Route::Dns, Settings::Default),
        ("redis_py.py", Route::Sentinel, Settings::Default),
        ("ioredis.cjs", Route::Haproxy, Settings::Default),
        ("ioredis.cjs", Route::Dns, without_balancer),
        ("ioredis.cjs", Route::Sentinel, without_balancer),
        ("bullmq.cjs", Route::Haproxy, Settings::Default),
        ("bullmq.cjs", Route::Dns, without_balancer),
        ("bullmq.cjs", Route::Sentinel, without_balancer),
        ("celery_app.py", Route::Haproxy, Settings::Default),
        ("celery_app.py", Route::Dns, without_balancer),
    ];
    let mut applications: Vec<_> = (0..).zip(rows).map(|(database, row)| start(&deployment, database, row)).collect();
    let mut work_after = |event: &str| {
        applications.iter_mut().for_each(|(name, process)| process.type_line(&format!("{event}, as {name}")));
        applications.iter().for_each(|(name, process)| process.wait_for(&format!("works after {event}, as {name}")));
    };
    work_after("0 losses");
    for (losses, host) in (1..).zip(HOSTS) {
        deployment.lose(host, loss);
        work_after(&format!("{losses} losses, without {host}"));
        deployment.bring_back(host);
        work_after(&format!("{losses} losses, with {host} back"));
    }
}

#[test]
fn default_settings_survive_the_crash_of_each_host() {
    lose_each_host(Loss::Crash, Settings::Default);
}

/// Only a timeout or the load balancer ends the wait for a reply from such a host, whatever server ran there.
#[test]
fn a_load_balancer_or_a_timeout_survives_each_host_vanishing() {
    lose_each_host(Loss::Silent, Settings::Timeout);
}
