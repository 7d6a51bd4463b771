//! The habits that come from serving connections in the order in which their bytes arrive.

use e2e::{Connection, Reply, wait};

use super::Subject;

fn send(client: &mut Connection, line: &str) {
    client.send(&Vec::from_iter(line.split(' '))).unwrap();
}

/// Two connections. Their places among the server's threads depend on the round.
fn pair(subject: &Subject<'_>, round: usize) -> (Connection, Connection) {
    let (first, second) = (subject.connect(), subject.connect());
    if round % 8 < 4 { (first, second) } else { (second, first) }
}

pub fn jobs_lost(subject: &Subject<'_>) -> u64 {
    // How a worker waits, how a job is added, and how another worker takes it.
    const QUEUES: [[&str; 3]; 6] = [
        ["BLPOP jobs 0", "RPUSH jobs job", "LPOP jobs"],
        ["BLMOVE jobs taken LEFT RIGHT 0", "RPUSH jobs job", "LPOP jobs"],
        ["BLMPOP 0 1 jobs LEFT", "RPUSH jobs job", "LPOP jobs"],
        ["BZPOPMIN due 0", "ZADD due 1 job", "ZMPOP 1 due MIN"],
        ["BZMPOP 0 1 due MAX", "ZADD due 1 job", "ZMPOP 1 due MIN"],
        ["XREADGROUP GROUP g gone BLOCK 0 STREAMS log >", "XADD log * job 1", "XREADGROUP GROUP g next STREAMS log >"],
    ];
    subject.connect().expect("XGROUP CREATE log g $ MKSTREAM", "OK");
    let is_lost = |(round, [block, add, take]): &(usize, &[&str; 3])| {
        let (mut worker, mut producer) = pair(subject, *round);
        send(&mut worker, block);
        subject.server.wait_for_info("blocked_clients", "1");
        // Valkey loses the job if the producer's socket was readable first. Only a server can see what came between.
        let pings = subject.is_our_server() && round % 5 == 0;
        subject.while_stopped(|| {
            if pings {
                send(&mut producer, "PING");
            }
            drop(worker);
            send(&mut producer, add);
        });
        if pings {
            producer.receive().unwrap();
        }
        assert!(!producer.receive().unwrap().is_error());
        subject.server.wait_for_info("blocked_clients", "0");
        producer.run(take).to_string() == "(nil)"
    };
    QUEUES.iter().cycle().take(24).enumerate().filter(is_lost).count() as u64
}

pub fn messages_lost(subject: &Subject<'_>) -> u64 {
    // A subscription, and a request that sends it a message.
    const MESSAGES: [[&str; 2]; 4] = [
        ["SUBSCRIBE answer", "PUBLISH answer 1"],
        ["PSUBSCRIBE answer:*", "PUBLISH answer:1 1"],
        ["SSUBSCRIBE answer", "EVAL redis.call('SPUBLISH','answer',1) 0"],
        ["SUBSCRIBE __keyspace@0__:result", "SET result 1"],
    ];
    subject.connect().expect("CONFIG SET notify-keyspace-events K$", "OK");
    // A server that is starved of CPU spreads its event loops over threads, which have no common order.
    let mut server = subject.server.connect();
    let is_spread = |line: &str| line.starts_with("threads_in_use:") && line != "threads_in_use:1";
    let mut has_one_thread = || !server.run("INFO server").text().lines().any(is_spread);
    let mut is_lost = |round: usize, [subscribe, publish]: [&str; 2]| {
        let (mut listener, mut sender) = pair(subject, round);
        has_one_thread().then_some(())?;
        subject.while_stopped(|| {
            send(&mut listener, subscribe);
            send(&mut sender, publish);
        });
        assert!(!listener.receive().unwrap().is_error() && !sender.receive().unwrap().is_error());
        // The message, if there is one, precedes this reply.
        let is_lost = listener.run("UNSUBSCRIBE").items()[0].text() == "unsubscribe";
        has_one_thread().then_some(is_lost)
    };
    let on_one_thread =
        |round: &usize| wait::until_some("a round on one thread", || is_lost(*round, MESSAGES[round % 4]));
    (0..24).filter(on_one_thread).count() as u64
}

pub fn workers_in_turn(subject: &Subject<'_>) -> u64 {
    let mut workers = Vec::from_fn(8, |_| subject.connect());
    for (count, worker) in (1..).zip(&mut workers) {
        send(worker, "BLPOP jobs 0");
        subject.server.wait_for_info("blocked_clients", &count.to_string());
    }
    subject.connect().run("RPUSH jobs 0 1 2 3 4 5 6 7");
    let jobs = workers.iter_mut().map(|worker| worker.receive().unwrap());
    jobs.enumerate().filter(|(place, job): &(usize, Reply)| job.items()[1].text() == place.to_string()).count() as u64
}

pub fn writes_before_close(subject: &Subject<'_>) -> u64 {
    let clients = Vec::from_fn(20, |_| subject.connect());
    subject.while_stopped(|| clients.into_iter().for_each(|mut client| send(&mut client, "RPUSH written 1")));
    let mut reader = subject.connect();
    (0..20).take_while(|_| reader.run("BLPOP written 30").to_string() != "(nil)").count() as u64
}
