//! What is drawn: the board as tables, in the order and from the point that were chosen.

use std::collections::BTreeMap;

use super::board::Seat;
use super::figures::{Command, Span};
use super::table::{Cell, Column, Line, Row, Style, Table, width};
use super::{durability, health};
use crate::doctor::Verdict;
use crate::picture::order;
use crate::text::{bytes, count, micros, several, shortened, shown, span};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum View {
    #[default]
    All,
    Servers,
    Commands,
    Slow,
    Clients,
}

/// What was chosen by keys.
#[derive(Clone, Debug, Default)]
pub struct Choice {
    pub view: View,
    /// How many columns to the right of the usual one the rows are sorted by.
    pub order: usize,
    pub reversed: bool,
    pub skipped: usize,
    pub help: bool,
}

const HELP: &str = "
  1 2 3 4 5   overview, servers, commands, slow log, clients
  Tab         next view
  o           sort by the next column          r  reverse the order
  Up, Down    scroll                           Space, PageUp  scroll ten rows
  h           this help
  q           quit

  ops/s   commands per second        hits   keyspace hit rate
  full    used memory as a share of maxmemory
  lag     seconds since the replica's last ACK
  copies  size of the in-sync set, including the primary
  in sync its replicas, each with its time to acknowledge
  wait    mean wait of replies for disk and commit, on the slowest primary
  p50 p99 percentiles of the execution time since startup

  The totals at the top include replicas, except for ops/s and keys.
  The commands of top itself are not counted.";

impl View {
    pub const ALL: [View; 5] = [View::All, View::Servers, View::Commands, View::Slow, View::Clients];

    pub fn next(self) -> View {
        let at = View::ALL.iter().position(|view| *view == self).unwrap_or(0);
        View::ALL[(at + 1) % View::ALL.len()]
    }
}

impl Choice {
    pub fn show(&mut self, view: View) {
        *self = Choice { view, ..Choice::default() };
    }
}

/// A picture of at most so many columns and lines.
pub fn draw(seats: &[Seat], verdict: Option<&Verdict>, choice: &Choice, (columns, lines): (usize, usize)) -> Vec<Line> {
    let named = seats.first().map_or_default(|seat| seat.address.to_string());
    let seats = without_twins(seats);
    let spans: Vec<Span<'_>> = seats.iter().filter_map(|seat| Span::of(seat)).collect();
    let mut drawn = head(&named, &seats, &spans, columns);
    if !choice.help && matches!(choice.view, View::All | View::Servers) {
        drawn.extend(health::findings(verdict, (lines / 8).max(2)));
        drawn.extend(health::sites(verdict, (lines / 4).max(2)));
    }
    if !choice.help {
        drawn.extend(durability::lines(spans.iter().map(|span| span.server), (lines / 6).max(2)));
    }
    let room = |drawn: &Vec<Line>| lines.saturating_sub(drawn.len());
    if choice.help {
        drawn.extend(HELP.lines().map(|line| Line::new(Style::Plain, line)));
    } else if choice.view == View::All {
        let mut servers = servers(&seats, &spans);
        // Slow commands are rare, so a few lines are enough for them; servers get half where there are many.
        let (most, few) = ((room(&drawn) / 2).max(3), (room(&drawn) / 6).clamp(2, 5));
        servers.sort(0, false);
        drawn.extend(servers.draw(None, 0, columns, most));
        let mut slow = slow(&spans);
        slow.sort(0, false);
        let slow = slow.draw(None, 0, columns, slow.rows.len().min(few) + 1);
        let last = if slow.len() > 1 { slow.len() + 1 } else { 0 };
        let mut commands = commands(&spans);
        let sorted = commands.sort(choice.order, choice.reversed);
        drawn.push(Line::default());
        let most = room(&drawn).saturating_sub(last).min(if lines > 200 { 16 } else { lines });
        drawn.extend(commands.draw(sorted, choice.skipped, columns, most));
        if last > 0 && room(&drawn) >= last {
            drawn.push(Line::default());
            drawn.extend(slow);
        }
    } else {
        let mut table = match choice.view {
            View::Commands => commands(&spans),
            View::Slow => slow(&spans),
            View::Clients => clients(&spans),
            View::All | View::Servers => servers(&seats, &spans),
        };
        let sorted = table.sort(choice.order, choice.reversed);
        let room = room(&drawn);
        drawn.extend(table.draw(sorted, choice.skipped, columns, room));
    }
    drawn.truncate(lines);
    drawn.iter().map(|line| line.clipped(columns)).collect()
}

/// A server that several addresses lead to is shown under the first of them; who has been away for long, not at all.
fn without_twins(seats: &[Seat]) -> Vec<&Seat> {
    let mut kept: Vec<&Seat> = Vec::new();
    for seat in seats.iter().filter(|seat| !seat.is_embedded_sentinel(seats)) {
        if kept.is_empty() || !seat.is_gone() && !kept.iter().any(|other| seat.is_twin_of(other)) {
            kept.push(seat);
        }
    }
    kept.sort_by_key(|seat| order(&seat.address));
    kept
}

/// Two lines about all servers, and an empty one.
fn head(place: &str, seats: &[&Seat], spans: &[Span<'_>], columns: usize) -> Vec<Line> {
    let mut bar = format!(" {}", shown(place));
    if let Some(first) = spans.iter().find(|span| span.server.address.to_string() == place).or(spans.first()) {
        let (program, version) = first.server.program();
        let up = span(first.server.info.int("uptime_in_seconds").unwrap_or(0));
        bar.push_str(&format!("  {program} {}  up {up}", shown(version)));
    }
    if seats.len() > 1 {
        bar.push_str(&format!("  {} servers", seats.len()));
    }
    let blanks = columns.min(200).saturating_sub(width(&bar));
    bar.push_str(&" ".repeat(blanks));

    // As in the console, commands and keys count on primaries only, because replicas repeat them.
    let primaries = || spans.iter().filter(|span| span.server.role() == "primary");
    let all = || spans.iter().filter(|span| span.server.holds_data());
    let rate = |counter: &str| -> f64 { all().filter_map(|span| span.rate(counter)).sum() };
    let sum = |field: &str| -> i64 { all().filter_map(|span| span.server.info.int(field)).sum() };
    let (hits, misses) = (rate("keyspace_hits"), rate("keyspace_misses"));
    let share = if hits + misses > 0.0 { format!("{:.0}%", hits / (hits + misses) * 100.0) } else { "-".to_owned() };
    let keys: i64 = primaries().map(|span| span.server.keys()).sum();
    let first = format!(
        " {} ops/s   hits {share}   {}   memory {}   clients {}, {} blocked",
        count(primaries().filter_map(Span::ops).sum()),
        several(keys, "key"),
        bytes(sum("used_memory")),
        count(sum("connected_clients") as f64),
        count(sum("blocked_clients") as f64),
    );
    let wait = primaries().filter_map(Span::reply_wait).reduce(f64::max);
    let second = format!(
        " in {}B/s   out {}B/s   expired {}/s   evicted {}/s   errors {}/s{}",
        bytes(rate("total_net_input_bytes") as i64),
        bytes(rate("total_net_output_bytes") as i64),
        count(rate("expired_keys")),
        count(rate("evicted_keys")),
        count(rate("total_error_replies")),
        wait.map_or_default(|wait| format!("   wait {}", micros(wait))),
    );
    vec![Line::new(Style::Bar, bar), Line::new(Style::Bold, first), Line::new(Style::Plain, second), Line::default()]
}

const SERVERS: &[Column] = &[
    Column("SERVER", 20),
    Column("ROLE", 8),
    Column("OPS/S", 7),
    Column("HITS", 4),
    Column("MEM", 5),
    Column("FULL", 4),
    Column("CLIENTS", 7),
    Column("KEYS", 7),
    Column("LAG", 4),
    Column("SLOTS", 5),
];

fn servers(seats: &[&Seat], spans: &[Span<'_>]) -> Table {
    let rows = seats.iter().map(|seat| {
        let place = Cell::Text(tail(&shown(&seat.address.to_string()), 20));
        match (Span::of(seat), &seat.away) {
            (Some(span), _) => server(place, &span, spans),
            (None, Some((since, why))) => {
                let text = format!("unreachable for {}, retrying: {why}", self::span(since.elapsed().as_secs() as i64));
                Row { style: Style::Alarm, cells: vec![place, Cell::Text(text)] }
            }
            (None, None) => Row { style: Style::Plain, cells: vec![place, Cell::Text("connecting".to_owned())] },
        }
    });
    Table { columns: SERVERS, first: None, rows: rows.collect() }
}

fn server(place: Cell, span: &Span<'_>, spans: &[Span<'_>]) -> Row {
    let (server, info) = (span.server, &span.server.info);
    let number = |field: &str, write: fn(f64) -> String| Cell::number(info.float(field), write);
    let size = |number: f64| bytes(number as i64);
    let limit = info.float("maxmemory").filter(|limit| *limit > 0.0);
    let full = limit.and_then(|limit| Some(info.float("used_memory")? / limit * 100.0));
    let is_cut_off = server.is_replica() && !info.is("master_link_status", "up");
    let is_full = full.is_some_and(|full| full >= 90.0) && info.is("maxmemory_policy", "noeviction");
    let lag = if is_cut_off {
        Cell::Number(Some(f64::MAX), "down".to_owned())
    } else {
        Cell::number(lag(span, spans), |s| format!("{s:.0}s"))
    };
    let is_data = server.holds_data();
    Row {
        style: if is_cut_off || is_full || info.get("proxy_status").is_some_and(|status| status != "ok") {
            Style::Alarm
        } else {
            Style::Plain
        },
        cells: vec![
            place,
            Cell::Text(server.role().to_owned()),
            Cell::number(span.ops(), count),
            Cell::number(span.hits(), |hits| format!("{hits:.0}%")),
            number("used_memory", size),
            Cell::number(full, |full| format!("{full:.0}%")),
            number("connected_clients", count),
            Cell::number(is_data.then(|| server.keys() as f64), count),
            lag,
            Cell::number(slots(span, spans), |slots| format!("{slots:.0}")),
        ],
    }
}

/// A replica's lag is known to its primary, which names it by address.
fn lag(span: &Span<'_>, spans: &[Span<'_>]) -> Option<f64> {
    let mut links = spans.iter().flat_map(|primary| primary.server.info.replicas());
    links.find(|link| link.address == span.server.address).map(|link| link.lag_seconds as f64)
}

/// How many slots a node has, by whoever told of the cluster.
fn slots(span: &Span<'_>, spans: &[Span<'_>]) -> Option<f64> {
    let teller = spans.iter().find(|span| !span.server.nodes.is_empty())?;
    let is_itself = std::ptr::eq(teller.server, span.server);
    let place = span.server.address.to_string();
    let nodes = &teller.server.nodes;
    let node = nodes.iter().find(|node| if is_itself { node.has_flag("myself") } else { node.address() == place })?;
    (!node.is_replica()).then(|| node.slots.len() as f64)
}

const COMMANDS: &[Column] = &[
    Column("COMMAND", 20),
    Column("CALLS/S", 8),
    Column("TIME", 5),
    Column("AVG", 8),
    Column("P50", 8),
    Column("P99", 8),
    Column("FAILED/S", 9),
];

fn commands(spans: &[Span<'_>]) -> Table {
    let mut all: BTreeMap<String, Command> = BTreeMap::new();
    spans.iter().for_each(|span| span.commands(&mut all));
    let whole: f64 = all.values().map(|command| command.work).sum();
    let rows = all.iter().map(|(name, command)| Row {
        style: Style::Plain,
        cells: vec![
            Cell::Text(shortened(&shown(name), 20)),
            Cell::number(Some(command.calls), count),
            Cell::number((whole > 0.0).then(|| command.work / whole * 100.0), |share| format!("{share:.0}%")),
            Cell::number((command.calls > 0.0).then(|| command.work / command.calls), micros),
            Cell::number((command.median > 0.0).then_some(command.median), micros),
            Cell::number((command.worst > 0.0).then_some(command.worst), micros),
            Cell::number(Some(command.failed), count),
        ],
    });
    Table { columns: COMMANDS, first: Some(2), rows: rows.collect() }
}

const SLOW: &[Column] = &[Column("TOOK", 8), Column("AGO", 10), Column("SERVER", 20), Column("SLOW COMMAND", 38)];

/// The latest first.
fn slow(spans: &[Span<'_>]) -> Table {
    let mut rows = Vec::new();
    for span in spans {
        let now = span.server.info.int("server_time_usec").map(|now| now / 1_000_000);
        for slow in &span.server.slow {
            let ago = now.map(|now| (now - slow.at) as f64);
            let cells = vec![
                Cell::number(Some(slow.micros as f64), micros),
                Cell::number(ago, |ago| self::span(ago as i64)),
                Cell::Text(tail(&shown(&span.server.address.to_string()), 20)),
                Cell::Text(slow.shown(4)),
            ];
            rows.push((-slow.at, Row { style: Style::Plain, cells }));
        }
    }
    rows.sort_by_key(|(at, _)| *at);
    Table { columns: SLOW, first: None, rows: rows.into_iter().map(|(_, row)| row).collect() }
}

const CLIENTS: &[Column] = &[
    Column("CLIENT", 20),
    Column("NAME", 14),
    Column("AGE", 8),
    Column("IDLE", 8),
    Column("MEM", 5),
    Column("OMEM", 6),
    Column("COMMAND", 12),
];

fn clients(spans: &[Span<'_>]) -> Table {
    let all = spans.iter().flat_map(|span| &span.server.clients);
    let rows = all.map(|client| {
        let time = |field: &str| Cell::number(client.float(field), |seconds| span(seconds as i64));
        let size = |field: &str| Cell::number(client.float(field), |size| bytes(size as i64));
        Row {
            style: Style::Plain,
            cells: vec![
                Cell::Text(tail(&shown(client.text("addr")), 20)),
                Cell::Text(shortened(&shown(client.text("name")), 14)),
                time("age"),
                time("idle"),
                size("tot-mem"),
                size("omem"),
                Cell::Text(shown(client.text("cmd"))),
            ],
        }
    });
    Table { columns: CLIENTS, first: Some(4), rows: rows.collect() }
}

/// The end of a text that is too long: of an address the port tells most.
fn tail(text: &str, most: usize) -> String {
    let length = text.chars().count();
    if length <= most {
        text.to_owned()
    } else {
        ['…'].into_iter().chain(text.chars().skip(length + 1 - most)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::board::Sample;
    use super::*;
    use crate::facts::Slow;
    use crate::picture::Server;
    use client::Address;
    use discovery::Fields;
    use std::time::{Duration, Instant};

    fn seat(port: u16, before: &str, now: &str) -> Seat {
        let address = Address::tcp("127.0.0.1", port);
        let begin = Instant::now();
        let sample = |info: &str, at: Instant| {
            let mut server = Server::new(address.clone(), String::new());
            server.info =
                Fields::of_lines(&format!("run_id:{port}\nredis_version:8.0.6\nserver_time_usec:9000000\n{info}"));
            server.slow.push(Slow {
                id: 1,
                at: 4,
                micros: 20_000,
                words: vec!["KEYS".into(), "*".into()],
                ..Slow::default()
            });
            server.clients.push(Fields::of_words("addr=1.1.1.1:1 name=\x1b[31mred cmd=get tot-mem=2048", ' '));
            Sample { server, at }
        };
        let now = Some(sample(now, begin + Duration::from_secs(1)));
        Seat { now, before: Some(sample(before, begin)), away: None, address }
    }

    fn board() -> Vec<Seat> {
        let primary = seat(
            7000,
            "role:master\ntotal_commands_processed:0\ncmdstat_get:calls=0,usec=0",
            "role:master\ntotal_commands_processed:12000\nused_memory:1048576\nmaxmemory:2097152\n\
             slave0:ip=127.0.0.1,port=7001,lag=3\ncmdstat_get:calls=9000,usec=18000\ndb0:keys=5,expires=0",
        );
        let replica = seat(7001, "role:slave", "role:slave\nmaster_link_status:up");
        let mut gone = seat(7002, "", "");
        (gone.now, gone.before) = (None, None);
        gone.away = Some((Instant::now(), "Connection refused".to_owned()));
        vec![primary, replica, gone]
    }

    fn text(choice: &Choice, size: (usize, usize)) -> String {
        let lines = draw(&board(), None, choice, size);
        assert!(lines.len() <= size.1 && lines.iter().all(|line| width(&line.text()) <= size.0));
        lines.iter().map(|line| format!("{}\n", line.text())).collect()
    }

    #[test]
    fn everything_is_on_one_screen() {
        let text = text(&Choice::default(), (80, 24));
        for expect in [
            " 127.0.0.1:7000  Redis 8.0.6",
            " 12,000 ops/s ",
            "127.0.0.1:7000       primary   12,000",
            "  50%",
            "   3s",
            "unreachable for 0 s, retrying: Connection refused",
            "get                     9,000  100%     2 µs",
            "   20 ms        5 s 127.0.0.1:7000       KEYS *",
        ] {
            assert!(text.contains(expect), "{expect}\n{text}");
        }
    }

    #[test]
    fn every_view_fits_every_size_and_names_stay_text() {
        for view in View::ALL {
            for size in [(1, 1), (20, 5), (80, 24), (300, 100)] {
                for help in [false, true] {
                    let text = text(&Choice { view, order: 3, skipped: 7, help, reversed: true }, size);
                    assert!(!text.contains('\x1b'));
                }
            }
        }
        assert!(text(&Choice { view: View::Clients, ..Choice::default() }, (80, 24)).contains(r"\x1b[31mred"));
    }

    #[test]
    fn a_server_with_two_addresses_is_shown_once() {
        let mut seats = vec![seat(1, "", ""), seat(1, "", "")];
        seats[1].address = Address::tcp("localhost", 1);
        assert_eq!(without_twins(&seats.clone()).len(), 1);
        assert_eq!(tail("a-very-long-name.example:7000", 12), "…xample:7000");
    }
}
