//! An extended TTL can reach a site before the elements that it protects: they have expired there, or come from a third
//! site. Clients that create or empty the key meanwhile must not make those elements expire.

use std::sync::Arc;

use proptest::prelude::*;
use resp::value::Value;

use super::node::{Node, Time};

/// For each type: adds an element, and removes it.
const TYPES: [(&str, &str); 4] =
    [("HSET k $ v", "HDEL k $"), ("SADD k $", "SREM k $"), ("ZADD k 1 $", "ZREM k $"), ("RPUSH k $", "LREM k 0 $")];

const CREATOR: usize = 0;
const EXTENDER: usize = 1;
const THIRD: usize = 2;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Of another element than the extended one.
    Add(usize),
    Remove(usize),
    /// A round without the changes that came from the remaining site.
    SendOwn(usize, usize),
    SendAll(usize, usize),
    PassFirstDeadline,
}

use Step::*;

fn step() -> impl Strategy<Value = Step> {
    let link = || (0..3usize, 1..3usize).prop_map(|(from, distance)| (from, (from + distance) % 3));
    prop_oneof![
        3 => (0..3usize).prop_map(Add),
        2 => (0..3usize).prop_map(Remove),
        4 => link().prop_map(|(from, to)| SendOwn(from, to)),
        1 => link().prop_map(|(from, to)| SendAll(from, to)),
        1 => Just(PassFirstDeadline),
    ]
}

struct Sites {
    time: Arc<Time>,
    nodes: [Node; 3],
    commands: (&'static str, &'static str),
}

impl Sites {
    fn new(commands: (&'static str, &'static str)) -> Self {
        let time = Arc::default();
        let mut sites = Sites { nodes: [1, 2, 3].map(|seed| Node::new(&time, seed)), time, commands };
        sites.nodes.iter_mut().for_each(|node| node.marks_direct = true);
        sites
    }

    /// The creator has added `f` with a short TTL. Only the extender has received it, and has extended it.
    fn extended(commands: (&'static str, &'static str)) -> Self {
        let mut sites = Sites::new(commands);
        sites.nodes[CREATOR].say(&commands.0.replace('$', "f"));
        sites.nodes[CREATOR].say("PEXPIRE k 100");
        sites.run(&[SendAll(CREATOR, EXTENDER)]);
        assert_eq!(sites.nodes[EXTENDER].say("EXPIRE k 3600"), Value::Integer(1));
        sites
    }

    fn run(&mut self, steps: &[Step]) {
        for step in steps {
            match *step {
                Add(site) => _ = self.nodes[site].say(&self.commands.0.replace('$', "g")),
                Remove(site) => _ = self.nodes[site].say(&self.commands.1.replace('$', "g")),
                PassFirstDeadline => self.time.pass(2000),
                SendOwn(from, to) | SendAll(from, to) => {
                    let [from, to] = self.nodes.get_disjoint_mut([from, to]).unwrap();
                    let messages = match step {
                        SendOwn(..) => from.own_changes_for(to.site.writer()),
                        _ => from.everything(usize::MAX),
                    };
                    messages.iter().for_each(|(_, message)| to.merge(message));
                    to.note_cut(from);
                }
            }
        }
    }

    fn converge(&mut self) {
        self.run(&[SendAll(0, 2), SendAll(2, 1), SendAll(1, 0)].repeat(3));
    }
}

fn assert_extension_survives(steps: &[Step]) {
    // If one write is removed again and another creates the key, `f` becomes part of a new key that has no TTL.
    let may_recreate = steps.iter().any(|step| matches!(step, Remove(CREATOR | THIRD)))
        && steps.iter().filter(|step| matches!(step, Add(_))).count() > 1;
    for commands in TYPES {
        let mut sites = Sites::extended(commands);
        let deadline = sites.nodes[EXTENDER].say("PEXPIRETIME k");
        sites.run(steps);
        sites.run(&[PassFirstDeadline]);
        // This drops the expired key.
        sites.nodes[CREATOR].say(&commands.1.replace('$', "absent"));
        sites.converge();
        for node in &mut sites.nodes {
            let found = node.say("PEXPIRETIME k");
            assert!(found == deadline || may_recreate && found == Value::Integer(-1), "{commands:?}: {found:?}");
            assert_eq!(node.say(&commands.1.replace('$', "f")), Value::Integer(1), "{commands:?}");
        }
    }
}

#[test]
fn a_third_site_that_creates_the_key_keeps_the_extension() {
    assert_extension_survives(&[SendOwn(EXTENDER, THIRD), Add(THIRD)]);
}

#[test]
fn a_third_site_that_empties_the_key_keeps_the_extended_elements() {
    assert_extension_survives(&[SendOwn(EXTENDER, THIRD), Add(THIRD), Remove(THIRD)]);
}

#[test]
fn a_site_that_empties_the_key_after_its_expiry_keeps_the_extended_elements() {
    assert_extension_survives(&[PassFirstDeadline, Add(CREATOR), SendOwn(EXTENDER, CREATOR), Remove(CREATOR)]);
}

#[test]
fn an_extension_that_was_shortened_restores_nothing() {
    for site in [CREATOR, THIRD] {
        let mut sites = Sites::extended(TYPES[0]);
        sites.run(&[SendAll(EXTENDER, site)]);
        sites.nodes[site].say("PEXPIRE k 10");
        // Creating the key again replaces the short deadline in the head.
        sites.run(&[PassFirstDeadline, Add(CREATOR), Add(THIRD)]);
        sites.converge();
        assert_eq!(sites.nodes.map(|mut node| node.say("HEXISTS k f")), [0; 3].map(Value::Integer), "{site}");
    }
}

#[test]
fn a_third_site_that_creates_the_key_keeps_a_relayed_ttl() {
    let mut sites = Sites::new(TYPES[0]);
    sites.nodes[CREATOR].say("HSET k f v");
    sites.nodes[CREATOR].say("EXPIRE k 50");
    sites.run(&[SendAll(CREATOR, EXTENDER), Add(EXTENDER), Remove(EXTENDER), SendOwn(EXTENDER, THIRD), Add(THIRD)]);
    sites.converge();
    assert_eq!(sites.nodes.map(|mut node| node.say("TTL k")), [50; 3].map(Value::Integer));
}

#[test]
fn a_new_key_does_not_get_the_ttl_of_a_deleted_one() {
    for (site, delete) in [(CREATOR, "DEL k"), (CREATOR, "HDEL k f"), (THIRD, "DEL k"), (THIRD, "HDEL k f")] {
        for is_concurrent in [false, true] {
            let mut sites = Sites::extended(TYPES[0]);
            sites.run(&[SendAll(CREATOR, THIRD)]);
            if !is_concurrent {
                sites.run(&[SendAll(EXTENDER, site)]);
            }
            sites.nodes[site].say(delete);
            sites.run(&[SendAll(EXTENDER, site), Add(site)]);
            sites.converge();
            assert_eq!(sites.nodes.map(|mut node| node.say("TTL k")), [-1; 3].map(Value::Integer), "{site} {delete}");
        }
    }
}

/// For each type: creates the key, removes all of it, and creates it again.
const LIVES: [[&str; 3]; 7] = [
    ["HSET k f v", "HDEL k f", "HSET k g v"],
    ["HINCRBY k f 1", "HDEL k f", "HINCRBY k f 1"],
    ["SADD k f", "SPOP k", "SADD k f"],
    ["ZADD k 1 f", "ZPOPMIN k", "ZADD k 1 g"],
    ["RPUSH k f", "LPOP k", "RPUSH k g"],
    ["XADD k * f v", "UNLINK k", "XADD k * g v"],
    ["INCR k", "GETDEL k", "INCR k"],
];

#[test]
fn a_key_that_is_created_again_does_not_get_a_concurrent_ttl_of_the_deleted_one() {
    for [create, empty, create_again] in LIVES {
        for (site, delete) in [(CREATOR, "DEL k"), (CREATOR, empty), (THIRD, "DEL k"), (THIRD, empty)] {
            // Which site extends the key, which merges first, and whether the new key comes after the old deadline.
            for (extender, first, had_ttl) in
                [(1, 1, false), (1, site, true), (2 - site, 1, true), (2 - site, site, false)]
            {
                let mut sites = Sites::new(TYPES[0]);
                sites.nodes[CREATOR].say(create);
                had_ttl.then(|| sites.nodes[CREATOR].say("PEXPIRE k 100"));
                sites.converge();
                assert_eq!(sites.nodes[extender].say("EXPIRE k 50"), Value::Integer(1));
                sites.nodes[site].say(delete);
                sites.run(&[PassFirstDeadline]);
                sites.nodes[site].say(create_again);
                sites.run(&[SendAll(if first == extender { site } else { extender }, first)]);
                sites.converge();
                let ttls = sites.nodes.map(|mut node| node.say("TTL k"));
                assert_eq!(ttls, [-1; 3].map(Value::Integer), "{create}; {delete} at {site}; {extender} {first}");
            }
        }
    }
}

#[test]
fn a_key_that_is_created_again_keeps_the_ttls_that_were_set_for_a_new_key() {
    for [create, _, create_again] in LIVES {
        for (own, other) in [(&["EXPIRE k 10"][..], &["EXPIRE k 50"][..]), (&[], &["DEL k", create, "EXPIRE k 10"])] {
            let mut sites = Sites::new(TYPES[0]);
            sites.nodes[CREATOR].say(create);
            sites.converge();
            other.iter().for_each(|line| _ = sites.nodes[EXTENDER].say(line));
            ["DEL k", create_again].iter().chain(own).for_each(|line| _ = sites.nodes[CREATOR].say(line));
            sites.converge();
            assert_eq!(sites.nodes.map(|mut node| node.say("TTL k")), [10; 3].map(Value::Integer), "{create} {own:?}");
        }
    }
}

#[test]
fn a_new_key_does_not_get_the_ttl_of_a_deleted_one_while_its_site_catches_up() {
    let mut sites = Sites::extended(TYPES[0]);
    let [creator, extender, _] = &mut sites.nodes;
    creator.say("DEL k");
    extender.everything(usize::MAX).iter().for_each(|(_, message)| creator.merge(message));
    sites.run(&[Add(CREATOR)]);
    sites.converge();
    assert_eq!(sites.nodes.map(|mut node| node.say("TTL k")), [-1; 3].map(Value::Integer));
}

#[test]
fn a_new_key_does_not_get_the_ttl_of_an_emptied_one_while_a_link_lags() {
    let mut sites = Sites::extended(TYPES[0]);
    sites.run(&[SendAll(EXTENDER, THIRD)]);
    assert_eq!(sites.nodes[THIRD].say("HDEL k f"), Value::Integer(1));
    sites.run(&[Add(THIRD)]);
    sites.converge();
    assert_eq!(sites.nodes.map(|mut node| node.say("TTL k")), [-1; 3].map(Value::Integer));
}

#[test]
fn an_expired_element_that_arrives_after_the_key_was_created_and_emptied_stays_hidden() {
    let mut sites = Sites::new(TYPES[0]);
    sites.nodes[CREATOR].say("HSET k f v");
    sites.nodes[CREATOR].say("PEXPIRE k 100");
    sites.run(&[SendAll(CREATOR, EXTENDER), Add(EXTENDER), Remove(EXTENDER), SendOwn(EXTENDER, THIRD)]);
    sites.run(&[PassFirstDeadline, Add(THIRD), Remove(THIRD), SendAll(CREATOR, THIRD)]);
    assert_eq!(sites.nodes[THIRD].say("EXISTS k"), Value::Integer(0));
}

proptest! {
    #[test]
    fn writes_to_other_elements_keep_the_extension(steps in prop::collection::vec(step(), 1..16)) {
        assert_extension_survives(&steps);
    }
}
