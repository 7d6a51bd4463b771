//! A command for all nodes reaches all, or says that it did not.

use super::rig::Rig;

#[test]
fn a_change_names_the_replica_that_it_did_not_reach_unless_the_nodes_share_it() {
    for command in ["ACL SETUSER u", "CONFIG SET notify-keyspace-events Ex"] {
        for (shares, reply) in
            [("no", "-ERR The command was applied on some nodes, but failed on host:1:"), ("yes", "+OK")]
        {
            let mut rig = Rig::cluster(&[]);
            let client = rig.client();
            rig.set_primaries([4, 2, 3]);
            rig.fail(1);
            rig.send(client, &[command]);
            (2..=4).for_each(|server| rig.serve(server, &[command], "+OK"));
            rig.serve(4, &["CONFIG GET shared-config"], &format!("*2|$13|shared-config|${}|{shares}", shares.len()));
            assert!(rig.replies(client).starts_with(reply));
        }
    }
}

#[test]
fn no_other_directive_can_be_set_together_with_notifications() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["CONFIG SET notify-keyspace-events Ex maxmemory 1"]);
    assert!(rig.replies(client).contains("does not support"));
}

#[test]
fn a_library_reaches_a_primary_without_slots() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["FUNCTION LOAD code"]);
    (1..=4).for_each(|server| rig.serve(server, &["FUNCTION LOAD code"], "$3|app"));
    assert_eq!(rig.replies(client), "$3|app");
}

#[test]
fn subscribers_are_counted_on_replicas_too() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.set_primaries([4, 2, 3]);
    rig.send(client, &["PUBSUB NUMSUB n"]);
    (1..=4).for_each(|server| rig.serve(server, &["PUBSUB NUMSUB n"], "*2|$1|n|:1"));
    assert_eq!(rig.replies(client), "*2|$1|n|:4");
}

#[test]
fn a_keyless_script_runs_unless_it_could_succeed_on_part_of_the_data() {
    for (command, runs) in [
        ("EVAL return(1) 0", true),
        ("EVAL redis.call('PUBLISH','keys',1) 0", true),
        ("EVAL redis.call(ARGV[1]) 0 TIME", true),
        ("EVAL redis.call('GET','b') 0", true),
        ("EVAL redis.call('DEL',unpack(KEYS)) 0", true),
        ("EVAL pcall(unpack,{}) 0", true),
        ("EVAL redis.call(unpack(ARGV)) 0 PUBLISH c keys", true),
        ("EVAL redis.call('INFO','server') 0", true),
        ("EVAL redis.call('INFO','keyspace') 0", false),
        ("EVAL redis.pcall('DEL',KEYS[1]or'a') 0", false),
        ("EVAL redis.pcall('OBJECT','FREQ','a') 0", false),
        ("EVAL redis.call('TIME');redis.call('DB'..'SIZE') 0", false),
        ("EVAL ARGV[1]='DB'..'SIZE';redis.call(ARGV[1]) 0 TIME", false),
        ("EVAL _G['redis']['call']('DBSIZE') 0", false),
        ("EVAL redis.call('keys','*') 0", false),
        ("EVAL_RO server.call('SCAN',0) 0", false),
        ("EVAL redis.call(ARGV[1]) 0 FLUSHDB", false),
        ("EVAL redis.call('DB'..'SIZE') 0", false),
        ("EVAL redis.pcall('DEL',ARGV[1]) 0 a", false),
    ] {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        rig.send(client, &[command]);
        assert_eq!(
            (rig.requests(1) == [command], rig.replies(client).contains("declares no keys")),
            (runs, !runs),
            "{command}"
        );
    }
}

#[test]
fn a_script_with_keys_may_list_only_the_keys_of_its_hash_tag() {
    for (command, runs) in [
        ("EVAL redis.call('KEYS',KEYS[1]) 1 {b}*", true),
        ("EVAL redis.call('SCAN',0,'MATCH',ARGV[1]..'{b}'..x) 1 b p:", true),
        ("EVAL local\tp=KEYS[1]..':'local\tq=p..'*'redis.call('KEYS',q) 1 {b}", true),
        ("EVAL redis.call(x,KEYS[1]);redis.pcall('INFO') 1 b", true),
        ("EVAL redis.call(ARGV[1],KEYS[1]) 1 b GET", true),
        ("EVAL redis.call(ARGV[1],KEYS[1]) 1 b KEYS", false),
        ("EVAL redis.call('KEYS',KEYS[1]..'*') 1 b", false),
        ("EVAL redis.call('KEYS',KEYS[1]) 1 *{b}", false),
        ("EVAL redis.call('KEYS',ARGV[1]) 1 {b} {a}*", false),
        ("EVAL local\tp=KEYS[1];p='*'redis.call('KEYS',p) 1 {b}", false),
        ("EVAL redis.call('SCAN',0);f('MATCH',KEYS[1]) 1 {b}", false),
        ("EVAL redis.call('DBSIZE') 1 {b}", false),
        ("EVAL local\tok,r=pcall(redis.call,'keys','k*')\treturn\t#r 1 {b}", false),
        ("EVAL local\tfunction\tr(...)\treturn\tredis.call(...)\tend\treturn\t#r('keys','k*') 1 {b}", false),
        ("EVAL local\tcall,x=redis.call,1\treturn\t#call('keys','k*') 1 {b}", false),
        ("EVAL local\tc='keys'\treturn\t#redis.call(c,'k*') 1 {b}", false),
        ("EVAL local\ta={'keys','k*'}\treturn\t#redis.call(unpack(a)) 1 {b}", false),
        ("EVAL return\t#redis['call']('keys','k*') 1 {b}", false),
        ("EVAL local\tp=KEYS[1]\tand\tARGV[1]\tor\t'x'\treturn\t#redis.call('keys',p) 1 {b}", false),
        (
            "EVAL local\tp=KEYS[1]..'*'\tlocal\tfunction\tf(p)\treturn\t#redis.call('keys',p)\tend\treturn\tf('k*') 1 {b}",
            false,
        ),
        ("EVAL local\tp=KEYS[1]\tfor\t_,p\tin\tipairs(ARGV)\tdo\tredis.call('keys',p)\tend 1 {b}", false),
        ("EVAL redis.call('keys',KEYS[1]:sub(4)) 1 {b}", false),
        ("EVAL redis.call('keys',string.format('*%s',KEYS[1])) 1 {b}", false),
        ("EVAL redis.call('keys',string.format('%.0s*',KEYS[1])) 1 {b}", false),
        ("EVAL redis.call('keys',string.format('%s*',KEYS[1])) 1 {b}", true),
        ("EVAL pcall(redis.call,'keys',KEYS[1]..'*') 1 {b}", true),
        ("EVAL pcall(redis.call,'scan',0,'match',KEYS[1]..'*') 1 {b}", true),
        ("EVAL local\tp=KEYS[1]..'*'\tif\tp\tand\tx\tthen\tredis.call('keys',p)\tend 1 {b}", true),
        ("EVAL redis.call(x,KEYS[1],'keys',t['keys'],t.keys,p..'keys',x=='keys') 1 {b}", true),
        ("EVAL local\tfield='keys'\tredis.call('HGET',KEYS[1],field) 1 {b}", true),
        ("EVAL local\tk=KEYS[1]\tredis.call('keys',string.format('{%s}:%d*',k,1)) 1 b", true),
    ] {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        rig.send(client, &[command]);
        let seen = (rig.requests(1) == [command], rig.replies(client).contains("uses the whole keyspace"));
        assert_eq!(seen, (runs, !runs), "{command}");
    }
}

/// The reply to `FUNCTION LIST WITHCODE` for a function `f` that passes its key to this command.
fn library(command: &str) -> String {
    let code = format!("redis.register_function('f',function(keys)redis.call('{command}',keys[1])end)");
    format!("*1|*4|+functions|*1|*2|+name|$1|f|+library_code|${}|{code}", code.len())
}

#[test]
fn a_function_that_lists_keys_is_read_by_one_client_and_judged_at_each_call() {
    let mut rig = Rig::cluster(&[]);
    let (reader, other, call) = (rig.client(), rig.client(), "FCALL f 1 {a}*");
    rig.send(reader, &[call]);
    rig.serve(3, &["FUNCTION LIST WITHCODE"], &library("KEYS"));
    rig.serve(3, &[call], ":1");
    rig.send(other, &["FCALL f 1 a"]);
    assert!(rig.replies(other).contains("uses the whole keyspace"));

    rig.pass(1000);
    rig.send(reader, &[call]);
    rig.send(other, &["FCALL f 1 a"]);
    assert!(rig.replies(other).contains("uses the whole keyspace"));
    rig.serve(3, &["FUNCTION LIST WITHCODE"], &library("GET"));
    rig.serve(3, &[call], ":2");
    rig.send(other, &["FCALL f 1 a"]);
    rig.serve(3, &["FCALL f 1 a"], ":3");
}

#[test]
fn the_code_of_a_function_with_keys_is_read_once_in_a_while() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    for reply in [library("GET"), "-NOPERM no".to_owned()] {
        rig.send(client, &["FCALL f 1 a", "FCALL f 1 a"]);
        rig.serve(3, &["FUNCTION LIST WITHCODE"], &reply);
        rig.serve(3, &["FCALL f 1 a", "FCALL f 1 a"], ":1|:2");
        assert_eq!(rig.replies(client), ":1|:2");
        rig.pass(1000);
    }
    rig.send(client, &["FCALL f 1 a"]);
    rig.serve(3, &["FUNCTION LIST WITHCODE"], &library("KEYS"));
    assert!(rig.replies(client).contains("uses the whole keyspace"));
}

#[test]
fn a_command_for_all_shards_is_refused_under_a_name_that_the_proxy_was_not_given() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["LISTKEYS *"]);
    rig.serve(1, &["COMMAND INFO listkeys"], "*1|*5|$4|keys|:2|*1|+readonly|:0|:0");
    assert!(rig.replies(client).contains("rename-command"));
}
