//! The table of flags. The order is that of the help.

use std::time::Duration;

use arguments::Action::{self, Switch, Value};
use arguments::number::{leading_float, leading_int};
use arguments::{Flag, path};

use super::Draft;
use crate::format::Style;
use crate::options::{KeySize, KeyStats, Mode};
use crate::quoted::unquote;

/// Every flag of the peers besides those of all tools and of the cluster manager.
pub const FLAGS: &[Flag<Draft>] = &[
    Flag::new(
        &["-t"],
        Some("<seconds>"),
        "Connection timeout; decimals are allowed. The default, 0, uses the system timeout.",
        Value(set_timeout),
    ),
    Flag::new(
        &["--askpass"],
        None,
        "Prompt for the password with masked input. Overrides -a and {env}_AUTH.",
        Switch(|d| d.options.ask_password = true),
    ),
    Flag::new(
        &["--no-auth-warning"],
        None,
        "Do not warn about a password on the command line. Setting {env}_AUTH is safer; -a overrides it.",
        Switch(|d| d.options.no_auth_warning = true),
    ),
    Flag::new(
        &["-n"],
        Some("<db>"),
        "Select this database.",
        Value(|d, v| {
            d.options.server.db = leading_int(v);
            Ok(())
        }),
    ),
    Flag::new(&["-2"], None, "Use RESP2.", Switch(|d| d.resp2 = true)),
    Flag::new(&["-3"], None, "Use RESP3.", Switch(|d| d.resp3 = true)),
    Flag::new(&["-4"], None, "Try the IPv4 addresses of a host name first.", Switch(|d| d.ipv4 = true)),
    Flag::new(&["-6"], None, "Try the IPv6 addresses of a host name first.", Switch(|d| d.ipv6 = true)),
    Flag::new(&["-c"], None, "Cluster mode: follow MOVED and ASK redirections.", Switch(|d| d.options.cluster = true)),
    Flag::new(
        &["-r"],
        Some("<times>"),
        "Run the command this many times; -1 repeats forever.",
        Value(|d, v| {
            d.options.repeat = leading_int(v);
            Ok(())
        }),
    ),
    Flag::new(
        &["-i"],
        Some("<seconds>"),
        "Interval between runs of -r, cycles of --scan and --stat, and every 100 cycles of --bigkeys, --memkeys, \
         --keystats and --hotkeys. Decimals are allowed.",
        Value(|d, v| {
            d.options.interval = Duration::try_from_secs_f64(leading_float(v)).unwrap_or_default();
            Ok(())
        }),
    ),
    Flag::new(
        &["-x"],
        None,
        "Read the last argument of the command from standard input.",
        Switch(|d| d.last_from_stdin = true),
    ),
    Flag::new(
        &["-X"],
        Some("<tag>"),
        "Replace this tag in the command with data from standard input.",
        Value(|d, v| {
            d.tag_from_stdin = Some(v.to_vec());
            Ok(())
        }),
    ),
    Flag::new(
        &["-d"],
        Some("<text>"),
        "Delimiter between the elements of a reply in raw output (default: newline).",
        Value(|d, v| {
            d.options.element_delimiter = v.to_vec();
            Ok(())
        }),
    ),
    Flag::new(
        &["-D"],
        Some("<text>"),
        "Delimiter after each reply in raw output (default: newline).",
        Value(|d, v| {
            d.options.reply_delimiter = v.to_vec();
            Ok(())
        }),
    ),
    Flag::new(
        &["-e"],
        None,
        "Exit with code 1 on the first error reply, and print it to standard error.",
        Switch(|d| d.options.exit_on_error = true),
    ),
    Flag::new(
        &["--raw"],
        None,
        "Print raw replies; the default when standard output is not a terminal.",
        Switch(|d| d.options.style = Style::Raw),
    ),
    Flag::new(
        &["--no-raw"],
        None,
        "Print formatted replies even when standard output is not a terminal.",
        Switch(|d| d.options.style = Style::Terminal),
    ),
    Flag::new(&["--csv"], None, "Print replies as comma-separated values.", Switch(|d| d.options.style = Style::Csv)),
    Flag::new(
        &["--json"],
        None,
        "Print replies as JSON; uses RESP3 unless -2 is given.",
        Switch(|d| {
            d.options.style = Style::Json;
            d.prefer_resp3 = true;
        }),
    ),
    Flag::new(
        &["--quoted-json"],
        None,
        "Like --json, with non-ASCII bytes escaped.",
        Switch(|d| {
            d.options.style = Style::QuotedJson;
            d.prefer_resp3 = true;
        }),
    ),
    Flag::new(
        &["--quoted-input"],
        None,
        "Parse each argument as a quoted string with escapes.",
        Switch(|d| d.options.quoted_input = true),
    ),
    Flag::new(
        &["--show-pushes"],
        Some("<yes|no>"),
        "Print RESP3 push messages (default: yes on a terminal).",
        Value(|d, v| {
            match v.first().map(u8::to_ascii_lowercase) {
                Some(b'y') => d.options.show_pushes = true,
                Some(b'n') => d.options.show_pushes = false,
                _ => d.warnings.push(format!(
                    "Unknown --show-pushes value '{}' (valid: '[y]es', '[n]o')",
                    String::from_utf8_lossy(v)
                )),
            }
            Ok(())
        }),
    ),
    Flag::new(&["--verbose"], None, "Print more details.", Switch(|d| d.options.verbose = true)),
    Flag::new(
        &["--eval"],
        Some("<file>"),
        "Run a Lua script with EVAL: keys first, then a comma surrounded by spaces, then arguments.",
        Value(|d, v| mode(d, Mode::Eval(path(v)))),
    ),
    Flag::new(
        &["--ldb"],
        None,
        "Run the --eval script in the debugger and roll back its changes.",
        Switch(|d| d.debugs = Some(d.debugs.unwrap_or(false))),
    ),
    Flag::new(
        &["--ldb-sync-mode"],
        None,
        "Like --ldb, but blocks the server and keeps the changes.",
        Switch(|d| d.debugs = Some(true)),
    ),
    Flag::new(&["--scan"], None, "List all keys with SCAN.", Switch(|d| d.options.modes.push(Mode::Scan))),
    Flag::new(
        &["--pattern"],
        Some("<pattern>"),
        "Key pattern for --scan, --bigkeys, --memkeys, --keystats and --hotkeys.",
        Value(|d, v| {
            d.options.pattern = Some(v.to_vec());
            Ok(())
        }),
    ),
    Flag::new(
        &["--quoted-pattern"],
        Some("<pattern>"),
        "Like --pattern, with the pattern as a quoted string.",
        Value(|d, v| {
            d.options.pattern = Some(unquote(v).ok_or("Invalid quoted string specified for --quoted-pattern.")?);
            Ok(())
        }),
    ),
    Flag::new(
        &["--count"],
        Some("<n>"),
        "COUNT of each SCAN call (default 10).",
        Value(|d, v| {
            d.options.count = leading_int(v);
            Ok(())
        }),
    ),
    Flag::new(
        &["--pipe"],
        None,
        "Send raw RESP from standard input to the server (mass insertion), and count replies and errors.",
        Switch(|d| d.options.modes.push(Mode::Pipe)),
    ),
    Flag::new(
        &["--pipe-timeout"],
        Some("<seconds>"),
        "Fail --pipe if no reply arrives for this long after all data is sent (default 30; 0 waits forever).",
        Value(|d, v| {
            d.options.pipe_timeout = Duration::from_secs(leading_int(v).try_into().unwrap_or(0));
            Ok(())
        }),
    ),
    Flag::new(
        &["--bigkeys"],
        None,
        "Find the keys with the most elements.",
        Switch(|d| d.options.modes.push(Mode::BigKeys(KeySize::Elements))),
    ),
    Flag::new(
        &["--memkeys"],
        None,
        "Find the keys that use the most memory.",
        Switch(|d| d.options.modes.push(Mode::BigKeys(KeySize::Memory(None)))),
    ),
    Flag::new(
        &["--memkeys-samples"],
        Some("<n>"),
        "Like --memkeys, sampling this many elements per key.",
        Value(|d, v| {
            let samples = leading_int(v).try_into().unwrap_or(0);
            mode(d, Mode::BigKeys(KeySize::Memory((samples > 0).then_some(samples))))
        }),
    ),
    Flag::new(
        &["--by-prefix"],
        None,
        "With --memkeys, also show the memory of each key prefix. --pattern 'app:*' shows the level below app:.",
        Switch(|d| d.options.by_prefix = true),
    ),
    Flag::new(
        &["--separator"],
        Some("<text>"),
        "What ends a prefix for --by-prefix (default :).",
        Value(|d, v| {
            d.options.separator = v.to_vec();
            Ok(())
        }),
    ),
    Flag::new(
        &["--keystats"],
        None,
        "Report key memory usage and length: largest keys, size distribution and types.",
        Switch(|d| d.options.modes.push(Mode::KeyStats(KeyStats { samples: None }))),
    ),
    Flag::new(
        &["--keystats-samples"],
        Some("<n>"),
        "Like --keystats, sampling this many elements per key.",
        Value(|d, v| {
            let samples = whole_number("--keystats-samples", v)?;
            mode(d, Mode::KeyStats(KeyStats { samples: (samples > 0).then_some(samples) }))
        }),
    ),
    Flag::new(
        &["--top"],
        Some("<n>"),
        "Number of largest keys that --keystats shows (default 10).",
        Value(|d, v| {
            d.options.top = whole_number("--top", v)?.min(1 << 20) as usize;
            Ok(())
        }),
    ),
    Flag::new(
        &["--cursor"],
        Some("<n>"),
        "Resume --keystats from this SCAN cursor.",
        Value(|d, v| {
            d.options.cursor = whole_number("--cursor", v)?;
            Ok(())
        }),
    ),
    Flag::new(
        &["--hotkeys"],
        None,
        "Find the 16 most frequently accessed keys; needs an LFU maxmemory-policy.",
        Switch(|d| d.options.modes.push(Mode::HotKeys { count: 16 })),
    ),
    Flag::new(
        &["--hotkeys-count"],
        Some("<n>"),
        "Like --hotkeys, for this number of keys.",
        Value(|d, v| mode(d, Mode::HotKeys { count: leading_int(v).clamp(0, 1 << 20) as usize })),
    ),
    Flag::new(
        &["--stat"],
        None,
        "Print memory, client and request statistics every second.",
        Switch(|d| d.options.modes.push(Mode::Stat)),
    ),
    Flag::new(
        &["--latency"],
        None,
        "Measure round-trip latency: continuously on a terminal, otherwise for one second (or -i).",
        Switch(|d| d.options.modes.push(Mode::Latency { history: false })),
    ),
    Flag::new(
        &["--latency-history"],
        None,
        "Like --latency, starting a new line every 15 seconds (or -i).",
        Switch(|d| d.options.modes.push(Mode::Latency { history: true })),
    ),
    Flag::new(
        &["--latency-dist"],
        None,
        "Show latency as a 256-color spectrum, one line per second (or -i).",
        Switch(|d| d.options.modes.push(Mode::LatencyDistribution { mono: false })),
    ),
    Flag::new(&["--mono"], None, "Draw --latency-dist in grayscale.", Switch(|d| d.mono = true)),
    Flag::new(
        &["--lru-test"],
        Some("<keys>"),
        "Simulate a cache workload on this many keys with a power-law distribution, and print the hit rate every second.",
        Value(|d, v| mode(d, Mode::LruTest { keys: leading_int(v).clamp(1, 1 << 50) as u64 })),
    ),
    Flag::new(
        &["--intrinsic-latency"],
        Some("<seconds>"),
        "Measure the intrinsic latency of this host, without a server.",
        Value(|d, v| mode(d, Mode::IntrinsicLatency { seconds: leading_int(v).try_into().unwrap_or(0) })),
    ),
    Flag::new(
        &["--rdb"],
        Some("<file>"),
        "Download an RDB snapshot to a file, or to standard output with \"-\".",
        Value(|d, v| mode(d, Mode::Rdb { file: path(v), functions_only: false })),
    ),
    Flag::new(
        &["--functions-rdb"],
        Some("<file>"),
        "Like --rdb, with functions only.",
        Value(|d, v| mode(d, Mode::Rdb { file: path(v), functions_only: true })),
    ),
    Flag::new(
        &["--replica", "--slave"],
        None,
        "Act as a replica and print the commands that the primary sends.",
        Switch(|d| d.options.modes.push(Mode::Replica)),
    ),
    Flag::new(
        &["--test_hint"],
        Some("<line>"),
        "Print the syntax hint for a partial command line.",
        Value(|d, v| mode(d, Mode::Hint(v.to_vec()))),
    ),
    Flag::new(
        &["--test_hint_file"],
        Some("<file>"),
        "Check syntax hints against the input and hint pairs in a file.",
        Value(|d, v| mode(d, Mode::HintFile(path(v)))),
    ),
    Flag::new(&["--help"], None, "Print this help.", Action::Help),
    Flag::new(&["--version", "-v"], None, "Print the version.", Action::Version),
];

fn mode(draft: &mut Draft, mode: Mode) -> Result<(), String> {
    draft.options.modes.push(mode);
    Ok(())
}

fn whole_number(flag: &str, value: &[u8]) -> Result<u64, String> {
    let text = std::str::from_utf8(value).unwrap_or_default();
    match text.parse::<i128>() {
        Ok(n) if n >= 0 => Ok(u64::try_from(n).unwrap_or(u64::MAX)),
        Ok(_) => Err(format!("{flag} should be followed by a positive integer.")),
        Err(_) => Err(format!("{flag} conversion error.")),
    }
}

fn set_timeout(draft: &mut Draft, value: &[u8]) -> Result<(), String> {
    let seconds = std::str::from_utf8(value).ok().and_then(|text| text.parse::<f64>().ok());
    let timeout = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let timeout = timeout.ok_or("Invalid connection timeout for -t.")?;
    draft.options.connect_timeout = (!timeout.is_zero()).then_some(timeout);
    Ok(())
}
