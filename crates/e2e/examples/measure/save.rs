//! What does a client notice of a BGSAVE?
//!
//! Two million strings, half a million members of a sorted set and a hundred thousand hashes on one thread; twenty clients write
//! in pipelines of eight all the time. A further client writes one key every half a millisecond, from the moment before BGSAVE
//! until the file is there: so it also meets a fork. Its figures without a save, on the same server just before, are what the
//! machine itself adds.

use crate::sample::{Sample, millis, seconds};
use crate::shared::{self, Probe};
use e2e::{Program, Server};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

const ROUNDS: usize = 5;
const STRINGS: usize = 2_000_000;
const BATCH: usize = 10_000;
/// How long the client works before a save, for comparison.
const BEFORE: Duration = Duration::from_secs(3);

fn fill(server: &Server, strings: usize) {
    let mut connection = server.connect();
    let value = "v".repeat(100);
    let mut write = |count: usize, command: &dyn Fn(usize) -> [String; 4]| {
        for first in (0..count).step_by(BATCH) {
            let batch: Vec<Vec<String>> = (first..count.min(first + BATCH))
                .map(|n| command(n).into_iter().filter(|word| !word.is_empty()).collect())
                .collect();
            let replies = connection.pipeline(&batch).expect("a server that answers");
            assert!(replies.iter().all(|reply| !reply.is_error()), "the data cannot be written");
        }
    };
    write(strings, &|n| ["SET".into(), format!("k:{n}"), value.clone(), String::new()]);
    write(strings / 4, &|n| ["ZADD".into(), "z".into(), n.to_string(), format!("member:{n}")]);
    write(strings / 2, &|n| ["HSET".into(), format!("h:{}", n / 10), format!("f{}", n % 10), format!("value{n}")]);
}

/// Clients that write until they are told to stop.
struct Load(Child);

impl Load {
    fn on(server: &Server, load: &Program, strings: usize) -> Load {
        let (port, keys) = (server.port().to_string(), strings.to_string());
        let mut command = load.tool("benchmark");
        command.args(["-p", &port, "-n", "1000000000", "-q", "-c", "20", "-P", "8", "-r", &keys]);
        command.args(["set", "k:__rand_int__", &"x".repeat(100)]);
        Load(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("a load generator"))
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn save(server: &Server) -> Duration {
    let begin = Instant::now();
    server.run("BGSAVE");
    while server.run("INFO persistence").text().contains("rdb_bgsave_in_progress:1") {
        std::thread::sleep(Duration::from_millis(20));
    }
    begin.elapsed()
}

/// Prints the table.
pub fn measure(rounds: Option<usize>, scale: f64) {
    let load = Program::valkey();
    let strings = ((STRINGS as f64 * scale) as usize).max(BATCH);
    println!(
        "\n| whose | a save takes | without one: 99.9 % | worst | meanwhile: 99.9 % | worst | median of the worst |"
    );
    println!("|---|---|---|---|---|---|---|");
    for program in shared::programs() {
        let words: &[&str] = if program.is_rubellite() { &["--threads", "1"] } else { &[] };
        let server = Server::start_program(&program, words);
        fill(&server, strings);
        let _load = Load::on(&server, &load, strings);
        let (mut without, mut with, mut took) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..rounds.unwrap_or(ROUNDS) {
            let probe = Probe::at(&server, "probe");
            std::thread::sleep(BEFORE);
            without.push(Probe::end(vec![probe]));
            let probe = Probe::at(&server, "probe");
            took.push(save(&server));
            with.push(Probe::end(vec![probe]));
        }
        let worst = Sample::of(with.iter().map(Sample::most).collect()).median();
        let [without, with] = [without, with].map(Sample::together);
        println!(
            "| {} | {} | {} | {} | {} | {} | {} |",
            shared::title(&program),
            seconds(Sample::of(took).median()),
            millis(without.share(0.999)),
            millis(without.most()),
            millis(with.share(0.999)),
            millis(with.most()),
            millis(worst)
        );
    }
}
