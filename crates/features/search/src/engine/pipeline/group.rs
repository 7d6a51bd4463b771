//! `GROUPBY`, in two halves: each shard reduces its rows to one row of reducer states per group, and the coordinator combines those.

use structures::hash::Map;
use structures::random::Random;

use super::reducer::{Reducer, State};
use crate::engine::context::{Failure, Meter};
use crate::engine::datum::{Datum, Row, row_bytes};

#[derive(Debug)]
pub struct Group {
    pub keys: Vec<usize>,
    pub reducers: Vec<Reducer>,
    /// Of its result rows, which have room for what later steps compute.
    pub width: usize,
}

/// The states of the reducers, by key.
#[derive(Default)]
pub struct Groups {
    /// The groups are numbered as they appear, and `states` has theirs in that order.
    numbers: Map<Row, usize>,
    states: Vec<State>,
}

impl Group {
    /// Of the rows that [`Group::export`] returns.
    pub fn partial_width(&self) -> usize {
        self.keys.len() + self.reducers.len()
    }

    /// A row with lists as keys joins the group of every combination of their items.
    pub fn add(&self, groups: &mut Groups, row: &[Datum], meter: &Meter<'_>) -> Result<(), Failure> {
        let mut add = |key: &[Datum]| self.update(groups, key, meter, |at, state| self.reducers[at].add(state, row));
        if let [column] = self.keys[..]
            && let key @ [_] = row[column].items()
        {
            return add(key);
        }
        let choices = |column: &usize| row[*column].items().len().max(1);
        for mut combination in 0..self.keys.iter().map(choices).fold(1, usize::saturating_mul) {
            let pick = |column: &usize| {
                let item = row[*column].item(combination % choices(column)).clone();
                combination /= choices(column);
                item
            };
            add(&Row::from_iter(self.keys.iter().map(pick)))?;
        }
        Ok(())
    }

    /// One row of reducer states per group.
    pub fn export(&self, groups: Groups) -> Vec<Row> {
        self.rows(groups, |_, state| state.export())
    }

    /// The result, sorted by key.
    pub fn combine(&self, partial_rows: &[Row], seed: u64, meter: &Meter<'_>) -> Result<Vec<Row>, Failure> {
        let (mut groups, mut random) = (Groups::default(), Random::new(seed));
        for row in partial_rows {
            let (key, exported) = row.split_at(self.keys.len());
            self.update(&mut groups, key, meter, |at, state| state.absorb(exported[at].items()))?;
        }
        let mut rows = self.rows(groups, |reducer, state| reducer.result(state, &mut random));
        for row in &mut rows {
            row.resize(self.width, Datum::Null);
            meter.allocate(row_bytes(row))?;
        }
        rows.sort_unstable();
        Ok(rows)
    }

    /// In the order in which the groups appeared, which does not depend on the hash function.
    fn rows(&self, groups: Groups, mut value: impl FnMut(&Reducer, State) -> Datum) -> Vec<Row> {
        let (mut keys, mut states) = (Vec::from_iter(groups.numbers), groups.states.into_iter());
        keys.sort_unstable_by_key(|(_, number)| *number);
        let complete = |(mut row, _): (Row, usize)| {
            row.extend(self.reducers.iter().zip(&mut states).map(|(reducer, state)| value(reducer, state)));
            row
        };
        keys.into_iter().map(complete).collect()
    }

    /// `change` returns the bytes by which a state has grown.
    fn update(
        &self,
        groups: &mut Groups,
        key: &[Datum],
        meter: &Meter<'_>,
        change: impl Fn(usize, &mut State) -> usize,
    ) -> Result<(), Failure> {
        let (number, count) = (groups.numbers.get(key).copied(), self.reducers.len());
        if number.is_none() {
            meter.allocate(2 * size_of::<Row>() + row_bytes(key) + count * size_of::<State>())?;
            groups.states.extend(self.reducers.iter().map(Reducer::state));
            groups.numbers.insert(key.to_vec(), groups.numbers.len());
        }
        let states = &mut groups.states[number.unwrap_or(groups.numbers.len() - 1) * count..][..count];
        meter.budget.spend(4 * key.len() + 2 * count)?;
        meter.allocate(states.iter_mut().enumerate().map(|(at, state)| change(at, state)).sum())
    }
}
