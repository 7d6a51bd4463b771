//! `rubellite-operator`: runs the deployments that `Rubellite` resources describe.
//!
//! ```text
//!   resource, Secrets ─► desired ─► objects ─► applied
//!                           │
//!   pods, servers ─► observed ─► plan ─► one step, or a reason to wait ─► status
//! ```
//!
//! Only [`io`] uses the network, files or a clock. `docs/internals/operator.md` has the design.

#![forbid(unsafe_code)]

mod desired;
mod domain;
mod io;
mod names;
mod objects;
mod observed;
mod plan;
mod problem;
mod resource;
mod status;
#[cfg(test)]
mod testing;

use std::process::ExitCode;

use kube::CustomResourceExt;

use crate::desired::Options;

const HELP: &str = "\
Usage: rubellite-operator --image <image> [--namespace <name>] [--cluster-domain <domain>] [--pod-template <json>] [--metrics-port <port>]
       rubellite-operator crd

Manages Rubellite resources. It connects to their pods, so it runs inside the cluster. 'crd' prints the CustomResourceDefinition.

  --image <image>            The image of new resources that name none.
  --namespace <name>         Manage only this namespace (default: all).
  --cluster-domain <domain>  The cluster's DNS domain (default: cluster.local).
  --pod-template <json>      Merged into the pods of every resource, before its own podTemplate.
  --metrics-port <port>      Serve /healthz, /readyz and /metrics on this port.
";

fn main() -> ExitCode {
    // Also in a dynamic build: a further source would make a DNS outage look like a domain that does not exist.
    runtime::nss::use_builtin_sources();
    let args: Vec<String> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    match args.first().map(String::as_str) {
        Some("-h" | "--help") => print!("{HELP}"),
        Some("-v" | "--version") => println!("rubellite-operator {}", env!("CARGO_PKG_VERSION")),
        Some("crd") => println!("{:#}", serde_json::json!(resource::Rubellite::crd())),
        _ => {
            let Some(options) = parse(&args) else {
                eprint!("{HELP}");
                return ExitCode::from(2);
            };
            families::install();
            if let Err(error) = io::run(options) {
                eprintln!("rubellite-operator: {error}");
                return ExitCode::FAILURE;
            }
        }
    }
    ExitCode::SUCCESS
}

fn parse(args: &[String]) -> Option<Options> {
    let mut options = Options { domain: "cluster.local".to_owned(), ..Options::default() };
    for pair in args.chunks(2) {
        let value = pair.get(1).filter(|value| !value.is_empty())?.clone();
        match pair[0].as_str() {
            "--image" => options.image = value,
            "--namespace" => options.namespace = Some(value),
            "--cluster-domain" => options.domain = value,
            "--pod-template" => options.pod_template = serde_json::from_str(&value).ok()?,
            "--metrics-port" => options.metrics_port = Some(value.parse().ok()?),
            _ => return None,
        }
    }
    (!options.image.is_empty()).then_some(options)
}
