//! How good and how fast are searches of vector sets?
//!
//! Random vectors, the hardest to tell apart, are added to each server, and random ones are looked for. What is nearest to those is
//! known from the vectors themselves. The servers' own processor time is counted, so that it does not matter who else is at work.

use e2e::{Connection, Program, Reply, Server};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

/// Elements, components, and how coarse they are kept.
const SETS: [(usize, usize, &str); 6] = [
    (5_000, 32, "Q8"),
    (10_000, 128, "Q8"),
    (10_000, 128, "NOQUANT"),
    (20_000, 300, "Q8"),
    (50_000, 128, "Q8"),
    (20_000, 300, "BIN"),
];
const EFFORTS: [usize; 4] = [50, 100, 200, 500];
const QUERIES: usize = 300;
const NEAREST: usize = 10;

type Vector = Vec<f32>;

fn vectors(count: usize, dim: usize, random: &mut SmallRng) -> Vec<Vector> {
    // The sum of several even chances is nearly normal, so that all directions are alike.
    let mut part = || (0..12).map(|_| random.random::<f32>()).sum::<f32>() - 6.0;
    (0..count).map(|_| (0..dim).map(|_| part()).collect()).collect()
}

fn bytes(vector: &Vector) -> Vec<u8> {
    vector.iter().flat_map(|part| part.to_le_bytes()).collect()
}

/// The numbers of the nearest vectors.
fn truth(vectors: &[Vector], wanted: &Vector) -> Vec<usize> {
    let product = |a: &Vector, b: &Vector| {
        let mut sums = [0.0f32; 16];
        for (a, b) in a.chunks(16).zip(b.chunks(16)) {
            a.iter().zip(b).zip(&mut sums).for_each(|((a, b), sum)| *sum += a * b);
        }
        sums.iter().sum::<f32>()
    };
    let likeness = |vector| product(vector, wanted) / product(vector, vector).sqrt();
    let mut all: Vec<(f32, usize)> = vectors.iter().map(likeness).zip(0..).collect();
    all.sort_unstable_by(|a, b| b.0.total_cmp(&a.0));
    all.iter().take(NEAREST).map(|(_, number)| *number).collect()
}

/// Microseconds that a server has worked.
fn worked(connection: &mut Connection) -> f64 {
    let info = connection.run("INFO cpu").text();
    let field = |name: &str| -> f64 {
        let line = info.lines().find_map(|line| line.strip_prefix(name)).expect("a server tells it");
        line.trim().parse().expect("seconds")
    };
    (field("used_cpu_sys:") + field("used_cpu_user:")) * 1e6
}

/// One server's line of one table, an effort after the other: share that was found, and time of a search.
fn search(connection: &mut Connection, wanted: &[Vector], truth: &[Vec<usize>]) -> Vec<(f64, f64)> {
    let of = |effort: &usize| {
        let before = worked(connection);
        let mut found = 0;
        for (vector, truth) in wanted.iter().zip(truth) {
            let words =
                [&b"VSIM"[..], b"s", b"FP32", &bytes(vector), b"EF", effort.to_string().as_bytes()].map(<[u8]>::to_vec);
            let Ok(Reply::Array(names)) = connection.call(&words) else { panic!("a search has an answer") };
            let number = |name: &Reply| name.text().parse().ok();
            found += names.iter().filter_map(number).filter(|number| truth.contains(number)).count();
        }
        let each = wanted.len() as f64;
        (found as f64 / (each * NEAREST as f64), (worked(connection) - before) / each)
    };
    EFFORTS.iter().map(of).collect()
}

/// Prints the tables.
pub fn measure(scale: f64) {
    let redis = Program::redis();
    println!(
        "\n| set | whose | us to add one | bytes of each | {} |",
        EFFORTS.map(|ef| format!("EF {ef}: found, us")).join(" | ")
    );
    println!("|---|---|---|---|{}", "---|".repeat(EFFORTS.len()));
    for (count, dim, quant) in SETS {
        let count = ((count as f64 * scale) as usize).max(100);
        let mut random = SmallRng::seed_from_u64(1);
        let (set, wanted) = (vectors(count, dim, &mut random), vectors(QUERIES, dim, &mut random));
        let truth: Vec<Vec<usize>> = wanted.iter().map(|wanted| truth(&set, wanted)).collect();
        for program in [Program::ours(), redis.clone()] {
            let server = Server::start_program(&program, &["--save", ""]);
            let mut connection = server.connect();
            let before = worked(&mut connection);
            for (first, part) in set.chunks(100).enumerate() {
                let add = |(at, vector): (usize, &Vector)| {
                    let name = (first * 100 + at).to_string();
                    [&b"VADD"[..], b"s", b"FP32", &bytes(vector), name.as_bytes(), quant.as_bytes()]
                        .map(<[u8]>::to_vec)
                        .to_vec()
                };
                let replies = connection.pipeline(&part.iter().enumerate().map(add).collect::<Vec<_>>());
                assert!(replies.is_ok_and(|replies| replies.iter().all(|reply| !reply.is_error())), "it can be added");
            }
            let each = (worked(&mut connection) - before) / count as f64;
            let Reply::Integer(memory) = connection.run("MEMORY USAGE s") else { panic!("it takes memory") };
            let found = search(&mut connection, &wanted, &truth);
            let cells: Vec<String> = found.iter().map(|(share, time)| format!("{share:.3}, {time:.0}")).collect();
            let whose = program.name;
            println!(
                "| {count} × {dim} {quant} | {whose} | {each:.0} | {} | {} |",
                memory / count as i64,
                cells.join(" | ")
            );
        }
    }
}
