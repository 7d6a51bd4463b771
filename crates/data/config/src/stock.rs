//! The four lines of a stock `redis.conf` that would override the defaults of a group or named cluster.
//!
//! They only spell out defaults of Redis, so together they show no choice of the user. A line is recognised by its
//! value, in any spelling and in any file or flag. The server decides whether to ignore them; the other lines of the same
//! directives then apply as usual, including a repetition of one stock line.

use std::sync::Arc;

use crate::directive::Directive;
use crate::directives::{self, Config};

/// Each directive, with the value of its stock line.
pub const STOCK_LINES: [(&str, &str); 4] = [
    ("appendonly", "no"),
    ("appendfsync", "everysec"),
    ("repl-diskless-sync-delay", "5"),
    ("client-output-buffer-limit", "replica 256mb 64mb 60"),
];

/// What the files and flags say about those directives.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stock {
    /// Their lines in order, without the ignored ones.
    lines: Vec<Stated>,
    ignored: Vec<&'static str>,
}

#[derive(Clone, Debug)]
struct Stated {
    name: &'static str,
    words: Vec<Vec<u8>>,
    is_stock: bool,
}

impl Stock {
    /// Records a line that has been applied.
    pub fn note(&mut self, directive: &Directive, words: &[Vec<u8>]) {
        let Some((name, value)) = STOCK_LINES.into_iter().find(|(name, _)| *name == directive.name) else { return };
        let (mut stated, mut stock) = (Config::default(), Config::default());
        directive.set_shown(&mut stock, value.as_bytes()).expect("a valid stock line");
        let is_stock = directive.set(&mut stated, words).is_ok() && directive.same(&stated, &stock);
        self.lines.push(Stated { name, words: words.to_vec(), is_stock });
    }

    /// Whether the stock line of this directive is ignored.
    pub fn ignores(&self, name: &str) -> bool {
        self.ignored.contains(&name)
    }

    fn count(&self, name: &str) -> usize {
        self.lines.iter().filter(|line| line.name == name && line.is_stock).count()
    }

    /// Gives a directive the value that its lines give it.
    fn apply(&self, directive: &Directive, config: &mut Config) {
        directive.setting.reset(config);
        for line in self.lines.iter().filter(|line| line.name == directive.name) {
            directive.set(config, &line.words).expect("it was accepted before");
        }
    }

    /// Whether a directive still has that value.
    fn holds(&self, directive: &Directive, config: &Config) -> bool {
        let mut read = Config::default();
        self.apply(directive, &mut read);
        directive.same(&read, config)
    }
}

fn all() -> impl Iterator<Item = (&'static Directive, &'static str)> {
    STOCK_LINES.into_iter().filter_map(|(name, value)| Some((directives::find(name.as_bytes())?, value)))
}

impl Config {
    /// The directives whose stock line was read and is not ignored, unless they have been changed since.
    pub fn stock_lines(&self) -> Vec<&'static str> {
        let stock = &self.sources.named.stock;
        all().filter(|(it, _)| stock.count(it.name) > 0 && stock.holds(it, self)).map(|(it, _)| it.name).collect()
    }

    /// The directives that have the values of those lines.
    pub fn with_stock_values(&self) -> Vec<&'static str> {
        let unchanged = all().filter(|(it, value)| it.set_shown(&mut self.clone(), value.as_bytes()) == Ok(false));
        unchanged.map(|(it, _)| it.name).collect()
    }

    /// Whether the stock line of this directive was read, and is ignored.
    pub fn ignores_stock_line(&self, name: &str) -> bool {
        self.sources.named.stock.ignores(name)
    }

    /// Treats the stock lines of these directives as absent. A directive that has been changed since keeps its value.
    pub fn ignore_stock_lines(&mut self, names: &[&str]) {
        let before = self.sources.named.stock.clone();
        let mut stock = Stock::clone(&before);
        // A file that is included twice has each line twice.
        let copies = all().map(|(it, _)| before.count(it.name)).min().unwrap_or_default().max(1);
        for (directive, _) in all().filter(|(it, _)| names.contains(&it.name)) {
            let name = directive.name;
            let is_stock = |line: &mut Stated| line.name == name && line.is_stock;
            stock.lines.extract_if(.., is_stock).take(copies).for_each(drop);
            stock.ignored.push(name);
            if before.holds(directive, self) {
                stock.apply(directive, self);
            }
            if stock.lines.iter().all(|line| line.name != name) {
                Arc::make_mut(&mut self.sources.named.directives).retain(|it| *it != name);
            }
        }
        self.sources.named.stock = Arc::new(stock);
        if self.cluster.name.is_some() {
            self.apply_defaults(&self.implied_defaults());
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Config, Included, Mode, Origin, Reason, Surroundings, load, rewrite, set};

    const STOCK: &str = "repl-diskless-sync-delay 5\nappendonly no\nappendfsync everysec\n\
        client-output-buffer-limit normal 0 0 0\nclient-output-buffer-limit replica 256mb 64mb 60\n\
        client-output-buffer-limit pubsub 32mb 8mb 60\n";

    struct StockFile;

    impl Surroundings for StockFile {
        fn include(&mut self, path: &[u8]) -> Result<Vec<Included>, Reason> {
            Ok(vec![Included { path: path.to_vec(), text: STOCK.into() }])
        }

        fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
            Ok(path.to_vec())
        }
    }

    fn start(text: &[u8]) -> Config {
        let mut config = load(text, Mode::Server, &mut StockFile).unwrap().config;
        let lines = config.stock_lines();
        if lines.len() == 4 {
            config.ignore_stock_lines(&lines);
        }
        config
    }

    fn obeyed(config: &Config) -> Vec<&'static str> {
        let mut names = config.weaker_than_group_defaults();
        names.extend((config.replication.repl_diskless_sync_delay != 0).then_some("delay"));
        names.extend(config.clients.client_output_buffer_limit.replica_given.then_some("limit"));
        names
    }

    #[test]
    fn only_the_stock_lines_are_absent() {
        let rows: [(String, &[&str]); 8] = [
            (STOCK.into(), &[]),
            (STOCK.replace("replica 256mb", "SLAVE 268435456").replace("no\n", "\"NO\"\n"), &[]),
            (format!("{STOCK}include stock.conf"), &[]),
            (format!("{STOCK}appendonly yes"), &[]),
            (format!("{STOCK}appendfsync no"), &["appendfsync"]),
            (format!("{STOCK}appendfsync everysec"), &["appendfsync"]),
            (format!("{STOCK}client-output-buffer-limit replica 1gb 0 0"), &["limit"]),
            (STOCK.replace("appendonly no", "appendonly yes"), &["appendfsync", "delay", "limit"]),
        ];
        for (lines, expected) in rows {
            for text in [format!("cluster shop\n{lines}"), format!("{lines}\ncluster shop")] {
                assert_eq!(obeyed(&start(text.as_bytes())), expected, "{text}");
            }
        }
    }

    #[test]
    fn rewrites_keep_the_defaults_and_a_deliberate_stock_value() {
        for lines in [STOCK, "include stock.conf\n"] {
            for (value, expected) in [("yes", &[][..]), ("no", &["appendonly"])] {
                let mut text = format!("cluster shop\n{lines}").into_bytes();
                let pairs = [(&b"appendonly"[..], value.as_bytes())];
                let mut config = set(&start(&text), &pairs, Origin::default()).unwrap().config;
                for _ in 0..2 {
                    text = rewrite(&text, &config, &[], Mode::Server, false);
                    config = start(&text);
                    assert_eq!(obeyed(&config), expected, "{}", text.escape_ascii());
                }
            }
        }
    }

    #[test]
    fn a_value_that_a_command_has_changed_stays() {
        let config = load(STOCK.as_bytes(), Mode::Server, &mut StockFile).unwrap().config;
        let lines = config.stock_lines();
        assert_eq!(config.with_stock_values(), lines);
        let mut config = set(&config, &[(b"appendfsync", b"no")], Origin::default()).unwrap().config;
        assert!(config.with_stock_values().len() == 3 && !config.stock_lines().contains(&"appendfsync"));
        config.ignore_stock_lines(&lines);
        config.apply_group_defaults(&[]);
        assert_eq!(obeyed(&config), ["appendfsync"]);
    }
}
