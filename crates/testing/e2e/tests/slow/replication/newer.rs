//! Commands and options of ours that a peer does not have: what they come to is journalled in words that it knows.

use std::collections::BTreeSet;

use e2e::workload::{Workload, foundation};
use e2e::{Program, Server, dataset};

#[test]
fn a_replica_without_a_command_ends_with_the_same_data() {
    for (seed, peer) in (1..).zip(Program::peers()) {
        let ours = Server::start_program(&Program::ours(), &[]);
        let theirs = Server::start_program(&peer, &[]);
        let knows = |server: &Server, name: &str| dataset::knows(&mut server.connect(), name);
        let common: BTreeSet<&str> =
            Workload::new(0, |name| knows(&theirs, name)).forms().iter().map(|form| form.text).collect();
        theirs.follow(ours.port());
        let mut client = ours.connect();
        client.pipeline(&foundation()).unwrap();
        // Vectors, arrays and member TTLs cannot be propagated as older commands.
        let has_words =
            |name: &str| !["V", "AR", "SADDEX", "SEXPIRE", "SPEXPIRE"].iter().any(|start| name.starts_with(start));
        let of_ours =
            |seed| Workload::strict(seed, |name| has_words(name) && knows(&ours, name)).only(|form| !form.blocks());
        let (mut newer, mut any) = (of_ours(seed).only(|form| !common.contains(form.text)), of_ours(seed));
        assert!(newer.forms().len() > 20, "{} has nearly everything", peer.name);
        for _ in 0..20 {
            let commands: Vec<_> =
                (0..60).flat_map(|_| [newer.any().words, newer.any().words, any.any().words]).collect();
            client.pipeline(&commands).unwrap();
        }
        dataset::wait_until_equal(&ours, &theirs);
        let said = theirs.log();
        assert!(!said.contains("unknown command"), "{} was sent what it does not know:\n{said}", peer.name);
    }
}
