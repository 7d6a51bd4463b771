//! Figures that no load generator prints: resharding and cluster throughput beside Valkey's.
//!
//! ```text
//!   cargo xtask measure cluster [--peers DIR] [--scale F] [--only reshard,big,throughput]
//! ```
//!
//! `DIR` is laid out like `RUBELLITE_PEERS`; without Valkey only Rubellite is measured. `--scale` multiplies the amount of data.
//! The servers share this machine with the clients, so compare figures only within one run.

mod big;
mod reshard;
mod sample;
mod shared;
mod throughput;

use std::process::ExitCode;

/// What was asked for.
struct Request {
    scale: f64,
    only: Vec<String>,
}

impl Request {
    fn wants(&self, part: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| only == part)
    }
}

/// The options after the first word; `None` if they make no sense.
fn request(words: &[String]) -> Option<Request> {
    let mut request = Request { scale: 1.0, only: Vec::new() };
    for pair in words.chunks(2) {
        let [option, value] = pair else { return None };
        match option.as_str() {
            "--scale" => request.scale = value.parse().ok().filter(|scale| *scale > 0.0)?,
            "--only" => request.only = value.split(',').map(str::to_owned).collect(),
            _ => return None,
        }
    }
    Some(request)
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let wanted = words.split_first().and_then(|(what, options)| Some((what.as_str(), request(options)?)));
    let Some(("cluster", request)) = wanted else {
        eprintln!("usage: measure cluster [--scale F] [--only PART,...]");
        return ExitCode::from(2);
    };
    if request.wants("reshard") {
        reshard::measure(request.scale);
    }
    if request.wants("big") {
        big::measure(request.scale);
    }
    if request.wants("throughput") {
        throughput::measure(request.scale);
    }
    ExitCode::SUCCESS
}
