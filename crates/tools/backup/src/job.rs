//! What a restore will contain: the plan for the options, and how the result differs from the archived deployment.

use archive::catalog::{Catalog, Shard};
use archive::plan::{Plan, Point, Scope, ShardPlan, plan_for};
use archive::time::{AHEAD_MS, Utc};
use archive::{Error, Store};

use super::options::Options;
use super::output::{now, say};

/// A difference between the ends of the shards that is worth a warning.
const LAGGING_MS: i64 = 10_000;
/// A shorter word is the number of a shard.
const SHORTEST_ID: usize = 6;

pub struct Job<'a> {
    pub store: &'a dyn Store,
    pub catalog: &'a Catalog,
    pub options: &'a Options,
    pub plan: Plan<'a>,
    /// The indexes of the shards to restore.
    pub chosen: Vec<usize>,
    scope: Scope,
}

impl<'a> Job<'a> {
    /// `damaged` has the keys that were excluded from the catalog.
    pub fn new(
        store: &'a dyn Store,
        catalog: &'a Catalog,
        options: &'a Options,
        point: Point,
        damaged: &[String],
    ) -> Result<Self, Error> {
        let mut numbered = Vec::new();
        if options.shards.iter().any(|word| shard_number(word).is_some()) {
            let point = if let Point::Time(_) = point { point } else { Point::Latest };
            numbered =
                plan_for(store, catalog, point, None, &Scope { allows_partial: true, ..Scope::default() })?.shards;
        }
        let shards = options.shards.iter().map(|word| shard_name(catalog, &numbered, word).map(str::to_owned));
        let scope = Scope {
            shards: shards.collect::<Result<_, _>>()?,
            allows_partial: options.allows_partial,
            allows_idle: options.point.is_none(),
            stopped: stopped_shards(store, catalog),
            damaged: damaged.to_vec(),
        };
        let plan = plan_for(store, catalog, point, options.history.as_deref(), &scope)?;
        // A stopped shard says nothing about the future.
        if let Point::Time(time) = point
            && time > now()
            && plan.shards.iter().all(|shard| shard.ends_before(point).is_some())
        {
            return Err(Error::Time(time));
        }
        let chosen = (0..plan.shards.len()).filter(|index| scope.includes(plan.shards[*index].name)).collect();
        let job = Job { store, catalog, options, plan, chosen, scope };
        job.scope.shards.iter().try_for_each(|name| job.index_of(name).map(drop))?;
        Ok(job)
    }

    /// Finds a shard that the user has named.
    pub fn index_of(&self, word: &str) -> Result<usize, Error> {
        let name = shard_name(self.catalog, &self.plan.shards, word)?;
        let index = self.plan.shards.iter().position(|shard| shard.name == name);
        index.ok_or_else(|| Error::Local(format!("shard {name} had no slots at that time")))
    }

    /// A shard's name in messages. In a cluster it is also that of its directory.
    pub fn label(&self, index: usize) -> String {
        if self.catalog.format.cluster { format!("shard-{}", index + 1) } else { "the primary".to_owned() }
    }

    /// Whether the user has asked for the newest data.
    pub fn is_latest(&self) -> bool {
        self.options.point.is_none() && self.options.history.is_none()
    }

    /// Whether keys are left out or changed, so that the result is not a state that the server ever had.
    pub fn edits_keys(&self) -> bool {
        !self.options.selection.is_everything() || self.options.changes_ttls()
    }

    /// One line for each way in which the result is less than the whole deployment at one time.
    pub fn omissions(&self) -> Vec<String> {
        let (selection, mut lines) = (&self.options.selection, Vec::new());
        let mut only = |what: &str, items: Vec<String>| {
            lines.extend((!items.is_empty()).then(|| format!("only {what} {}", items.join(", "))));
        };
        if !self.options.shards.is_empty() && self.catalog.format.cluster {
            only("shard", self.chosen.iter().map(|index| self.plan.shards[*index].name.to_owned()).collect());
        }
        only("database", selection.databases.iter().map(u16::to_string).collect());
        only("keys that match", selection.patterns.iter().map(|it| format!("'{}'", it.escape_ascii())).collect());
        for &index in self.chosen.iter().filter(|index| !self.was_stopped(**index)) {
            let end = self.plan.shards[index].ends_before(self.plan.point);
            lines.extend(end.map(|end| format!("{} has only the writes before {}", self.label(index), Utc(end))));
        }
        lines.extend(self.plan.flaws.iter().map(Error::to_string));
        lines
    }

    fn was_stopped(&self, index: usize) -> bool {
        let shard = &self.plan.shards[index];
        self.scope.stopped.iter().any(|name| name == shard.name)
            && matches!(self.plan.point, Point::Time(time) if self.scope.was_idle(shard, &self.catalog.shards[shard.name], time))
    }

    pub fn point(&self) -> String {
        match self.plan.point {
            Point::Time(time) => Utc(time).to_string(),
            Point::Offset(offset) => format!("offset {offset}"),
            Point::Latest => "the latest time".to_owned(),
        }
    }

    /// Says what is restored, and where that may not be what the user expects.
    pub fn announce(&self) {
        let (catalog, plan, is_latest) = (self.catalog, &self.plan, self.is_latest());
        say(format_args!("Restoring to {}", self.point()));
        self.omissions().iter().for_each(|line| say(format_args!("Partial restore: {line}")));
        for &index in &self.chosen {
            let (shard, name) = (&plan.shards[index], self.label(index));
            match (shard.ends_before(plan.point), shard.point) {
                (Some(end), _) if self.was_stopped(index) => {
                    say(format_args!(
                        "Warning: {name} was shut down at {}, where its archive ends. A later write is not included.",
                        Utc(end)
                    ));
                }
                (None, Point::Time(time)) if shard.point != plan.point => {
                    say(format_args!("Restoring {name} to {}, when keys that were moving had reached it", Utc(time)));
                }
                _ => {}
            }
            if let Some(ended) = shard.outlived().map(Utc) {
                say(format_args!(
                    "Warning: a replica of {name} was promoted, and archived until {ended}. It is left out."
                ));
            }
            if let Some(last) = shard.before_restart(&catalog.shards[shard.name]).filter(|_| is_latest).map(Utc) {
                say(format_args!("Warning: {name} has restarted. If it lost data then, restore with --to-time {last}"));
            }
        }
        let Some(newest) = catalog.shards.values().flat_map(Shard::ranges).map(|(_, last)| last).max() else { return };
        if is_latest && matches!(plan.point, Point::Time(time) if newest - time > LAGGING_MS) {
            say(format_args!(
                "Warning: some shards are archived up to {}, but others end here. See --partial.",
                Utc(newest)
            ));
        }
        // After a restart with the right clock, only the logs still have the future times.
        let newest = plan.shards.iter().map(|shard| shard.latest).fold(newest, i64::max);
        if newest - now() > AHEAD_MS {
            say(format_args!(
                "Warning: the archive reaches {}. A clock was ahead, so its times are unreliable.",
                Utc(newest)
            ));
        }
    }
}

/// A shard whose last log cannot be read counts as running, so that it does not block the restore of another.
fn stopped_shards(store: &dyn Store, catalog: &Catalog) -> Vec<String> {
    let plans = catalog.shards.iter().filter_map(|(name, shard)| ShardPlan::latest(store, name, shard).ok().flatten());
    plans.filter(|plan| plan.ends_with_shutdown(store) == Ok(true)).map(|plan| plan.name.to_owned()).collect()
}

fn shard_number(word: &str) -> Option<usize> {
    word.strip_prefix("shard-").or(Some(word).filter(|word| word.len() < SHORTEST_ID))?.parse().ok()
}

fn shard_name<'a>(catalog: &'a Catalog, numbered: &[ShardPlan<'a>], word: &str) -> Result<&'a str, Error> {
    if let Some(number) = shard_number(word) {
        let shard = number.checked_sub(1).and_then(|index| numbered.get(index));
        let unknown = || Error::Local(format!("there is no shard {number}; the numbers are 1 to {}", numbered.len()));
        return shard.map(|shard| shard.name).ok_or_else(unknown);
    }
    match catalog.shards.keys().filter(|name| name.starts_with(word)).collect::<Vec<_>>()[..] {
        [name] => Ok(name),
        _ => Err(Error::Local(format!("{word:?} does not name exactly one shard of 'archive list'"))),
    }
}
