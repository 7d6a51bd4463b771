//! `RUBELLITE_CONFIG` is enough for the tools, and never sends a command to a server that the user has not meant.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use e2e::{Output, Program, Server};

use super::operator::{NEW, OLD, Operator, STANDBY};
use super::tasks::{accepts, assert_fails};

/// The files of the first member are the profile.
fn with_profile() -> Operator {
    let group = Operator::start();
    for name in ["main.conf", "secret.conf"] {
        fs::copy(group.servers[0].file(name), group.file(name)).unwrap();
    }
    group
}

fn run(group: &Operator, words: &str) -> Output {
    let mut command = Program::ours().by_own_name();
    command.args(words.split(' ')).env("RUBELLITE_CONFIG", group.file("main.conf")).current_dir(group.file(""));
    Output::of(command)
}

#[test]
fn status_and_cli_work_while_any_member_is_down() {
    let mut group = with_profile();
    assert_eq!(run(&group, "status").success().matches(" ok\n").count(), 4);
    for at in 0..STANDBY {
        group.set_running(at, false);
        group.primary();
        e2e::wait::until("a write", || run(&group, "cli SET key value").stdout == "OK\n");
        let status = run(&group, "status");
        let row = status.stdout.lines().find(|line| line.starts_with(&group.address(at))).unwrap().to_owned();
        assert!(row.contains("is unreachable"), "{}", status.stdout);
        assert_fails(status, 1, "is not whole");
        e2e::wait::until("the summary", || run(&group, "status").stderr.contains("but the other nodes serve"));
        group.set_running(at, true);
        run(&group, "group wait").success();
    }
    run(&group, "cli CONFIG SET maxmemory 1").success();
    e2e::wait::until("the refusal", || run(&group, "status").stdout.contains("refuses writes with OOM"));
    run(&group, "cli CONFIG SET maxmemory 0").success();
    run(&group, "cli CONFIG SET min-replicas-to-write 99").success();
    let status = run(&group, "status");
    assert!(status.stdout.contains("refuses writes"), "{}", status.stdout);
    assert_fails(status, 1, "is not whole");
}

#[test]
fn wait_names_the_node_that_a_cluster_lacks() {
    let mut cluster = Operator::start_cluster();
    let wait = |cluster: &Operator, within: u32| {
        Output::of(cluster.tool(&format!("wait {} --within {within}", cluster.address(0))))
    };
    cluster.set_running(4, false);
    assert_fails(wait(&cluster, 1), 1, &format!("{} is unreachable", cluster.address(4)));
    cluster.set_running(4, true);
    assert!(wait(&cluster, 300).success().contains("shop is whole"));
}

#[test]
fn a_restart_reports_the_host_that_a_push_has_missed() {
    let group = with_profile();
    let add =
        |path: std::path::PathBuf| fs::write(&path, fs::read_to_string(&path).unwrap() + "maxclients 777\n").unwrap();
    [group.file("main.conf"), group.servers[0].file("main.conf"), group.servers[2].file("main.conf")]
        .into_iter()
        .for_each(add);
    let text = format!("{} has restarted with other values than the profile has: maxclients.", group.address(1));
    assert_fails(run(&group, "restart --apply"), 1, &text);
    add(group.servers[1].file("main.conf"));
    run(&group, "restart --apply").success();
}

#[test]
fn a_restart_reports_a_shared_setting_that_no_host_has_got() {
    let group = with_profile();
    let paths = Vec::from_iter(group.servers.iter().map(|it| it.file("main.conf")).chain([group.file("main.conf")]));
    let add = |path, line: &str| fs::write(path, fs::read_to_string(path).unwrap() + line).unwrap();
    paths.iter().for_each(|path| add(path, "maxmemory 1gb\nmaxmemory-samples 6\n"));
    run(&group, "restart --apply").success();
    add(&paths[4], "maxmemory 2gb\n");
    // The second value outranks the files, and so may differ from the profile.
    run(&group, "cli -e CONFIG SET maxmemory 1gb maxmemory-samples 7").success();
    assert_fails(run(&group, "restart --apply"), 1, "other values than the profile has: maxmemory.");
}

#[test]
fn an_upgrade_names_the_standby_that_it_leaves_out() {
    let mut group = with_profile();
    group.set_running(STANDBY, false);
    let primary = &group.servers[group.primary()];
    primary.wait_for_info("connected_slaves", "2");
    primary.wait_for_info("group_stale_standbys", &group.address(STANDBY));
    let plan = run(&group, "upgrade").success();
    assert!(plan.contains(&format!("the standby {} is left out", group.address(STANDBY))), "{plan}");
}

#[test]
fn the_profile_stands_in_for_files_on_other_hosts() {
    e2e::require::root();
    let group = with_profile();
    let member = &group.servers[0];
    member.connect().expect("CONFIG SET maxclients 777", "OK");
    let mut command = std::process::Command::new("unshare");
    command.args(["--mount", "sh", "-c", r#"mount -t tmpfs none "$0" && exec "$1" restart"#]).arg(member.folder());
    command.arg(Program::ours().by_own_name().get_program()).env("RUBELLITE_CONFIG", group.file("main.conf"));
    let plan = Output::of(command).success();
    assert!(plan.contains("main.conf gives: maxclients.\n"), "{plan}");
}

#[test]
fn a_wrong_password_is_not_called_unreachable() {
    let group = with_profile();
    group.servers[1].connect().expect("CONFIG SET member-password other", "OK");
    let status = run(&group, "status").stdout;
    assert!(status.contains("refuses the login: WRONGPASS"), "{status}");
}

#[test]
fn an_address_or_a_directory_outranks_the_profile() {
    let (group, other) = (with_profile(), Server::start(&[]));
    run(&group, &format!("cli -p {} --user default SET key elsewhere", other.port())).success();
    other.connect().expect("GET key", "\"elsewhere\"");
    assert_eq!(run(&group, "cli EXISTS key").success(), "0\n");
    assert_fails(run(&group, "status --dir none"), 1, "none");
    assert_fails(run(&group, "upgrade --dir none --apply"), 1, "none");
    assert_fails(run(&group, "group switch --apply"), 2, "needs HOST:PORT");
    assert_fails(run(&group, "restore --to-time 1 --match x --apply"), 1, "--match needs the URL");
    assert_fails(run(&group, "restore file:///none out --apply"), 1, "--apply is for a restore without a URL");
    let (into, member) = (other.address(), group.servers[0].port());
    assert_fails(run(&group, &format!("restore file:///none --into {into} -p {member}")), 1, "without a URL");

    let text = fs::read_to_string(group.file("main.conf")).unwrap();
    let name = format!("group {} ", group.servers[0].info("group_name"));
    fs::write(group.file("main.conf"), text.replace(&name, "group staging ")).unwrap();
    assert_fails(run(&group, "restart --apply"), 2, "a deployment with another name");
}

#[test]
fn an_invalid_line_stops_the_tasks_but_not_the_tools_that_look() {
    let group = with_profile();
    let text = fs::read_to_string(group.file("main.conf")).unwrap();
    fs::write(group.file("main.conf"), format!("maxclient 5\n{text}")).unwrap();
    for tool in ["status", "cli PING"] {
        let output = run(&group, tool);
        assert_eq!(output.stderr.matches("main.conf, line 1: ").count(), 1, "{output:?}");
        output.success();
    }
    for task in ["restart --apply", "upgrade --apply", "rotate-password --new-password-file password --apply"] {
        assert_fails(run(&group, task), 2, "main.conf, line 1: ");
    }
}

#[test]
fn every_task_takes_the_hooks_beside_the_profile() {
    let (group, hooks) = (with_profile(), "service echo $RUBELLITE_ACTION >called; false\nshell sh\n");
    let store = |text: &str, mode| {
        fs::write(group.file("main.hooks"), text).unwrap();
        fs::set_permissions(group.file("main.hooks"), fs::Permissions::from_mode(mode)).unwrap();
    };
    store(hooks, 0o666);
    for task in ["restart --apply", "upgrade --apply", "restore --to-time latest --apply"] {
        assert_fails(run(&group, task), 2, "main.hooks: its commands run as you");
    }
    run(&group, "status").success();
    assert!(!group.file("called").exists());

    store("shell false", 0o644);
    assert_fails(run(&group, "rotate-password --new-password-file password"), 1, "--shell has failed");
    run(&group, "rotate-password --new-password-file password --shell sh").success();
    // The last word is empty.
    run(&group, "rotate-password --new-password-file password --shell ").success();

    store(hooks, 0o644);
    assert_fails(run(&group, "restart --apply"), 1, "--service has failed");
    assert_eq!(fs::read_to_string(group.file("called")).unwrap(), "restart\n");
}

#[test]
fn a_rotation_updates_only_the_profile_of_its_own_group() {
    let (group, other) = (with_profile(), Operator::start());
    let rotate = |server: &str| run(&group, &format!("rotate-password {server}--new-password-file password --apply"));
    let stored = || fs::read_to_string(group.file("secret.conf")).unwrap();
    rotate(&format!("{} ", other.address(0))).success();
    assert!(accepts(&other.servers[0], NEW) && stored().contains(OLD));
    let said = rotate("").success();
    assert!(said.starts_with("Deployment: ") && !said.contains(OLD) && !said.contains(NEW), "{said}");
    assert!(!accepts(&group.servers[0], OLD) && !stored().contains(OLD));
    assert_eq!(run(&group, "cli ACL WHOAMI").success(), "_member\n");
}
