//! Members of a group with torn or damaged files.

use std::fs;
use std::path::PathBuf;

use e2e::{Builder, Connection, Members, Server, wait};

const WRITES: usize = 50;
const COMMAND: &[u8] = b"*3\r\n$5\r\nRPUSH\r\n$4\r\nlist\r\n$4\r\ntorn\r\n";

type Change = fn(&mut Vec<u8>);

fn filled(builder: &Builder) -> Members {
    let group = builder.members(3);
    fill(&group, 0);
    group
}

fn fill(group: &Members, round: usize) {
    let mut client = group.servers[group.settle()].connect();
    for n in round * WRITES + 1..=(round + 1) * WRITES {
        client.expect(&format!("RPUSH list item{n}"), &format!("(integer) {n}"));
    }
}

#[track_caller]
fn assert_whole(group: &Members, writes: usize) {
    group.settle();
    for member in &group.servers {
        let length = wait::until_some("a read", || Some(member.read("LLEN list")).filter(|it| !it.is_error()));
        assert_eq!(length.to_string(), format!("(integer) {writes}"));
        member.wait_for_info("group_damaged_files", "");
    }
}

fn crash(group: &mut Members) {
    group.servers.iter().for_each(|member| member.signal("STOP"));
    group.servers.iter_mut().for_each(Server::kill);
}

/// Changes the newest file with this suffix. Returns its path and its new contents.
fn edit(member: &Server, suffix: &str, change: impl FnOnce(&mut Vec<u8>)) -> (PathBuf, Vec<u8>) {
    let entries = ["", "appendonlydir"].into_iter().flat_map(|name| fs::read_dir(member.file(name))).flatten();
    let paths = entries.map(|entry| entry.unwrap().path()).filter(|path| path.to_str().unwrap().ends_with(suffix));
    let path = paths.max_by_key(|path| path.metadata().unwrap().modified().unwrap()).unwrap();
    let mut bytes = fs::read(&path).unwrap();
    change(&mut bytes);
    fs::write(&path, &bytes).unwrap();
    (path, bytes)
}

fn replace(bytes: &mut Vec<u8>, old: &str, new: &str) {
    let at = bytes.windows(old.len()).position(|it| it == old.as_bytes()).unwrap();
    bytes.splice(at..at + old.len(), new.bytes());
}

fn halve(bytes: &mut Vec<u8>) {
    bytes.truncate(bytes.len() / 2 - 3);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn three_torn_tails_lose_no_acknowledged_write() {
    e2e::rubellite_only!("groups");
    let tails: [Change; 5] = [
        |aof| aof.extend(&COMMAND[..20]),
        |aof| aof.extend([0; 5000]),
        |aof| aof.extend([b"*1\r\n$5\r\nMULTI\r\n", COMMAND].concat()),
        |aof| aof.extend((0..=255).rev()),
        |aof| aof.extend([&vec![0; 4096 - aof.len() % 4096][..], b"end of a value\r\n", COMMAND].concat()),
    ];
    let mut group = Builder::ours().members(3);
    for (round, tear) in tails.into_iter().enumerate() {
        fill(&group, round);
        crash(&mut group);
        for member in &mut group.servers {
            let (_, torn) = edit(member, "incr.aof", tear);
            member.boot();
            assert!(torn.ends_with(&fs::read(member.file("aof-tail.damaged")).unwrap()));
        }
        assert_whole(&group, (round + 1) * WRITES);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_tail_that_may_be_damage_stays_in_doubt_until_the_copy_is_compared() {
    e2e::rubellite_only!("groups");
    let tails: [(Change, bool); 2] = [
        (|aof| aof.extend([b"#LEN:28\r\n", &COMMAND[..20]].concat()), false),
        (|aof| aof.extend([b"#LEN:24\r\n", COMMAND, b"#SUM:1 0 2 3\r\n"].concat()), true),
    ];
    let mut group = filled(&Builder::ours());
    for (tail, is_doubtful) in tails {
        crash(&mut group);
        let member = &mut group.servers[0];
        let state = member.file(&format!("durability-{}.state", member.port()));
        let has_mark = || fs::read_to_string(&state).unwrap().contains("doubtful");
        edit(member, "incr.aof", tail);
        for _ in 0..2 {
            member.boot();
            member.wait_for_info("durability_member", "1");
            member.kill();
            assert_eq!(has_mark(), is_doubtful);
        }
        group.servers.iter_mut().for_each(Server::boot);
        assert_whole(&group, WRITES);
        wait::until_some("the end of the doubt", || (!has_mark()).then_some(()));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_damaged_primary_sets_its_files_aside_and_refills() {
    e2e::rubellite_only!("groups");
    let mut group = filled(&Builder::ours());
    group.servers[group.primary()].connect().expect("ACL SETUSER app on >secret", "OK");
    let faults: [(&str, Change); 5] = [
        ("incr.aof", |aof| replace(aof, "RPUSH", "RPUSX")),
        ("base.rdb", |base| base[9] = 99),
        ("manifest", |manifest| manifest.fill(0)),
        ("group.state", halve),
        ("shared.state", halve),
    ];
    for (suffix, change) in faults {
        let primary = group.primary();
        let member = &mut group.servers[primary];
        member.kill();
        let (path, bytes) = edit(member, suffix, change);
        let aside = member.file("damaged-files");
        fs::create_dir_all(&aside).and_then(|()| fs::write(aside.join("earlier"), "text")).unwrap();
        fs::File::create(member.file("dump.rdb")).unwrap().set_len(2 << 30).unwrap();
        member.boot();
        member.wait_for_log(&format!("{suffix} is damaged"));
        member.wait_for_log("damaged-files. These did not fit there, and are deleted: dump.rdb");
        assert_whole(&group, WRITES);
        assert_eq!(fs::read(aside.join(path.file_name().unwrap())).unwrap(), bytes);
        assert!(!aside.join("earlier").exists() && !aside.join("dump.rdb").exists());
    }
    crash(&mut group);
    fs::remove_file(group.servers[0].file("appendonlydir/appendonly.aof.manifest")).unwrap();
    group.servers.iter_mut().for_each(Server::boot);
    group.servers[0].wait_for_log("manifest is damaged: it is missing");
    assert_whole(&group, WRITES);
    group.servers.iter().for_each(|member| member.connect().expect("AUTH app secret", "OK"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn damaged_members_keep_their_files_until_one_is_repaired() {
    e2e::rubellite_only!("groups");
    let mut group = filled(&Builder::ours().config("durability-recovery automatic"));
    crash(&mut group);
    let (good, faults) = ("$6\r\nitem20", ["?6\r\nitem20", "$999999\r\nitem20", "$5\r\nitem20"]);
    let mut files = Vec::new();
    for (member, bad) in group.servers.iter_mut().zip(faults) {
        files.push(edit(member, "incr.aof", |aof| replace(aof, good, bad)));
        files.push(edit(member, "manifest", |_| ()));
        member.boot();
    }
    for member in &group.servers {
        member.wait_for_info("group_reason", "damaged");
        member.wait_for_log("check-aof --fix");
        member.wait_for_log("so the group waits");
        assert!(member.info("group_damaged_files").ends_with("incr.aof") && !member.log().contains("backup"));
        for line in ["LLEN list", "SAVE", "BGREWRITEAOF", "PSYNC ? -1", "DURABILITY FORCE", "CONFIG SET appendonly no"]
        {
            assert!(member.run(line).to_string().contains("LOADING"), "{line}");
        }
    }
    assert!(group.servers[0].shut_down("SAVE").success());
    assert!(files.iter().all(|(path, bytes)| fs::read(path).unwrap() == *bytes));
    edit(&group.servers[0], "incr.aof", |aof| replace(aof, faults[0], good));
    group.servers[0].boot();
    assert_whole(&group, WRITES);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_group_is_founded_beside_a_damaged_snapshot() {
    e2e::rubellite_only!("groups");
    let mut group = Builder::ours().plan_members(3);
    let (dump, address) = (group.servers[1].file("dump.rdb"), group.servers[1].address().to_string());
    fs::write(&dump, "REDIS0011\0\x03ke").unwrap();
    group.servers.iter_mut().for_each(Server::boot);
    for member in &group.servers {
        member.wait_for_log(&format!("the state is waiting. Reason: damaged {address}"));
    }
    assert!(group.servers[1].shut_down("SAVE").success());
    assert_eq!(fs::read(&dump).unwrap(), b"REDIS0011\0\x03ke");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_damaged_shared_state_revives_no_user() {
    e2e::rubellite_only!("groups");
    for builder in [Builder::ours(), Builder::ours().shared("between")] {
        let mut group = filled(&builder.config("user former on >secret +@all"));
        group.servers[group.primary()].connect().expect("ACL DELUSER former", "(integer) 1");
        let admits = |it: &Server| !Connection::open(it.port()).unwrap().run("AUTH former secret").is_error();
        crash(&mut group);
        edit(&group.servers[0], "shared.state", halve);
        group.servers[0].boot();
        assert_eq!(group.servers[0].info("group_damaged_files"), "shared.state");
        assert!(!admits(&group.servers[0]));
        group.servers[1..].iter_mut().for_each(Server::boot);
        assert_whole(&group, WRITES);
        assert!(!group.servers.iter().any(admits));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn files_of_a_later_release_stop_the_start_and_altered_data_are_not_served() {
    e2e::rubellite_only!("groups");
    let mut group = filled(&Builder::ours());
    let replica = (group.primary() + 1) % 3;
    crash(&mut group);
    let member = &mut group.servers[replica];
    let changes: [(&str, Change); 3] = [
        ("base.rdb", |base| base[..9].copy_from_slice(b"REDIS0999")),
        ("incr.aof", |aof| aof.extend(b"*1\r\n$6\r\nFUTURE\r\n")),
        ("group.state", |it| *it = statefile::Envelope { version: 99, ..statefile::GROUP.envelope() }.seal("").into()),
    ];
    for (suffix, change) in changes {
        let (path, intact) = edit(member, suffix, |_| ());
        edit(member, suffix, change);
        member.spawn();
        assert_eq!(member.wait_for_end().code(), Some(1), "{suffix}");
        fs::write(path, intact).unwrap();
    }
    let (path, altered) = edit(member, "incr.aof", |aof| replace(aof, "item20", "itemXX"));
    member.boot();
    member.wait_for_log("Reason: unreachable");
    assert!(member.run("LINDEX list 19").is_error());
    assert_eq!(member.info("group_damaged_files"), "appendonlydir");
    let kept = member.file("damaged-files").join(path.file_name().unwrap());
    (1..3).for_each(|step| group.servers[(replica + step) % 3].boot());
    assert_whole(&group, WRITES);
    assert!(fs::read(kept).expect("the altered file is kept").starts_with(&altered));
    group.servers[replica].wait_for_log("fails its digest");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_stale_copy_does_not_replace_damaged_members() {
    e2e::rubellite_only!("groups");
    let mut group = filled(&Builder::ours().config("durability-recovery automatic"));
    let primary = group.primary();
    group.servers.swap(0, primary);
    group.servers[2].kill();
    group.servers[0].connect().expect("SET later 1", "OK");
    for member in &mut group.servers[..2] {
        member.kill();
        edit(member, "manifest", |manifest| manifest.fill(0));
    }
    group.servers.iter_mut().for_each(Server::boot);
    group.servers[2].wait_for_log("no in-sync member has loaded its data");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn damaged_data_from_elsewhere_are_not_replaced() {
    e2e::rubellite_only!("groups");
    let mut group = filled(&Builder::ours());
    let replica = (group.primary() + 1) % 3;
    let member = &mut group.servers[replica];
    member.kill();
    fs::remove_dir_all(member.folder()).and_then(|()| fs::create_dir(member.folder())).unwrap();
    fs::write(member.file("dump.rdb"), "REDIS0011\0\x03ke").unwrap();
    member.boot();
    member.wait_for_info("group_reason", "other-data");
    assert!(member.file("dump.rdb").exists());
}
