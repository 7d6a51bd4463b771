//! The units and the scripts of the Debian package, on a directory that stands for the host.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

const UTILS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../utils");

fn put(root: &Path, path: &str, text: &str) {
    std::fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
    std::fs::write(root.join(path), text).unwrap();
}

fn unit(name: &str) -> String {
    std::fs::read_to_string(format!("{UTILS}/systemd/{name}.service")).unwrap()
}

#[test]
fn a_unit_leaves_the_data_directory_to_the_configuration() {
    for (name, directory) in [("rubellite", ""), ("rubellite@", "/%i")] {
        let text = unit(name);
        assert!(
            !text.contains("--dir") && text.contains(&format!("\nWorkingDirectory=/var/lib/rubellite{directory}\n"))
        );
    }
}

#[test]
#[cfg(target_os = "linux")]
fn an_upgrade_keeps_the_data_directory_of_a_server_whose_dir_line_had_no_effect() {
    let host = tempfile::tempdir().unwrap();
    let root = host.path();
    for (name, text) in [
        ("rubellite", "port 1\nDIR /var/lib/redis\n"),
        ("plain", "port 2\n"),
        ("rewritten", "dir \"/var/lib/rubellite/rewritten\"\n"),
        ("including", "include /etc/rubellite/rubellite.conf\n"),
    ] {
        put(root, &format!("etc/rubellite/{name}.conf"), text);
        put(root, &format!("var/lib/rubellite/{}/dump.rdb", name.replace("rubellite", ".")), "");
    }
    put(root, "etc/rubellite/never-started.conf", "dir /srv\n");
    put(root, "lib/systemd/system/rubellite.service", "ExecStart=rubellite server --dir /var/lib/rubellite\n");
    // No real dpkg runs. 0.9.0 is not below the oldest release, and any other comparison holds.
    put(root, "bin/dpkg", "#!/bin/sh\n[ \"$3\" != lt ]\n");
    symlink("/bin/true", root.join("bin/dpkg-divert")).unwrap();
    let upgrade = || {
        let script = "chmod +x bin/dpkg; PATH=$PWD/bin:$PATH sh $0/debian/preinst upgrade 0.9.0 >/dev/null
                      grep -rs 'ExecStart=/' etc/systemd | sed 's/\\.service.* --dir//' | LC_ALL=C sort; rm -rf etc/systemd";
        let mut command = Command::new("sh");
        command.args(["-ec", script, UTILS]).current_dir(root).env("DPKG_ROOT", root);
        e2e::Output::of(command).success().replace("etc/systemd/system/", "")
    };
    assert_eq!(upgrade(), "rubellite /var/lib/rubellite\nrubellite@including /var/lib/rubellite/including\n");
    put(root, "lib/systemd/system/rubellite.service", &unit("rubellite"));
    assert_eq!(upgrade(), "", "a later upgrade");
}

#[test]
#[cfg(target_os = "linux")]
fn an_upgrade_from_before_the_oldest_release_is_refused_before_any_change() {
    let host = tempfile::tempdir().unwrap();
    let is_older = format!("#!/bin/sh\n[ \"$2 $3 $4\" = '0.8.0 lt {}' ]\n", discovery::release::OLDEST);
    put(host.path(), "bin/dpkg", &is_older);
    put(host.path(), "bin/dpkg-divert", "#!/bin/sh\necho diverted\n");
    let preinst = |arguments: &str| {
        let script = format!("chmod +x bin/*; PATH=$PWD/bin:$PATH sh $0/debian/preinst {arguments}");
        let mut command = Command::new("sh");
        command.args(["-ec", &script, UTILS]).current_dir(host.path()).env("DPKG_ROOT", host.path());
        e2e::Output::of(command)
    };
    let refusal = preinst("upgrade 0.8.0");
    assert!(!refusal.status.success() && refusal.stdout.is_empty(), "{refusal:?}");
    assert!(refusal.stderr.contains(&discovery::release::advice()), "{refusal:?}");
    // dpkg also names the version of a package that was removed and not purged.
    for arguments in ["upgrade 0.9.0", "install", "install 0.8.0"] {
        assert_eq!(preinst(arguments).success(), "diverted\n");
    }
}

#[test]
fn apt_removes_no_package_that_would_delete_the_data() {
    let host = tempfile::tempdir().unwrap();
    let is_allowed = |actions: &[&str]| {
        // The hook's input, in version 2 of APT's protocol.
        put(host.path(), "input", &format!("VERSION 2\nAPT::Architecture=amd64\n\n{}\n", actions.join("\n")));
        let mut command = Command::new(format!("{UTILS}/debian/apt-hook"));
        command.stdin(std::fs::File::open(host.path().join("input")).unwrap()).env("DPKG_ROOT", host.path());
        command.output().unwrap().status.success()
    };
    let removal = "redis-tools 5:7.0.15-1 > - **REMOVE**";
    let enabled = "etc/systemd/system/multi-user.target.wants/redis-server.service";
    put(host.path(), enabled, "");
    std::fs::create_dir_all(host.path().join("var/lib/redis/empty")).unwrap();
    assert!(is_allowed(&[removal]), "there are no data");
    put(host.path(), "var/lib/redis/appendonlydir/appendonly.aof.manifest", "");
    assert!(!is_allowed(&["redis-server 5:7.0.15-1 > - **REMOVE**", removal]));
    assert!(is_allowed(&[removal, "rubellite 0.9.0 > - **REMOVE**"]));
    assert!(is_allowed(&["redis-tools 5:7.0.15-1 < 5:7.0.15-2 /cache/redis-tools.deb", "vim 1 > - **REMOVE**"]));

    std::fs::remove_file(host.path().join(enabled)).unwrap();
    put(host.path(), "etc/rubellite/rubellite.conf", "# dir /var/lib/redis\ndir /var/lib/redis-adopted\n");
    assert!(is_allowed(&[removal]), "the data have been adopted");
    for (path, text) in [
        ("run/redis/redis-server.pid", "1"),
        ("etc/rubellite/other.conf", "dir /var/lib/redis\n"),
        ("etc/systemd/system/rubellite@.service.d/00-redis-layout.conf", "WorkingDirectory=/var/lib/redis/%i\n"),
    ] {
        put(host.path(), path, text);
        assert!(!is_allowed(&[removal]), "{path}");
        std::fs::remove_file(host.path().join(path)).unwrap();
    }
}
