//! The load of each shard before and after a rebalance, as a table and as JSON.

use cluster_admin::load::{Leveling, Loads};
use cluster_admin::{Node, Picture, Slot};
use serde_json::{Map, Value, json};
use structures::number::human_bytes;

use crate::cluster_request::{By, Request};

pub struct Shards {
    by: By,
    rows: Vec<Row>,
    /// Each hot slot with its load and the address of its owner afterwards.
    hot: Vec<(Slot, u64, String)>,
    total: u64,
    is_even: bool,
}

/// Pairs are before and after. Loads are bytes, or microseconds per second.
struct Row {
    node: Node,
    slots: [usize; 2],
    load: [u64; 2],
}

impl Shards {
    pub fn new(request: &Request, picture: &Picture, loads: &Loads, leveling: &Leveling) -> Shards {
        let per = if request.by == By::Cpu { request.sample_seconds } else { 1 };
        let (mut rows, mut hot) = (Vec::new(), Vec::new());
        for node in picture.primaries() {
            let mut after = node.slots.clone();
            for transfer in &leveling.transfers {
                if transfer.from == node.id {
                    after.subtract(&transfer.slots.iter().copied().collect());
                } else if transfer.to == node.id {
                    after.unite(&transfer.slots.iter().copied().collect());
                }
            }
            let own = leveling.hot.iter().filter(|slot| after.contains(**slot));
            hot.extend(own.map(|slot| (*slot, loads.of(*slot) / per, node.address())));
            let sets = [&node.slots, &after];
            let (slots, load) = (sets.map(|set| set.len()), sets.map(|set| loads.sum(set.iter()) / per));
            rows.push(Row { node: node.clone(), slots, load });
        }
        rows.sort_by_key(|row| (row.node.host.clone(), row.node.port));
        Shards { by: request.by, rows, hot, total: loads.total() / per, is_even: leveling.is_even }
    }

    pub fn table(&self) -> String {
        let width = self.rows.iter().map(|row| row.node.address().len()).max().unwrap_or(0);
        let line = |shard: &str, [a, b]: [String; 2], [c, d]: [String; 2]| {
            format!("    {shard:width$}  {a:>6} {b:>6}  {c:>20} {d:>20}\n")
        };
        let titles = |name: &str| [name.to_owned(), "after".to_owned()];
        let head = line("Shard", titles("Slots"), titles(if self.by == By::Cpu { "CPU" } else { "Memory" }));
        let row =
            |row: &Row| line(&row.node.address(), row.slots.map(|n| n.to_string()), row.load.map(|n| self.shown(n)));
        head + &self.rows.iter().map(row).collect::<String>()
    }

    /// What moving slots cannot even out.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let hot = self.hot.iter().map(|(slot, load, node)| {
            format!(
                "[WARNING] Slot {slot} on {node} is hot: {} is more than a shard's share, and a slot cannot be split. \
                 CLUSTER GETKEYSINSLOT {slot} 10 shows some of its keys.\n",
                self.shown(*load)
            )
        });
        let coarse = "[WARNING] The load is in too few slots to bring every shard within the threshold.\n";
        hot.chain((!self.is_even && self.hot.is_empty()).then(|| coarse.to_owned()))
    }

    /// The fields that `--dry-run --json` adds to the plan.
    pub fn json(&self) -> Map<String, Value> {
        let shard = |Row { node, slots, load }: &Row| {
            let [before, after] = [0, 1].map(|at| json!({ "slots": slots[at], "load": load[at] }));
            json!({ "id": node.id.as_str(), "address": node.address(), "before": before, "after": after })
        };
        let hot =
            |(slot, load, node): &(Slot, u64, String)| json!({ "slot": slot.number(), "load": load, "address": node });
        let fields = [
            ("by", json!(if self.by == By::Cpu { "cpu" } else { "memory" })),
            ("shards", self.rows.iter().map(shard).collect()),
            ("hot_slots", self.hot.iter().map(hot).collect()),
            ("balanced", json!(self.is_even)),
        ];
        fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    fn shown(&self, load: u64) -> String {
        let amount = if self.by == By::Cpu { format!("{:.1} ms/s", load as f64 / 1000.0) } else { human_bytes(load) };
        format!("{amount} ({:.0}%)", load as f64 * 100.0 / self.total.max(1) as f64)
    }
}
