//! The flags of the cluster manager. Both families' spellings are understood under every name.

use std::ffi::OsString;

use arguments::Action::{Switch, Value, Words};
use arguments::number::leading_int;
use arguments::{Flag, bytes, path};

use super::Draft;
use crate::cluster_request::By;
use crate::manager::amount;

/// Behind the flags of the tool itself.
pub const FLAGS: &[Flag<Draft>] = &[
    Flag::new(
        &["--cluster"],
        Some("<command>"),
        "Run a cluster manager command; \"--cluster help\" lists them. Its arguments follow, up to the next option.",
        Words(take_command),
    ),
    Flag::new(
        &["--cluster-replicas"],
        Some("<n>"),
        "create: replicas per {primary}.",
        Value(|d, v| {
            d.options.manager.replicas = usize::try_from(leading_int(v)).unwrap_or(0);
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-yes"],
        None,
        "Answer yes to all prompts. Setting {env}_CLUSTER_YES=1 does the same.",
        Switch(|d| d.options.manager.yes = true),
    ),
    Flag::new(
        &["--cluster-from"],
        Some("<nodes>"),
        "reshard: comma-separated source node IDs, or all; import: host:port of the source.",
        Value(|d, v| {
            d.options.manager.from = Some(text(v));
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-to"],
        Some("<node>"),
        "reshard: ID of the target node.",
        Value(|d, v| {
            d.options.manager.to = Some(text(v));
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-slots"],
        Some("<n>"),
        "reshard: number of slots to move.",
        Value(|d, v| {
            d.options.manager.slots = leading_int(v);
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-timeout"],
        Some("<ms>"),
        "Timeout of each MIGRATE in milliseconds (default 60000).",
        Value(|d, v| {
            d.options.manager.timeout_ms = leading_int(v);
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-pipeline"],
        Some("<n>"),
        "Keys per MIGRATE (default 10).",
        Value(|d, v| {
            d.options.manager.pipeline = leading_int(v);
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-replace"],
        None,
        "Overwrite keys that already exist on the target node.",
        Switch(|d| d.options.manager.replace = true),
    ),
    Flag::new(
        &["--cluster-use-atomic-slot-migration"],
        None,
        "reshard, rebalance: use only atomic slot migration. By default it is used where the nodes support it.",
        Switch(|d| d.options.manager.atomic = Some(true)),
    ),
    Flag::new(
        &["--cluster-no-atomic-slot-migration"],
        None,
        "reshard, rebalance: move slots key by key, with MIGRATE.",
        Switch(|d| d.options.manager.atomic = Some(false)),
    ),
    Flag::new(
        &["--cluster-weight"],
        Some("<node=w>..."),
        "rebalance: node weights, by ID or ID prefix (default 1).",
        Words(take_weights),
    ),
    Flag::new(
        &["--cluster-use-empty-primaries", "--cluster-use-empty-masters"],
        None,
        "rebalance: also assign slots to primaries that have none.",
        Switch(|d| d.options.manager.use_empty = true),
    ),
    Flag::new(
        &["--cluster-threshold"],
        Some("<percent>"),
        "rebalance: skip if no node is unbalanced by more than this percentage (default 2; 10 by memory or cpu).",
        Value(|d, v| {
            d.options.manager.threshold = Some(amount(v).ok_or_else(|| invalid("threshold", v, "a percentage"))?);
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-by"],
        Some("<slots|memory|cpu>"),
        "rebalance: what to even out (default slots).",
        Value(|d, v| {
            d.options.manager.by = match v.to_ascii_lowercase().as_slice() {
                b"slots" => By::Slots,
                b"memory" => By::Memory,
                b"cpu" => By::Cpu,
                _ => return Err(invalid("by", v, "slots, memory or cpu")),
            };
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-sample"],
        Some("<seconds>"),
        "rebalance: for how long --cluster-by cpu measures (default 5).",
        Value(|d, v| {
            let seconds = String::from_utf8_lossy(v).parse().ok().filter(|seconds| (1..=86_400).contains(seconds));
            d.options.manager.sample_seconds = seconds.ok_or_else(|| invalid("sample", v, "1 to 86400 seconds"))?;
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-simulate"],
        None,
        "rebalance: show the planned moves without making them.",
        Switch(|d| d.options.manager.simulate = true),
    ),
    Flag::new(
        &["--cluster-replica", "--cluster-slave"],
        None,
        "add-node: add the node as a replica.",
        Switch(|d| d.options.manager.as_replica = true),
    ),
    Flag::new(
        &["--cluster-primary-id", "--cluster-primaries-id", "--cluster-master-id"],
        Some("<id>"),
        "add-node: primary of the new replica (default: the one with the fewest replicas).",
        Value(|d, v| {
            d.options.manager.primary_id = Some(text(v));
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-search-multiple-owners"],
        None,
        "check, fix: also look for slots with multiple owners.",
        Switch(|d| d.options.manager.search_owners = true),
    ),
    Flag::new(
        &["--cluster-fix-with-unreachable-primaries", "--cluster-fix-with-unreachable-masters"],
        None,
        "fix: continue even if some nodes are unreachable. Data may be lost.",
        Switch(|d| d.options.manager.fix_unreachable = true),
    ),
    Flag::new(
        &["--cluster-only-primaries", "--cluster-only-masters"],
        None,
        "call: primaries only.",
        Switch(|d| d.options.manager.primaries_only = true),
    ),
    Flag::new(
        &["--cluster-only-replicas", "--cluster-only-slaves"],
        None,
        "call: replicas only.",
        Switch(|d| d.options.manager.replicas_only = true),
    ),
    Flag::new(
        &["--cluster-from-user"],
        Some("<name>"),
        "import: authenticate at the source as this user.",
        Value(|d, v| {
            d.options.manager.from_user = Some(v.to_vec());
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-from-pass"],
        Some("<password>"),
        "import: authenticate at the source with this password.",
        Value(|d, v| {
            d.options.manager.from_password = Some(v.to_vec());
            Ok(())
        }),
    ),
    Flag::new(
        &["--cluster-from-askpass"],
        None,
        "import: prompt for the source's password.",
        Switch(|d| d.options.manager.ask_from_password = true),
    ),
    Flag::new(
        &["--cluster-copy"],
        None,
        "import: keep the keys on the source.",
        Switch(|d| d.options.manager.copy = true),
    ),
    Flag::new(
        &["--dry-run"],
        None,
        "With --cluster: print the plan, as JSON with --json, and change nothing.",
        Switch(|d| d.options.manager.dry_run = true),
    ),
    Flag::new(
        &["--cluster-plan"],
        Some("<file>"),
        "Write the plan to a file before executing it; \"--cluster apply <file>\" resumes it.",
        Value(|d, v| {
            d.options.manager.plan = Some(path(v));
            Ok(())
        }),
    ),
];

fn text(value: &[u8]) -> String {
    String::from_utf8_lossy(value).into_owned()
}

/// The subcommand and its words; how many that were.
fn take_command(draft: &mut Draft, words: &[OsString]) -> Result<usize, String> {
    let request = &mut draft.options.manager;
    let [command, rest @ ..] = words else { return Err(super::unknown(b"--cluster")) };
    if request.command.is_some() {
        return Err(super::unknown(b"--cluster"));
    }
    request.command = Some(text(bytes(command)));
    Ok(1 + take_words(draft, rest))
}

/// Words that are no flags are the subcommand's, if there is one.
pub fn claim(draft: &mut Draft, words: &[OsString]) -> usize {
    if draft.options.manager.command.is_some() { take_words(draft, words) } else { 0 }
}

/// Words of the subcommand, up to the next flag. What comes after a flag counts only where nothing stood before it.
fn take_words(draft: &mut Draft, words: &[OsString]) -> usize {
    let own: Vec<Vec<u8>> =
        words.iter().map(|word| bytes(word).to_vec()).take_while(|word| !word.starts_with(b"-")).collect();
    let count = own.len();
    if draft.options.manager.words.is_empty() {
        draft.options.manager.words = own;
    }
    count
}

fn invalid(flag: &str, value: &[u8], expected: &str) -> String {
    format!("Invalid value {:?} for --cluster-{flag}: expected {expected}.", String::from_utf8_lossy(value))
}

fn take_weights(draft: &mut Draft, words: &[OsString]) -> Result<usize, String> {
    let request = &mut draft.options.manager;
    if request.weights.is_some() {
        return Err("WARNING: you cannot use --cluster-weight more than once.\n\
                    You can set more weights by adding them as a space-separated list, ie:\n\
                    --cluster-weight n1=w n2=w"
            .to_owned());
    }
    let weights: Vec<String> = words
        .iter()
        .map(|word| text(bytes(word)))
        .take_while(|word| !word.starts_with("--") && word.contains('='))
        .collect();
    let count = weights.len();
    if count > 0 {
        request.weights = Some(weights);
    }
    Ok(count)
}
