//! The habits of replies: how they arrive, and what their order and size are.

use std::io::BufRead;
use std::net::Shutdown;

use e2e::Reply;

use super::Subject;
use super::cursors::fill;

fn texts(reply: &Reply) -> Vec<String> {
    reply.items().iter().map(Reply::text).collect()
}

fn differences(one: &[String], other: &[String]) -> u64 {
    assert_eq!(one.len(), other.len());
    one.iter().zip(other).filter(|(one, other)| one != other).count() as u64
}

pub fn after_half_close(subject: &Subject<'_>) -> u64 {
    let mut client = subject.connect();
    client.send_bytes(&b"INCR count\n".repeat(100)).unwrap();
    client.reader().get_ref().shutdown(Shutdown::Write).unwrap();
    std::iter::from_fn(|| client.receive().ok()).count() as u64
}

pub fn pops_after_half_close(subject: &Subject<'_>) -> u64 {
    let mut client = subject.connect();
    client.expect("RPUSH jobs a b", "(integer) 2");
    subject.while_stopped(|| {
        client.send_bytes(&b"BLPOP jobs 0\n".repeat(3)).unwrap();
        client.reader().get_ref().shutdown(Shutdown::Write).unwrap();
    });
    std::iter::from_fn(|| client.receive().ok()).count() as u64
}

pub fn reads_for_one_reply(subject: &Subject<'_>) -> u64 {
    let (mut client, value) = (subject.connect(), "x".repeat(1000));
    client.call(&["SET", "page", &value]).unwrap();
    client.send(&["GET", "page"]).unwrap();
    let (mut missing, mut reads) = (format!("$1000\r\n{value}\r\n").len(), 0);
    while missing > 0 {
        let read = client.reader().fill_buf().unwrap().len();
        assert!(read > 0, "the connection is open");
        client.reader().consume(read);
        (missing, reads) = (missing - read, reads + 1);
    }
    reads
}

pub fn unpaired_values(subject: &Subject<'_>) -> u64 {
    let mut client = subject.connect();
    fill(&mut client, "HSET hash n# n#", 2000);
    // Valkey moves entries while it rehashes, which these reads complete.
    fill(&mut client, "HGET hash n#", 2000);
    differences(&texts(&client.run("HKEYS hash")), &texts(&client.run("HVALS hash")))
}

pub fn out_of_order(subject: &Subject<'_>) -> u64 {
    let mut client = subject.connect();
    client.run("HSET hash c 1 a 2 d 3 b 4");
    client.run("HSET hash a 5 e 6");
    client.run("SADD set 30 10 40 20");
    let found = [texts(&client.run("HKEYS hash")), texts(&client.run("SMEMBERS set"))].concat();
    differences(&found, &["c", "a", "d", "b", "e", "10", "20", "30", "40"].map(str::to_owned))
}

pub fn bits_of_client_id(subject: &Subject<'_>) -> u64 {
    u64::from(subject.connect().run("CLIENT ID").integer().ilog2()) + 1
}
