//! Starting, configuring and ending a server as users and service managers do.

use e2e::{Builder, Connection, Output, Program, Server, Shell, members, ports, wait};
use rustix::process::{Pid, Signal, kill_process};
use std::io::{Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::Command;

#[test]
fn flags_count_as_a_configuration() {
    let server = Server::start(&[]);
    server.wait_for_log("Ready to accept connections");
    assert!(server.log().contains("Configuration loaded") && !server.log().contains("no config file"));
}

#[test]
fn the_command_line_wins_over_the_file_and_files_include_files() {
    let mut server = Server::prepare_file(
        &Program::ours(),
        "main.conf",
        "port 1\nbind 127.0.0.1\nmaxmemory 10mb\ninclude more.conf\nhash-max-listpack-entries 7\n",
    );
    std::fs::write(server.file("more.conf"), "maxmemory 20mb # not 10\nhash-max-listpack-entries 8\n").unwrap();
    let port = server.port().to_string();
    server.add_arguments(&["--port", &port, "--set-max-intset-entries", "9", "--appendonly", "yes"]);
    // A comment behind a value is not a comment in this format.
    let mut wrong = Server::prepare_file(&Program::ours(), "wrong.conf", "maxmemory 20mb # not 10\n");
    wrong.spawn();
    assert_eq!(wrong.wait_for_end().code(), Some(1));
    std::fs::write(server.file("more.conf"), "maxmemory 20mb\nhash-max-listpack-entries 8\n").unwrap();
    server.boot();
    let mut client = server.connect();
    client.expect("CONFIG GET maxmemory", "1) \"maxmemory\"\n2) \"20971520\"");
    client.expect("CONFIG GET hash-max-listpack-entries", "1) \"hash-max-listpack-entries\"\n2) \"7\"");
    client.expect("CONFIG GET set-max-intset-entries", "1) \"set-max-intset-entries\"\n2) \"9\"");
    client.expect("CONFIG GET appendonly", "1) \"appendonly\"\n2) \"yes\"");
}

#[test]
fn options_from_standard_input() {
    let server = Server::prepare(&Program::ours(), &[]);
    let mut command = Program::ours().server();
    command.args(["-", "--bind", "127.0.0.1", "--save", ""]).current_dir(server.folder());
    let mut shell = Shell::open(command);
    shell.type_line(&format!("port {}\nhash-max-listpack-entries 3", server.port()));
    shell.end_input();
    shell.wait_for("Ready to accept connections");
    server.connect().expect("CONFIG GET hash-max-listpack-entries", "1) \"hash-max-listpack-entries\"\n2) \"3\"");
}

#[test]
fn a_unix_socket_serves_like_a_port() {
    let server = Server::start(&["--unixsocket", "here.sock", "--unixsocketperm", "700"]);
    let mut stream = std::os::unix::net::UnixStream::connect(server.file("here.sock")).unwrap();
    stream.write_all(b"SET key value\r\nGET key\r\n").unwrap();
    let mut reply = [0; 16];
    stream.read_exact(&mut reply).unwrap();
    assert_eq!(&reply, b"+OK\r\n$5\r\nvalue\r\n");
    let output = server.cli(&["-s", server.file("here.sock").to_str().unwrap(), "GET", "key"]);
    assert_eq!(output.stdout, "value\n");
}

#[test]
fn a_daemon_writes_its_pid_and_its_log() {
    let server = Server::prepare(&Program::ours(), &[]);
    let port = server.port().to_string();
    let mut command = Program::ours().server();
    command.args(["--port", &port, "--bind", "127.0.0.1", "--daemonize", "yes", "--save", ""]);
    command.args(["--pidfile", "here.pid", "--logfile", "here.log"]).args(["--dir", server.folder().to_str().unwrap()]);
    let output = Output::of(command);
    assert!(output.status.success(), "{}{}", output.stdout, output.stderr);
    let pid = wait::until_some("the pid file", || {
        let text = std::fs::read_to_string(server.file("here.pid")).ok()?;
        text.trim().parse::<u32>().ok()
    });
    let mut client = server.connect();
    assert!(client.run("INFO server").text().contains(&format!("process_id:{pid}\r\n")));
    // Threads do not outlive a fork, and this one returns memory.
    wait::until("the allocator's thread", || {
        let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap();
        let name =
            |task: std::io::Result<std::fs::DirEntry>| std::fs::read_to_string(task.ok()?.path().join("comm")).ok();
        tasks.filter_map(name).any(|name| name.starts_with("jemalloc"))
    });
    // Clients are let in before that.
    let log = wait::until_some("the end of the start", || {
        let log = std::fs::read_to_string(server.file("here.log")).ok()?;
        log.contains("Ready to accept connections").then_some(log)
    });
    // pid:role day month year time level text
    let line = log.lines().find(|line| line.contains("Ready to accept")).unwrap();
    let words: Vec<&str> = line.split(' ').collect();
    assert_eq!(words[0], format!("{pid}:M"), "{line}");
    assert!(words[4].len() == 12 && words[5] == "*", "{line}");
    assert!(client.call(&["SHUTDOWN", "NOSAVE"]).is_err());
    wait::until("the daemon to end", || !server.file("here.pid").exists());
}

#[test]
fn config_rewrite_survives_a_restart() {
    let mut server = Server::configured(
        &Program::ours(),
        "mine.conf",
        "# my notes\nport PORT\nbind 127.0.0.1\nsave 900 1\nmaxmemory 1gb\n",
    );
    let mut client = server.connect();
    client.expect("CONFIG SET maxmemory 2gb hash-max-listpack-entries 99", "OK");
    client.expect("CONFIG SET save \"60 5 600 1\"", "OK");
    client.expect("CONFIG REWRITE", "OK");
    let text = std::fs::read_to_string(server.file("mine.conf")).unwrap();
    assert!(text.starts_with("# my notes\n") && text.contains("maxmemory 2gb"), "{text}");
    // Whoever starts with this file elsewhere finds the same data.
    let folder = server.folder().canonicalize().unwrap();
    assert!(text.contains(&format!("\ndir {:?}\n", folder.display().to_string())), "{text}");
    server.kill_and_restart();
    let mut client = server.connect();
    client.expect("CONFIG GET maxmemory", "1) \"maxmemory\"\n2) \"2147483648\"");
    client.expect("CONFIG GET hash-max-listpack-entries", "1) \"hash-max-listpack-entries\"\n2) \"99\"");
    client.expect("CONFIG GET save", "1) \"save\"\n2) \"60 5 600 1\"");
    let reply = client.run("CONFIG SET maxmemory 1gb appendfsync often").to_string();
    assert!(reply.starts_with("(error) ERR CONFIG SET failed (possibly related to argument 'appendfsync')"), "{reply}");
    client.expect("CONFIG GET maxmemory", "1) \"maxmemory\"\n2) \"2147483648\"");
}

#[test]
fn a_supervisor_is_told_when_clients_are_welcome() {
    let prepared = Server::prepare(&Program::ours(), &[]);
    let socket = std::os::unix::net::UnixDatagram::bind(prepared.file("notify")).unwrap();
    socket.set_read_timeout(Some(wait::PATIENCE)).unwrap();
    let mut command = Program::ours().server();
    // As in the units of Debian's packages.
    command.args(["--supervised", "systemd", "--daemonize", "no", "--save", "", "--bind", "127.0.0.1"]);
    command.args(["--port", &prepared.port().to_string()]);
    command.current_dir(prepared.folder()).env("NOTIFY_SOCKET", prepared.file("notify"));
    let _process = Shell::open(command);
    let mut state = [0; 200];
    let length = socket.recv(&mut state).unwrap();
    assert!(state[..length].ends_with(b"\nREADY=1\n"), "{}", String::from_utf8_lossy(&state));
    assert_eq!(prepared.info("process_supervised"), "systemd");
    let _ = prepared.connect().call(&["SHUTDOWN"]);
    let length = socket.recv(&mut state).unwrap();
    assert_eq!(&state[..length], b"STOPPING=1\n");
}

#[test]
fn the_ways_to_end() {
    // With save points a polite end saves.
    for end in ["TERM", "INT", "SHUTDOWN"] {
        let mut server = Server::start(&["--save", "900 1"]);
        server.run("SET key value");
        match end {
            "SHUTDOWN" => drop(server.shut_down("")),
            signal => {
                server.signal(signal);
                assert_eq!(server.wait_for_end().code(), Some(0), "{}", server.log());
            }
        }
        assert!(server.log().contains("DB saved on disk"), "{end}: {}", server.log());
        server.boot();
        server.connect().expect("GET key", "\"value\"");
        server.shut_down("NOSAVE");
    }
    // Without save points it does not, unless it is told to.
    let mut server = Server::start(&[]);
    server.run("SET key value");
    server.shut_down("");
    assert!(!server.file("dump.rdb").exists());
    server.boot();
    server.run("SET key value");
    server.shut_down("SAVE");
    server.boot();
    server.connect().expect("GET key", "\"value\"");
    // What is changed after the last save is lost when it is told not to.
    server.run("SET key other");
    server.shut_down("NOSAVE");
    server.boot();
    server.connect().expect("GET key", "\"value\"");
}

#[test]
fn a_server_begins_anew_as_it_was_started() {
    let server = Server::start(&["--save", "3600 1", "--enable-debug-command", "yes"]);
    // A restart saves first. A crash does not, so only a recovery log keeps its write.
    let after_crash = if Program::ours().is_rubellite() { "\"2\"" } else { "\"1\"" };
    for (end, kept) in [("RESTART", "\"1\""), ("CRASH-AND-RECOVER", after_crash)] {
        let life = server.info("run_id");
        let mut client = server.connect();
        client.run("INCR lives");
        assert!(client.call(&["DEBUG", end, "10"]).is_err(), "{end}: the connection ends");
        wait::until("another life", || {
            let info = Connection::open(server.port()).and_then(|mut client| client.call(&["INFO"]));
            info.is_ok_and(|info| info.text().contains("\nloading:0") && !info.text().contains(&life))
        });
        server.connect().expect("GET lives", kept);
    }
}

#[test]
fn a_server_checks_its_file_and_restarts_with_it() {
    e2e::rubellite_only!("SHUTDOWN RESTART");
    let server = Server::configured(&Program::ours(), "main.conf", "port PORT\nbind 127.0.0.1\nthreads 1\n");
    let (mut client, text) = (server.connect(), std::fs::read_to_string(server.file("main.conf")).unwrap());
    client.expect("SET key value", "OK");
    std::fs::write(server.file("main.conf"), format!("{text}maxclient 77\n")).unwrap();
    assert!(client.run("SHUTDOWN RESTART").to_string().contains("line 4 of the configuration file"));
    std::fs::write(server.file("main.conf"), format!("{text}maxclients 77\n")).unwrap();
    assert!(client.call(&["SHUTDOWN", "RESTART"]).is_err(), "the connection ends");
    server.wait_for_log_count("Ready to accept connections", 2);
    assert_eq!([server.info("maxclients"), server.run("GET key").text()], ["77", "value"]);
}

/// Whoever looks for the child of a save finds one, and ends the save by ending that.
#[test]
fn a_save_is_a_process_that_can_be_killed() {
    let mut server = Server::start(&["--save", "3600 1", "--enable-debug-command", "yes"]);
    let parent = server.process_id();
    let children = || {
        let pid = *e2e::children(parent).first()?;
        let title = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
        Some((pid, title.replace('\0', " ").trim_end().to_owned()))
    };
    let kill = |signal: Signal, title: &str| {
        // Until its exec a child shows the title of the server, and then others before its own.
        let (pid, _) = wait::until_some(
            || format!("the save to show itself as {title:?}, not as {:?}", children()),
            || children().filter(|(_, shown)| shown.starts_with(title) && shown.ends_with(&server.port().to_string())),
        );
        kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), signal).unwrap();
    };
    let mut client = server.connect();
    client.run("DEBUG POPULATE 100");
    // Nobody lives to see the end of it.
    client.expect("CONFIG SET rdb-key-save-delay 100000000", "OK");
    client.expect("BGSAVE", "Background saving started");
    kill(Signal::USR1, "redis-rdb-bgsave ");
    server.wait_for_info("rdb_bgsave_in_progress", "0");
    client.expect("SET key value", "OK");
    client.expect("BGSAVE", "Background saving started");
    kill(Signal::KILL, "redis-rdb-bgsave ");
    server.wait_for_info("rdb_last_bgsave_status", "err");
    // INFO knows of the end of a save a moment before commands do.
    wait::until("writes to be refused", || client.run("SET key value").to_string().starts_with("(error) MISCONF "));
    client.expect("BGREWRITEAOF", "Background append only file rewriting started");
    kill(Signal::KILL, "redis-aof-rewrite ");
    server.wait_for_info("aof_last_bgrewrite_status", "err");
    // It does not outlive the server.
    client.expect("BGSAVE", "Background saving started");
    let (pid, _) = wait::until_some("the save to show itself", children);
    server.kill();
    wait::until("the save to be gone", || {
        std::fs::read_to_string(format!("/proc/{pid}/stat")).ok().is_none_or(|stat| stat.contains(") Z "))
    });
}

#[test]
fn a_crash_leaves_a_report_and_the_signal() {
    let mut server = Server::start(&[]);
    let output = server.cli(&["DEBUG", "SEGFAULT"]);
    let text = format!("{}{}", output.stdout, output.stderr);
    assert!(text.contains("Error: Server closed the connection"), "{text}");
    let status = server.wait_for_end();
    assert_eq!(status.signal(), Some(11), "{status:?}");
    let log = server.log();
    for part in ["REDIS BUG REPORT START", "crashed by signal: 11", "STACK TRACE", "INFO OUTPUT", "CLIENT LIST OUTPUT"]
    {
        let theirs = part.replace("REDIS", "VALKEY");
        assert!(log.contains(part) || log.contains(&theirs), "{part} is missing:\n{log}");
    }
}

#[test]
fn each_program_reports_the_version_of_the_product_whose_name_it_has() {
    e2e::rubellite_only!("the names of both products are ours");
    let server = Server::start(&[]);
    let valkey = server.run("EVAL \"return redis.VALKEY_VERSION\" 0").text().to_owned();
    let own = server.info("rubellite_version");
    let printed = |program: &str| {
        let mut command = Command::new(Program::ours().folder().join(program));
        command.arg("--version");
        Output::of(command).success()
    };
    for (family, title, version) in [("redis", "Redis", server.info("redis_version")), ("valkey", "Valkey", valkey)] {
        for tool in ["server", "sentinel", "cli", "benchmark", "check-rdb", "check-aof"] {
            let start = match tool {
                "server" | "sentinel" => format!("{title} server v={version} sha="),
                "cli" | "benchmark" => format!("{family}-{tool} {version} "),
                _ => format!("{family}-{tool} v={version} sha="),
            };
            let line = printed(&format!("{family}-{tool}"));
            assert!(line.starts_with(&start) && line.trim_end().ends_with(&format!(" (rubellite {own})")), "{line}");
        }
    }
    assert_eq!(printed("rubellite").trim_end(), format!("rubellite {own}"));
}

#[test]
fn the_list_of_processes_names_the_port_that_is_listened_on() {
    let server = Server::start(&[]);
    if !Program::ours().is_rubellite() {
        return;
    }
    let port = ports::claim();
    let mut client = server.connect();
    client.expect(&format!("CONFIG SET port {port}"), "OK");
    let title = std::fs::read(format!("/proc/{}/cmdline", server.process_id())).expect("it runs");
    assert!(String::from_utf8_lossy(&title).contains(&format!(":{port}")), "{title:?}");
}

#[test]
fn a_daemon_that_fails_to_start_says_why_and_exits_with_an_error() {
    let (running, damaged) = (Server::start(&[]), Server::prepare(&Program::ours(), &[]));
    std::fs::write(damaged.file("dump.rdb"), "REDIS0010 cut short").unwrap();
    for (port, why) in [(running.port(), "Address already in use"), (damaged.port(), "dump.rdb")] {
        let mut command = Program::ours().server();
        command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--daemonize", "yes", "--pidfile", "pid"]);
        command.current_dir(damaged.folder());
        let output = Output::of(command);
        assert_eq!(output.status.code(), Some(1));
        assert!(output.stderr.contains(why), "{}", output.stderr);
    }
}

#[test]
fn started_as_redis_server_it_reports_redis_unless_configured_otherwise() {
    for (arguments, name) in [(&[][..], "redis"), (&["--extended-redis-compatibility", "no"], "rubellite")] {
        let server = Server::start(arguments);
        assert_eq!(server.run("HELLO 2").items()[1].text(), name);
        assert_eq!(server.info("server_name"), "rubellite");
    }
}

#[test]
fn all_ports_are_free_when_shutdown_returns() {
    e2e::rubellite_only!("metrics-port");
    let (metrics, console) = (ports::claim(), ports::claim());
    let builder = Builder::ours().config(&format!("metrics-port {metrics}; console-port {console}"));
    let check = |server: &mut Server, further: &[u16]| {
        let all = [&[metrics, console, server.port()], further].concat();
        assert!(server.connect().call(&["SHUTDOWN", "NOSAVE"]).is_err());
        assert_eq!(all.iter().find(|port| !ports::is_free(**port)), None, "{all:?}");
        assert!(server.wait_for_end().success());
    };
    let mut node = builder.node();
    let bus = node.port() + 10_000;
    check(&mut node, &[bus]);

    let mut member = builder.plan_members(3).servers.remove(0);
    member.boot();
    member.wait_for_log("the Sentinel listens");
    let further = [members::front(&member).port(), members::sentinel(&member).port()];
    check(&mut member, &further);
}

#[test]
fn an_empty_server_runs_the_first_command_after_its_port_opens() {
    for round in 0..10 {
        let mut server = Server::prepare(&Program::ours(), &["--appendonly", ["no", "yes"][round % 2]]);
        server.spawn();
        // Without a pause between the attempts, the command arrives before the server has looked for its files.
        let mut client = wait::until_some("the port", || (0..1000).find_map(|_| Connection::open(server.port()).ok()));
        client.expect("SET first 1", "OK");
    }
}

#[test]
fn a_long_load_answers_loading() {
    let mut server = Server::start(&["--loading-process-events-interval-bytes", "1024", "--rdbcompression", "no"]);
    let sets = Vec::from_fn(10_000, |n| format!("SET key:{n} {n:0100}"));
    server.connect().run_all(&sets).unwrap();
    server.shut_down("SAVE");
    server.add_arguments(&["--key-load-delay", "50000"]);
    server.spawn();
    let reply = server.run("GET key:0").to_string();
    assert!(reply.contains("LOADING"), "{reply}");
}

#[test]
fn a_snapshot_of_the_next_redis_or_valkey_loads_if_its_types_are_known() {
    e2e::rubellite_only!("the peers refuse later versions");
    for header in ["REDIS0015", "VALKEY081"] {
        let mut server = Server::prepare(&Program::ours(), &[]);
        let path = server.file("dump.rdb");
        // One key of this type, and no checksum.
        let file = |kind: u8| [header.as_bytes(), b"\xfe\x00", &[kind], b"\x03key\x05value\xff", &[0; 8]].concat();
        std::fs::write(&path, file(0)).unwrap();
        server.boot();
        server.connect().expect("GET key", "\"value\"");
        server.kill();
        std::fs::write(&path, file(99)).unwrap();
        server.spawn();
        assert_eq!(server.wait_for_end().code(), Some(1));
        for text in [" 99", "key 'key'", "A newer server wrote this file"] {
            server.wait_for_log(text);
        }
    }
}
