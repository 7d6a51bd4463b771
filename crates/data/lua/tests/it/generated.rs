//! Programs by chance do what PUC Lua does with them: values, messages with names and lines, order of evaluation.
//!
//! The quick tier compares hashes of PUC Lua's recorded output. The slow tier runs each program on `lua5.1` as well; with
//! `RUBELLITE_BLESS=1` that test rewrites the hashes.

use std::process::Command;

use crate::programs::output_of;

const PROGRAMS: u64 = 150;
const KNOWN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/generated.expected");

/// Numbers by chance, the same for the same seed.
pub struct Chance(pub u64);

impl Chance {
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((mixed ^ mixed >> 31) % limit as u64) as usize
    }

    pub fn of<'t>(&mut self, list: &[&'t str]) -> &'t str {
        list[self.below(list.len())]
    }
}

/// What every program starts with. Texts stay short, however often they are joined.
const PRELUDE: &str = "\
local function cut(x) if type(x) == 'string' then return x:sub(1, 40) end return x end
local function show(...)
  local line = {}
  for i = 1, select('#', ...) do
    local x = select(i, ...)
    line[i] = (type(x) == 'table' or type(x) == 'function') and type(x) or tostring(x)
  end
  print(table.concat(line, ' '))
end
local a, b, c, d, e, t, u = 1, 2.5, 'x', '10', nil, {1, 2, 3, x = 'y'}, {}
setmetatable(u, {__index = function(_, k) return k end, __add = function(x, y) return 7 end, __call = function(_, x) return x end,
  __lt = function() return true end, __concat = function() return 'joined' end, __newindex = function(t, k, v) rawset(t, k, cut(v)) end})
local function f(x, ...) if x then return ..., x end end
local function g(n) return n, n end
";

const NAMES: [&str; 8] = ["a", "b", "c", "d", "e", "t", "u", "global"];

struct Writer {
    chance: Chance,
    text: String,
    loops: usize,
}

impl Writer {
    fn name(&mut self) -> &'static str {
        self.chance.of(&NAMES)
    }

    fn list(&mut self, depth: usize) -> String {
        let count = self.chance.below(4);
        Vec::from_fn(count, |_| self.expression(depth)).join(", ")
    }

    fn expression(&mut self, depth: usize) -> String {
        let kind = if depth == 0 { self.chance.below(9) } else { self.chance.below(34) };
        let less = depth.saturating_sub(1);
        match kind {
            0..=3 => self.name().to_owned(),
            4 | 5 => self.chance.of(&["0", "1", "2", "3", "-1", "0.5", "1e15", "7", "255", "1e300"]).to_owned(),
            6 => self.chance.of(&["''", "'a'", "'12'", "\"b\\n\"", "[[long]]", "' 3 '", "'0x10'"]).to_owned(),
            7 => self.chance.of(&["nil", "true", "false"]).to_owned(),
            8 => self.chance.of(&["#t", "t.x", "t[1]", "u.some", "#'abc'", "...", "(...)"]).to_owned(),
            9..=13 => {
                let operator = self.chance.of(&["+", "-", "*", "/", "%", "^"]);
                format!("({} {operator} {})", self.expression(less), self.expression(less))
            }
            14..=17 => {
                let operator = self.chance.of(&["==", "~=", "<", "<=", ">", ">="]);
                format!("({} {operator} {})", self.expression(less), self.expression(less))
            }
            18..=21 => {
                let operator = self.chance.of(&["and", "or"]);
                format!("({} {operator} {})", self.expression(less), self.expression(less))
            }
            22 => format!("({}{})", self.chance.of(&["not ", "-", "#"]), self.expression(less)),
            23 | 24 => format!("cut({} .. {})", self.expression(less), self.expression(less)),
            25 => format!("{}[{}]", self.name(), self.expression(less)),
            26 => format!("{}.{}", self.name(), self.chance.of(&["x", "y", "n"])),
            27 => format!("{}({})", self.chance.of(&["f", "g", "u", "tostring", "tonumber", "type"]), self.list(less)),
            28 => format!("math.{}({})", self.chance.of(&["floor", "abs", "max", "min"]), self.list(less)),
            29 => format!("string.{}({})", self.chance.of(&["len", "sub", "upper", "byte", "find"]), self.list(less)),
            30 => format!("{{{}, n = {}}}", self.list(less), self.expression(less)),
            31 => format!("(select({}, {}))", self.chance.of(&["1", "2", "'#'", "-1"]), self.expression(less)),
            32 => format!("(function(...) return {} end)({})", self.list(less), self.list(less)),
            _ => format!("{}:{}({})", self.name(), self.chance.of(&["len", "rep", "x"]), self.chance.below(4)),
        }
    }

    fn line(&mut self, text: &str) {
        self.text.push_str(text);
        self.text.push('\n');
    }

    fn block(&mut self, depth: usize) {
        for _ in 0..1 + self.chance.below(3) {
            self.statement(depth);
        }
    }

    fn statement(&mut self, depth: usize) {
        let kind = if depth == 0 { self.chance.below(8) } else { self.chance.below(17) };
        let (name, value) = (self.name(), self.expression(2));
        match kind {
            0..=2 => self.line(&format!("{name} = {value}")),
            3 => {
                let (other, second) = (self.name(), self.expression(1));
                self.line(&format!("{name}, {other} = {value}, {second}"));
            }
            4 => {
                let (table, key) = (if self.chance.below(2) == 0 { "t" } else { name }, self.expression(1));
                self.line(&format!("{table}[{key}] = {value}"));
            }
            5 | 6 => {
                let values = self.list(2);
                self.line(&format!("show({values})"));
            }
            7 => self.line(&format!("local {name} = {value}")),
            8 | 9 => {
                self.line(&format!("if {value} then"));
                self.block(depth - 1);
                if self.chance.below(2) == 0 {
                    let other = self.expression(1);
                    self.line(&format!("elseif {other} then"));
                    self.block(depth - 1);
                }
                self.line("else");
                self.block(depth - 1);
                self.line("end");
            }
            10 => self.looped(depth, &format!("for {name} = 1, {} do", self.chance.0 % 5), "end"),
            11 => self.looped(depth, &format!("for i, {name} in ipairs({{{value}, 2, 3}}) do"), "end"),
            12 | 13 => {
                self.loops += 1;
                let count = format!("n{}", self.loops);
                self.line(&format!("local {count} = 0"));
                let step = format!("{count} = {count} + 1 if {count} > 4 then break end");
                if kind == 12 {
                    self.looped(depth, &format!("while {value} do {step}"), "end");
                } else {
                    self.looped(depth, &format!("repeat {step}"), &format!("until {value}"));
                }
            }
            14 => {
                self.line(&format!("local function h({name}, ...)"));
                self.block(depth - 1);
                let values = self.list(1);
                self.line(&format!("return {values}\nend"));
                let arguments = self.list(1);
                self.line(&format!("show(pcall(h, {name}, {}))", if arguments.is_empty() { "1" } else { &arguments }));
            }
            15 => {
                self.line("do");
                self.block(depth - 1);
                self.line("end");
            }
            _ => {
                self.line("show(pcall(function(...)");
                self.block(depth - 1);
                self.line("end, 1, 'two'))");
            }
        }
    }

    fn looped(&mut self, depth: usize, head: &str, tail: &str) {
        self.line(head);
        self.block(depth - 1);
        self.line(tail);
    }
}

fn program(seed: u64) -> String {
    let mut writer = Writer { chance: Chance(seed), text: PRELUDE.to_owned(), loops: 0 };
    for _ in 0..12 {
        writer.line("show(pcall(function(...)");
        writer.block(3);
        writer.line("end, 5, 'six'))\nshow(a, b, c, d, e, type(t), global)");
    }
    writer.text
}

fn ours(program: &str) -> Vec<u8> {
    output_of(program.as_bytes(), "generated", false)
}

/// What PUC Lua prints.
fn puc(program: &str) -> Vec<u8> {
    let code = "local f, e = loadstring(io.read('*a'), '=generated') if f then f() else print('lua: ' .. e) end";
    let mut child = Command::new("lua5.1")
        .args(["-e", code])
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .spawn()
        .expect("lua5.1 on PATH");
    std::io::Write::write_all(&mut child.stdin.take().unwrap(), program.as_bytes()).unwrap();
    child.wait_with_output().unwrap().stdout
}

fn hash(output: &[u8]) -> u64 {
    output.iter().fold(0xCBF2_9CE4_8422_2325, |hash, &byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01B3))
}

#[test]
fn random_programs_print_the_recorded_output() {
    let known = std::fs::read_to_string(KNOWN).unwrap();
    assert_eq!(known.lines().count() as u64, PROGRAMS);
    for (seed, known) in (0..).zip(known.lines()) {
        let program = program(seed);
        assert_eq!(format!("{:016x}", hash(&ours(&program))), known, "seed {seed}: {program}");
    }
}

#[test]
#[ignore = "slow tier: needs lua5.1"]
fn random_programs_print_what_puc_lua_prints() {
    let mut hashes = String::new();
    let scale: u64 = std::env::var("RUBELLITE_SCALE").ok().and_then(|scale| scale.parse().ok()).unwrap_or(1);
    for seed in 0..PROGRAMS * scale {
        let program = program(seed);
        let (ours, expected) = (ours(&program), puc(&program));
        let (ours, expected) = (String::from_utf8_lossy(&ours), String::from_utf8_lossy(&expected));
        for (number, (ours, expected)) in ours.lines().zip(expected.lines()).enumerate() {
            assert_eq!(ours, expected, "seed {seed}, line {} of the output of\n{program}", number + 1);
        }
        assert_eq!(ours.len(), expected.len(), "seed {seed}: {program}");
        if seed < PROGRAMS {
            hashes += &format!("{:016x}\n", hash(expected.as_bytes()));
        }
    }
    if std::env::var_os("RUBELLITE_BLESS").is_some() {
        std::fs::write(KNOWN, hashes).unwrap();
    } else {
        let known = std::fs::read_to_string(KNOWN).unwrap();
        assert!(hashes == known, "the programs have changed: run this once with RUBELLITE_BLESS=1");
    }
}
