//! Long values that are read often reach their sockets without a copy. Nobody can tell.

use e2e::{Connection, Reply, Server, encode, wait};

/// No two pages of it are alike, nor like those of another seed.
fn value(seed: usize, len: usize) -> Vec<u8> {
    let mut value: Vec<u8> = (0..len.div_ceil(8)).flat_map(|word| (seed << 32 | word).to_le_bytes()).collect();
    value.truncate(len);
    value
}

fn set(client: &mut Connection, key: &str, value: &[u8]) {
    assert_eq!(client.call(&[b"SET", key.as_bytes(), value]).expect("a reply").to_string(), "OK");
}

#[track_caller]
fn expect(reply: &Reply, value: &[u8]) {
    assert!(reply.bytes() == Some(value), "another reply than the value of {} bytes", value.len());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_reply_that_lies_in_a_socket_outlives_its_value() {
    const LEN: usize = 300_000;
    let server = Server::start(&["--threads", "1"]);
    let (mut reader, mut writer) = (server.connect(), server.connect());
    let sent = || server.info("total_net_output_bytes").parse::<usize>().expect("a number");
    for (seed, change) in
        ["DEL k", "SETRANGE k 30000 changed", "APPEND k more", "FLUSHALL SYNC"].into_iter().enumerate()
    {
        let first = value(seed, LEN);
        set(&mut writer, "k", &first);
        (0..8).for_each(|_| expect(&reader.run("GET k"), &first));
        writer.expect("CONFIG RESETSTAT", "OK");
        reader.send(&["GET", "k"]).expect("it is sent");
        wait::until("the reply to have left", || server.info("cmdstat_get").starts_with("calls=1,") && sent() > LEN);
        assert!(!writer.run(change).is_error());
        (0..20).for_each(|other| set(&mut writer, &format!("other:{other}"), &value(100 + other, LEN)));
        expect(&reader.receive().expect("the reply"), &first);
    }
}

#[test]
fn everybody_gets_his_own_while_others_stall_and_go_away() {
    let server = Server::start(&["--threads", "1"]);
    let mut client = server.connect();
    let lengths = [3, 20_000, 65_536, 262_143, 262_144, 262_145, 600_001, 3 << 20];
    let values: Vec<Vec<u8>> = lengths.into_iter().enumerate().map(|(seed, len)| value(seed, len)).collect();
    values.iter().enumerate().for_each(|(key, value)| set(&mut client, &key.to_string(), value));
    let keys = || (0..3 * values.len()).map(|turn| turn * 5 % values.len());
    let gets: Vec<u8> = keys().flat_map(|key| encode(&["GET", &key.to_string()])).collect();
    let ask = || {
        let mut client = server.connect();
        client.send_bytes(&gets).expect("they are sent");
        client
    };
    let hear =
        |mut client: Connection| keys().for_each(|key| expect(&client.receive().expect("a reply"), &values[key]));
    for _ in 0..4 {
        let (stalled, gone) = (ask(), ask());
        hear(ask());
        drop(gone);
        hear(ask());
        hear(stalled);
    }
}

#[test]
fn who_stops_in_the_middle_of_a_value_is_heard_up_to_there() {
    let server = Server::start(&["--threads", "1", "--hz", "1"]);
    let (mut sender, mut watcher) = (server.connect(), server.connect());
    let (whole, name) = (value(1, 2 << 20), format!("CLIENT LIST ID {}", sender.run("CLIENT ID").integer()));
    let request = encode(&[b"SET".as_slice(), b"k", &whole]);
    let mut sent = 0;
    for len in [200_000, 10, 300_000, 1_000, 1_400_000, 1] {
        sender.send_bytes(&request[sent..sent + len]).expect("it is sent");
        sent += len;
        wait::until("all of it to be read", || watcher.run(&name).text().contains(&format!(" qbuf={sent} ")));
    }
    sender.send_bytes(&request[sent..]).expect("it is sent");
    assert_eq!(sender.receive().expect("a reply").to_string(), "OK");
    expect(&sender.run("GET k"), &whole);
}
