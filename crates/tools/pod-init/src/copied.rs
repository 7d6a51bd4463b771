//! A volume that was copied from another deployment, as by a backup tool that maps namespaces.
//!
//! A volume belongs to the host name that its configuration announces: `<group>-<member>.<group>-pods.<namespace>.svc.<domain>`.
//! A copy keeps its data and its role, and loses every address and ID with which it could reach the original or pass for it.

use std::path::Path;

use aof::position::{self, Position};
use runtime::files;
use sha2::{Digest, Sha256};

use super::error::Error;
use super::read_optional;

/// The host name of one of the operator's pods.
#[derive(Clone, Copy)]
struct Host<'a> {
    group: &'a str,
    /// Such as `-shard-0-1`.
    member: &'a str,
    domain: &'a str,
}

impl<'a> Host<'a> {
    fn parse(word: &'a str) -> Option<Host<'a>> {
        let (pod, domain) = word.trim_matches('"').split_once('.')?;
        let group = domain.split('.').next()?.strip_suffix("-pods")?;
        Some(Host { group, member: pod.strip_prefix(group)?, domain })
    }
}

/// The same member of the deployment of `own`. Any other word is left alone.
fn local_host(word: &str, own: &str) -> String {
    match Host::parse(word).zip(Host::parse(own)) {
        Some((host, own)) => format!("{}{}.{}", own.group, host.member, own.domain),
        None => word.to_owned(),
    }
}

/// A learned line of a configuration, with the names of this deployment.
pub fn local_line(line: &str, own: &str, group: &str) -> String {
    let mut words: Vec<String> = line.split(' ').map(|word| local_host(word, own)).collect();
    // Only lines about the Sentinel itself have fewer words.
    if let [directive, _, name, _, ..] = &mut words[..]
        && directive == "sentinel"
    {
        *name = group.to_owned();
    }
    words.join(" ")
}

/// Gives a volume of `former` the identity of `own`. It can be repeated after an interruption.
pub fn take_over(directory: &Path, former: &str, own: &str, is_cluster: bool) -> Result<(), Error> {
    if local_host(former, own) != own {
        return Err(Error::VolumeOfOtherMember(former.to_owned()));
    }
    eprintln!("The volume is a copy of that of {former}, and gets a new identity");
    identity::reset_directory(directory, is_cluster, false).map_err(Error::Identity)?;
    mark_replicated_aof(directory)?;
    let current = directory.join("nodes.conf");
    for path in [statefile::NODES_PREVIOUS.beside(&current), current] {
        let Some(text) = read_optional(&path)? else { continue };
        let text = String::from_utf8_lossy(&text);
        if !text.split([' ', ',']).any(|word| word == own) {
            let lines: String = text.split_inclusive('\n').map(|line| node_line(line, own)).collect();
            files::replace(&path, lines.as_bytes()).map_err(Error::of(&path))?;
        }
    }
    Ok(())
}

/// Without its position file, a primary's AOF would pass for one that began empty and was never replicated. The copied
/// replicas would then refuse to sync from it, although none of them can replace it.
fn mark_replicated_aof(directory: &Path) -> Result<(), Error> {
    let path = statefile::POSITION.beside(&directory.join("appendonlydir/appendonly.aof"));
    let former = read_optional(&statefile::FORMER.beside(&path))?;
    match former.is_some_and(|former| Position::parse(&former).is_none_or(|position| !position.is_local)) {
        true => files::replace(&path, position::COPIED).map_err(Error::of(&path)),
        false => Ok(()),
    }
}

/// A line of `nodes.conf` without IP address or checksum. The nodes find each other by their host names.
fn node_line(line: &str, own: &str) -> String {
    let line = new_ids(line, own);
    let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    if let Some(at) = words.windows(2).position(|pair| pair[0] == "checksum") {
        words.drain(at..at + 2);
    } else if let [first, place, ..] = &mut words[..]
        && first != "vars"
    {
        let (address, rest) = place.split_once(',').unwrap_or((place, ""));
        let ports = &address[address.rfind(':').unwrap_or(0)..];
        let fields = rest.split(',').map(|field| local_host(field, own));
        *place = [ports.to_owned()].into_iter().chain(fields).collect::<Vec<_>>().join(",");
    }
    words.join(" ")
}

/// Replaces each node or shard ID by a hash of it and the deployment's domain, so that all pods of the copy derive the same one.
fn new_ids(line: &str, own: &str) -> String {
    const ID_LENGTH: usize = 40;
    let domain = own.split_once('.').unwrap_or_default().1;
    let is_separator = |c: char| !c.is_ascii_hexdigit();
    let replace = |piece: &str| match piece.trim_end_matches(is_separator) {
        id if id.len() == ID_LENGTH => {
            let hash = Sha256::digest(format!("{id} {domain}"));
            base16ct::lower::encode_string(&hash[..ID_LENGTH / 2]) + &piece[ID_LENGTH..]
        }
        _ => piece.to_owned(),
    };
    line.split_inclusive(is_separator).map(replace).collect()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use super::*;

    const OWN: &str = "copy-shard-0-0.copy-pods.staging.svc.local";
    const FORMER: &str = "db-shard-0-0.db-pods.production.svc.local";

    #[test]
    fn learned_lines_name_only_this_deployment() {
        for (line, local) in [
            (format!("replicaof \"{FORMER}\" 1"), format!("replicaof {OWN} 1")),
            (format!("sentinel monitor \"db\" {FORMER} 1 2"), format!("sentinel monitor copy {OWN} 1 2")),
            ("sentinel current-epoch 4".into(), "sentinel current-epoch 4".into()),
            ("replicaof redis.example 1".into(), "replicaof redis.example 1".into()),
        ] {
            assert_eq!(local_line(&line, OWN, "copy"), local);
        }
    }

    #[test]
    fn a_copied_node_keeps_its_slots_and_nothing_that_leads_to_the_original() {
        let (directory, [a, b]) = (tempfile::tempdir().unwrap(), ["a", "b"].map(|digit| digit.repeat(40)));
        let nodes = format!(
            "{a} 10.0.0.1:1@2,{FORMER},shard-id={a} myself,master - 0 0 1 connected 0-9 [9->-{b}]\n\
             {b} fd00::2:1@2,db-shard-0-1.db-pods.production.svc.local slave {a} 0 0 1 connected\n\
             vars checksum 00ff currentEpoch 1 lastVoteEpoch 0\n"
        );
        for name in ["nodes.conf", "nodes.conf.previous", "durability-1.state", "archive.id"] {
            fs::write(directory.path().join(name), &nodes).unwrap();
        }
        let [a, b] = [a, b].map(|id| new_ids(&id, "other.copy-pods.staging.svc.local"));
        let expected = format!(
            "{a} :1@2,{OWN},shard-id={a} myself,master - 0 0 1 connected 0-9 [9->-{b}]\n\
             {b} :1@2,copy-shard-0-1.copy-pods.staging.svc.local slave {a} 0 0 1 connected\n\
             vars currentEpoch 1 lastVoteEpoch 0\n"
        );
        assert!(!nodes.contains(&a) && a != b);
        for _ in 0..2 {
            take_over(directory.path(), FORMER, OWN, true).unwrap();
            let read = |name| fs::read_to_string(directory.path().join(name)).ok();
            assert_eq!([read("nodes.conf"), read("nodes.conf.previous")], [(); 2].map(|()| Some(expected.clone())));
            assert_eq!([read("durability-1.state"), read("archive.id")], [None, None]);
        }
    }

    #[test]
    fn a_copied_aof_loses_its_position_but_stays_replicated() {
        for is_local in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("appendonlydir/appendonly.aof.position");
            let (id, stream) = ([b'a'; 40], Default::default());
            let position =
                Position { id, second: None, stream, before: None, checkpoints: Vec::new(), key: None, is_local };
            fs::create_dir(path.parent().unwrap()).and_then(|()| fs::write(&path, position.to_bytes())).unwrap();
            for _ in 0..2 {
                take_over(directory.path(), FORMER, OWN, false).unwrap();
                assert_eq!(fs::read(&path).ok().as_deref(), (!is_local).then_some(position::COPIED));
            }
        }
    }

    #[test]
    fn the_volume_of_another_member_is_refused() {
        let result = take_over(Path::new("/absent"), "copy-shard-1-0.copy-pods.staging.svc.local", OWN, true);
        assert_matches!(result, Err(Error::VolumeOfOtherMember(_)));
    }
}
