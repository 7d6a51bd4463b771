//! Client libraries with their default settings, through the loss of each host in turn.
//!
//! Each program in `applications/` keeps submitting numbers, as writes or jobs. For a line of input it waits for more
//! acknowledgements, and until every acknowledged number has arrived. Then it prints `works after` and the line.
//! A line begins with the number of hosts that have been lost so far.

use std::fs;
use std::path::Path;

use e2e::{Program, Shell, require};

use super::deployment::{Deployment, file_under};
use super::machine::HERE;

const HOSTS: [&str; 3] = ["db1", "db2", "db3"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// A name with the addresses of all hosts.
    Dns,
    Sentinel,
    Haproxy,
}

/// How a client notices that its host has vanished, which no packet tells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Notices {
    /// By its own default timeout, or because the load balancer closes the connection.
    ByDefault,
    /// By the timeout that the guide recommends.
    WithTimeout,
    /// It has default settings and no timeout, so it may wait until the host is back.
    AtTheReturn,
}

const APPLICATIONS: [(&str, Route, Notices); 16] = [
    ("redis_py.py", Route::Haproxy, Notices::ByDefault),
    ("redis_py.py", Route::Dns, Notices::ByDefault),
    ("redis_py.py", Route::Sentinel, Notices::ByDefault),
    ("ioredis.cjs", Route::Haproxy, Notices::ByDefault),
    ("ioredis.cjs", Route::Dns, Notices::WithTimeout),
    ("ioredis.cjs", Route::Dns, Notices::AtTheReturn),
    ("ioredis.cjs", Route::Sentinel, Notices::WithTimeout),
    ("ioredis.cjs", Route::Sentinel, Notices::AtTheReturn),
    ("bullmq.cjs", Route::Haproxy, Notices::ByDefault),
    ("bullmq.cjs", Route::Dns, Notices::WithTimeout),
    ("bullmq.cjs", Route::Dns, Notices::AtTheReturn),
    ("bullmq.cjs", Route::Sentinel, Notices::WithTimeout),
    ("bullmq.cjs", Route::Sentinel, Notices::AtTheReturn),
    ("celery_app.py", Route::Haproxy, Notices::ByDefault),
    ("celery_app.py", Route::Dns, Notices::WithTimeout),
    ("celery_app.py", Route::Dns, Notices::AtTheReturn),
];

struct Application {
    name: String,
    notices: Notices,
    process: Shell,
}

fn start(deployment: &Deployment, database: usize, (file, route, notices): (&str, Route, Notices)) -> Application {
    // Celery's environment has a current redis-py.
    let interpreter =
        if file.ends_with(".py") { require::virtual_environment("celery") } else { require::tool("node") };
    let machine = deployment.machine(if route == Route::Haproxy { "balanced" } else { "direct" });
    let line = format!("cd {HERE}/applications && exec {} {file}", interpreter.get_program().display());
    let (mut command, name) = (machine.command(&line), format!("{file}-{route:?}-{notices:?}"));
    command.env("NAME", &name).env("DATABASE", database.to_string()).env("PASSWORD", "APP-PASSWORD");
    command.env("CA", deployment.on_workstation("tls/ca.crt"));
    command.envs((route == Route::Sentinel).then(|| ("SENTINELS", HOSTS.join(" "))));
    command.envs((notices == Notices::WithTimeout).then_some(("SOCKET_TIMEOUT", "15")));
    Application { name, notices, process: Shell::open(command) }
}

fn work_after<'a>(event: &str, applications: impl Iterator<Item = &'a mut Application>) {
    let mut applications: Vec<_> = applications.collect();
    applications.iter_mut().for_each(|it| it.process.type_line(&format!("{event}, as {}", it.name)));
    applications.iter().for_each(|it| it.process.wait_for(&format!("works after {event}, as {}", it.name)));
}

#[test]
fn libraries_lose_nothing_and_keep_working_through_the_loss_of_each_host() {
    require::ioredis();
    let haproxy = require::tool("haproxy");
    let mut deployment = Deployment::start(Path::new(Program::ours().by_own_name().get_program()));
    let configuration = deployment.on_workstation("haproxy.cfg");
    fs::write(&configuration, file_under("Through a load balancer")).unwrap();
    let line = format!("exec {} -db -n 200 -f {}", haproxy.get_program().display(), configuration.display());
    let _haproxy = Shell::open(deployment.machine("balanced").command(&line));

    let rows = APPLICATIONS.into_iter().enumerate();
    let mut applications: Vec<_> = rows.map(|(database, row)| start(&deployment, database, row)).collect();
    work_after("0 losses", applications.iter_mut());
    for (losses, host) in (1..).zip(HOSTS) {
        deployment.lose(host);
        let noticing = applications.iter_mut().filter(|it| it.notices != Notices::AtTheReturn);
        work_after(&format!("{losses} losses, without {host}"), noticing);
        deployment.bring_back(host);
        work_after(&format!("{losses} losses, with {host} back"), applications.iter_mut());
    }
}
