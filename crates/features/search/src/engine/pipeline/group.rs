//! `GROUPBY`, in two halves: each shard reduces its rows to one row of reducer states per group, and the coordinator combines those.

use std::collections::BTreeMap;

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

type Groups = BTreeMap<Row, Vec<State>>;

impl Group {
    /// Of the rows that [`Group::reduce`] returns.
    pub fn partial_width(&self) -> usize {
        self.keys.len() + self.reducers.len()
    }

    /// A row with lists as keys joins the group of every combination of their items.
    pub fn reduce(&self, rows: &[Row], meter: &Meter<'_>) -> Result<Vec<Row>, Failure> {
        let (mut groups, mut key) = (Groups::new(), Row::new());
        for row in rows {
            let choices = |column: &usize| row[*column].items().len().max(1);
            for mut combination in 0..self.keys.iter().map(choices).fold(1, usize::saturating_mul) {
                key.clear();
                for column in &self.keys {
                    key.push(row[*column].item(combination % choices(column)).clone());
                    combination /= choices(column);
                }
                self.update(&mut groups, &key, meter, |at, state| self.reducers[at].add(state, row))?;
            }
        }
        Ok(groups
            .into_iter()
            .map(|(key, states)| key.into_iter().chain(states.into_iter().map(State::export)).collect())
            .collect())
    }

    pub fn combine(&self, partial_rows: &[Row], seed: u64, meter: &Meter<'_>) -> Result<Vec<Row>, Failure> {
        let (mut groups, mut random) = (Groups::new(), Random::new(seed));
        for row in partial_rows {
            let (key, exported) = row.split_at(self.keys.len());
            self.update(&mut groups, key, meter, |at, state| state.absorb(exported[at].items()))?;
        }
        let finish = |(mut row, states): (Row, Vec<State>)| {
            row.extend(self.reducers.iter().zip(states).map(|(reducer, state)| reducer.result(state, &mut random)));
            row.resize(self.width, Datum::Null);
            meter.allocate(row_bytes(&row)).map(|()| row)
        };
        groups.into_iter().map(finish).collect()
    }

    /// `change` returns the bytes by which a state has grown.
    fn update(
        &self,
        groups: &mut Groups,
        key: &[Datum],
        meter: &Meter<'_>,
        change: impl Fn(usize, &mut State) -> usize,
    ) -> Result<(), Failure> {
        meter.budget.spend(4 + 4 * key.len())?;
        let states = match groups.get_mut(key) {
            Some(states) => states,
            None => {
                meter.allocate(2 * size_of::<Row>() + row_bytes(key) + self.reducers.len() * size_of::<State>())?;
                groups.entry(key.to_vec()).or_insert(self.reducers.iter().map(Reducer::state).collect())
            }
        };
        states.iter_mut().enumerate().try_for_each(|(at, state)| meter.allocate(change(at, state)))
    }
}
