//! A single Sentinel process: startup errors, its configuration file, host names and authentication.

use e2e::sentinels::{NAME, field, primary_of};
use e2e::{Builder, Output, Program, Server, wait};

fn builder() -> Builder {
    Builder::ours().password("a_strong_password")
}

#[test]
fn what_stops_a_start() {
    let ours = Program::ours();
    let run = |words: &[&str], folder: &std::path::Path| {
        let mut command = ours.server();
        command.args(words).current_dir(folder);
        Output::of(command)
    };
    let folder = tempfile::tempdir().unwrap();
    let alone = run(&["--sentinel", "--port", "0"], folder.path());
    assert!(!alone.status.success());
    assert!(alone.stdout.contains("Sentinel needs config file on disk to save state"), "{}", alone.stdout);
    let missing = run(&["nowhere.conf", "--sentinel"], folder.path());
    assert!(!missing.status.success() && missing.stderr.contains("can't open config file 'nowhere.conf'"));
    for (line, reason) in [
        ("sentinel monitor myprimary 127.0.0.1 6379 0", "Quorum must be 1 or greater."),
        ("sentinel monitor myprimary 127.0.0.1 6379", "Unrecognized sentinel configuration statement"),
        ("sentinel down-after-milliseconds nobody 5000", "No such master with specified name."),
        ("sentinel nonsense 1 2 3", "Unrecognized sentinel configuration statement."),
        ("sentinel myid short", "Malformed Sentinel id in myid option"),
        ("nonsense", "Bad directive or wrong number of arguments"),
    ] {
        std::fs::write(folder.path().join("wrong.conf"), format!("port 0\n\n{line}\n")).unwrap();
        let refused = run(&["wrong.conf", "--sentinel"], folder.path());
        assert!(!refused.status.success(), "{line}");
        for text in ["*** FATAL CONFIG FILE ERROR", "at line 3", &format!(">>> '{line}'"), reason] {
            assert!(refused.stderr.contains(text), "{text} in {}", refused.stderr);
        }
    }
}

#[test]
fn three_names_of_one_program() {
    let ours = Program::ours();
    let mut sentinel = Server::prepare_sentinel(&ours, "bind 127.0.0.1\nport PORT\n");
    sentinel.boot();
    assert!(sentinel.log().contains("Running mode=sentinel"));
    let title = std::fs::read(format!("/proc/{}/cmdline", sentinel.process_id())).unwrap();
    let title = String::from_utf8_lossy(&title).replace('\0', " ");
    assert!(title.contains(&format!("127.0.0.1:{} [sentinel]", sentinel.port())), "{title}");
    assert_eq!(sentinel.shut_down("").code(), Some(0));
    assert!(sentinel.log().contains("Sentinel is now ready to exit, bye bye..."));
    // The other names, over a port that is taken: they get as far as a Sentinel gets.
    sentinel.boot();
    if !ours.is_rubellite() {
        return;
    }
    let mut named = ours.by_own_name();
    named.arg("sentinel");
    for mut command in [ours.tool("sentinel"), named] {
        command.arg("sentinel.conf").current_dir(sentinel.folder());
        let output = Output::of(command);
        assert!(output.stdout.contains("Running mode=sentinel"), "{}{}", output.stdout, output.stderr);
        assert!(output.stdout.contains("Failed listening on port"), "{}", output.stdout);
    }
}

#[test]
fn a_file_that_was_cut_short_is_put_right() {
    let ours = Program::ours();
    if !ours.is_rubellite() {
        return;
    }
    let primary = builder().server();
    let mut sentinel = builder().sentinel_of(&primary, 1);
    let id = sentinel.run("SENTINEL MYID").text();
    sentinel.connect().expect("SENTINEL FLUSHCONFIG", "OK");
    sentinel.kill();
    let whole = std::fs::read(sentinel.file("sentinel.conf")).unwrap();
    let written_with_its_copy = |file: &std::path::Path| {
        let copy = std::fs::metadata(file.with_extension("conf.saved")).unwrap();
        let file = std::fs::File::options().append(true).open(file).unwrap();
        file.set_modified(copy.modified().unwrap()).unwrap();
    };
    for left in [0, whole.len() / 3, whole.len() - 3] {
        // The Sentinel may have saved a later state, or have been killed between its two writes.
        std::fs::write(sentinel.file("sentinel.conf.saved"), &whole).unwrap();
        std::fs::write(sentinel.file("sentinel.conf"), &whole[..left]).unwrap();
        written_with_its_copy(&sentinel.file("sentinel.conf"));
        sentinel.boot();
        assert!(sentinel.log().contains(&format!("is damaged: {left} bytes of")), "{}", sentinel.log());
        assert_eq!(sentinel.run("SENTINEL MYID").text(), id);
        assert_eq!(primary_of(&sentinel), primary.port());
        sentinel.kill();
    }
}

#[test]
fn what_cannot_be_kept_is_not_promised() {
    let primary = builder().server();
    let sentinel = builder().sentinel_of(&primary, 1);
    sentinel.connect().expect("SENTINEL FLUSHCONFIG", "OK");
    // Where the file was there is something that cannot be replaced by one.
    let file = sentinel.file("sentinel.conf");
    std::fs::remove_file(&file).unwrap();
    std::fs::create_dir(&file).unwrap();
    let refused = "(error) ERR Failed to save config file. Check server logs.";
    sentinel.connect().expect("SENTINEL FLUSHCONFIG", refused);
    sentinel.connect().expect("SENTINEL SET myprimary quorum 3", refused);
    std::fs::remove_dir(&file).unwrap();
    sentinel.connect().expect("SENTINEL SET myprimary quorum 4", "OK");
    assert!(
        std::fs::read_to_string(&file)
            .unwrap()
            .contains(&format!("sentinel monitor {NAME} 127.0.0.1 {} 4", primary.port()))
    );
}

#[test]
fn names_instead_of_addresses() {
    let ours = Program::ours();
    let primary = builder().server();
    let monitor = builder().monitor(primary.address(), 1).replace("127.0.0.1", "localhost");
    let text = "bind 127.0.0.1\nport PORT\nsentinel resolve-hostnames yes\nsentinel announce-hostnames yes\n";
    let sentinel = Server::sentinel(&ours, &format!("{text}{monitor}"));
    wait::until("the primary to be reached", || {
        field(&sentinel, "flags") == "master" && !field(&sentinel, "runid").is_empty()
    });
    assert_eq!(field(&sentinel, "ip"), "localhost");
    assert_eq!(sentinel.run("SENTINEL GET-MASTER-ADDR-BY-NAME myprimary").items()[0].text(), "localhost");
    let monitor = format!("SENTINEL MONITOR other localhost {} 1", primary.port());
    sentinel.connect().expect(&monitor, "OK");
    sentinel.connect().expect(
        "SENTINEL MONITOR nowhere no-such-host..invalid 1 1",
        "(error) ERR Invalid IP address or hostname specified",
    );
}

#[test]
fn a_sentinel_asks_who_one_is() {
    let primary = builder().server();
    let settings = "requirepass watchword; user reader on >word +sentinel|masters +ping";
    let mut sentinel = builder().sentinel_config(settings).sentinel_of(&primary, 1);
    assert_eq!(sentinel.run("SENTINEL MASTERS").to_string(), "(error) NOAUTH Authentication required.");
    let mut reader = sentinel.connect();
    reader.expect("AUTH reader word", "OK");
    assert_eq!(reader.run("SENTINEL MASTERS").items().len(), 1);
    assert!(reader.run("SENTINEL RESET *").to_string().contains("NOPERM"));
    sentinel.set_password("watchword");
    sentinel.connect().expect("SENTINEL FLUSHCONFIG", "OK");
    let text = std::fs::read_to_string(sentinel.file("sentinel.conf")).unwrap();
    assert!(text.contains("requirepass") && text.contains("user reader on"), "{text}");
}
