//! A topology that is watched: a port for the metrics of each node, and the files that Prometheus and Grafana need.
//!
//! ```text
//!   D/monitoring/prometheus.yml, alerts.yml, dashboard.json    those of utils/monitoring, written once
//!   D/monitoring/targets.yml                                   who serves metrics, written by each `up`
//! ```
//!
//! The configuration files of the nodes are the only record of the ports, so a `metrics-port` that was put there by hand counts as
//! well. Prometheus notices when the targets change: a cluster that grows is watched without a restart.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use client::os_text;

use crate::node::Node;
use crate::screen::shell_word;

const FILES: [(&str, &str); 3] = [
    ("prometheus.yml", include_str!("../../../utils/monitoring/prometheus.yml")),
    ("alerts.yml", include_str!("../../../utils/monitoring/alerts.yml")),
    ("dashboard.json", include_str!("../../../utils/monitoring/dashboard.json")),
];

fn place(topology: &Path) -> PathBuf {
    topology.join("monitoring")
}

/// Gives each node its port: the one in its file, or else the next from `wished` on, or from that of the first node on. The error is a
/// line for people.
pub fn assign(nodes: &mut [Node], topology: &Path, wished: Option<u16>) -> Result<(), String> {
    let first = wished.or_else(|| nodes.first()?.files(topology).metrics_port());
    let taken: Vec<u16> = nodes.iter().map(|node| node.port).collect();
    for (at, node) in nodes.iter_mut().enumerate() {
        let files = node.files(topology);
        let is_written = files.config.exists();
        node.metrics_port = files.metrics_port();
        let Some(first) = first.filter(|_| wished.is_some() || !is_written) else { continue };
        let port = usize::from(first) + at;
        let port = u16::try_from(port).ok().filter(|port| *port != 0 && !taken.contains(port)).ok_or_else(|| {
            format!("{} cannot serve metrics on port {port}; choose others with --metrics-port", node.name)
        })?;
        if is_written && node.metrics_port != Some(port) {
            return Err(format!(
                "{} does not say \"metrics-port {port}\"; add that while the node is down, or name another folder with --dir",
                files.config.display()
            ));
        }
        node.metrics_port = Some(port);
    }
    Ok(())
}

/// Writes the files, if any node serves metrics. The error is a line for people.
pub fn write(topology: &Path, nodes: &[Node]) -> Result<(), String> {
    let group = topology.file_name().unwrap_or_default().to_string_lossy();
    let group = group.replace(|letter: char| !letter.is_alphanumeric() && letter != '_', "-");
    let target = |node: &Node| {
        let labels = format!("{{ group: \"{group}\", instance: \"127.0.0.1:{}\" }}", node.port);
        Some(format!("- targets: [\"127.0.0.1:{}\"]\n  labels: {labels}\n", node.metrics_port?))
    };
    let targets: String = nodes.iter().filter_map(target).collect();
    if targets.is_empty() {
        return Ok(());
    }
    let folder = place(topology);
    write_files(&folder, &targets).map_err(|error| format!("{}: {}", folder.display(), os_text(&error)))
}

fn write_files(folder: &Path, targets: &str) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for (name, text) in FILES.iter().filter(|(name, _)| !folder.join(name).exists()) {
        fs::write(folder.join(name), text)?;
    }
    // Prometheus reads it the moment it changes, and must not find half of it.
    let new = folder.join("targets.new");
    fs::write(&new, format!("# Written anew by each `rubellite up`.\n{targets}"))?;
    fs::rename(new, folder.join("targets.yml"))
}

/// The command that starts Prometheus on these files, if there is anything to watch.
pub fn hint(topology: &Path, nodes: &[Node]) -> Option<String> {
    let [config, data] = ["prometheus.yml", "data"].map(|name| shell_word(&place(topology).join(name)));
    nodes.iter().any(|node| node.metrics_port.is_some()).then(|| {
        format!("prometheus --config.file {config} --storage.tsdb.path {data} --web.listen-address 127.0.0.1:9091")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(count: u16, topology: &Path, wished: Option<u16>) -> Result<Vec<Node>, String> {
        let mut nodes: Vec<Node> = (0..count).map(|at| Node::new(&format!("n{at}"), 7000 + at)).collect();
        assign(&mut nodes, topology, wished).map(|()| nodes)
    }

    #[test]
    fn nodes_that_come_later_get_the_next_ports() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        assert_eq!(nodes(2, path, None).unwrap()[1].metrics_port, None);
        for node in nodes(2, path, Some(9121)).unwrap() {
            node.configure(&node.files(path)).unwrap();
        }
        assert_eq!(nodes(3, path, None).unwrap()[2].metrics_port, Some(9123));
        assert!(nodes(2, path, Some(9121)).is_ok());
        assert!(nodes(2, path, Some(9200)).unwrap_err().contains("does not say \"metrics-port 9200\""));
    }

    #[test]
    fn ports_that_do_not_exist_or_are_for_clients_are_refused() {
        for first in [0, 6999, 7001, 65_535] {
            assert!(nodes(2, Path::new("/nonexistent"), Some(first)).is_err(), "{first}");
        }
    }
}
