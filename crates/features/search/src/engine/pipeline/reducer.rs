//! The functions of `REDUCE`. All are exact. A state is exported as a list, and adding a row is absorbing the state of that row alone.

use std::collections::BTreeSet;

use resp::Error;
use structures::random::Random;

use super::SortKey;
use crate::engine::arguments::{Arguments, keyword};
use crate::engine::datum::{Datum, row_bytes};
use crate::engine::error;

const MAX_SAMPLE: usize = 1000;

#[derive(Debug)]
pub struct Reducer {
    function: Function,
    column: Option<usize>,
}

#[derive(Clone, Copy, Debug)]
enum Function {
    Count,
    Sum,
    Min,
    Max,
    Average,
    Deviation,
    CountDistinct,
    ToList,
    Quantile(f64),
    Sample(usize),
    First(Option<SortKey>),
}

pub enum State {
    Moments(Moments),
    Distinct(BTreeSet<Datum>),
    Values(Vec<Datum>),
    /// The best sort key so far, and its value.
    First {
        best: Option<[Datum; 2]>,
        is_descending: bool,
    },
}

pub struct Moments {
    count: f64,
    sum: f64,
    /// The sum of the squared deviations from the mean.
    spread: f64,
    min: f64,
    max: f64,
}

impl Reducer {
    pub fn parse(
        name: &[u8],
        args: &[&[u8]],
        mut resolve: impl FnMut(&[u8]) -> Result<usize, Error>,
    ) -> Result<Reducer, Error> {
        let (option, mut args) = (&*keyword(name), Arguments(args));
        let property = if option == "COUNT" { None } else { Some(args.value(option)) };
        let function = match option {
            "COUNT" => Function::Count,
            "SUM" => Function::Sum,
            "MIN" => Function::Min,
            "MAX" => Function::Max,
            "AVG" => Function::Average,
            "STDDEV" => Function::Deviation,
            "COUNT_DISTINCT" | "COUNT_DISTINCTISH" => Function::CountDistinct,
            "TOLIST" => Function::ToList,
            "QUANTILE" => match args.number(option)? {
                share @ 0.0..=1.0 => Function::Quantile(share),
                _ => return Err(error::PERCENTAGE),
            },
            "RANDOM_SAMPLE" => match args.number(option)? {
                size @ ..=MAX_SAMPLE => Function::Sample(size),
                _ => return Err(error::exceeds("Sample size", MAX_SAMPLE)),
            },
            "FIRST_VALUE" if args.accept("BY") => {
                let column = resolve(args.value("BY")?)?;
                Function::First(Some(SortKey { column, is_descending: !args.accept("ASC") && args.accept("DESC") }))
            }
            "FIRST_VALUE" => Function::First(None),
            _ => return Err(error::reducer(name)),
        };
        match args.next() {
            Some(extra) => Err(error::unknown_argument(extra)),
            None => Ok(Reducer { function, column: property.map(|name| resolve(name?)).transpose()? }),
        }
    }

    pub fn state(&self) -> State {
        match self.function {
            Function::CountDistinct | Function::ToList => State::Distinct(BTreeSet::new()),
            Function::Quantile(_) | Function::Sample(_) => State::Values(Vec::new()),
            Function::First(by) => State::First { best: None, is_descending: by.is_some_and(|by| by.is_descending) },
            _ => State::Moments(Moments {
                count: 0.0,
                sum: 0.0,
                spread: 0.0,
                min: f64::INFINITY,
                max: f64::NEG_INFINITY,
            }),
        }
    }

    /// Returns the bytes by which the state has grown.
    pub fn add(&self, state: &mut State, row: &[Datum]) -> usize {
        let value = self.column.map_or(&Datum::Number(1.0), |column| &row[column]);
        let numbers = value.items().iter().filter_map(Datum::to_number);
        match self.function {
            Function::CountDistinct | Function::ToList | Function::Sample(_) => state.absorb(value.items()),
            Function::Quantile(_) => numbers.map(|number| state.absorb(&[Datum::Number(number)])).sum(),
            Function::First(by) => state.absorb(&[by.map_or(Datum::Null, |by| row[by.column].clone()), value.clone()]),
            _ => numbers.map(|number| state.absorb(&[1.0, number, 0.0, number, number].map(Datum::Number))).sum(),
        }
    }

    pub fn result(&self, state: State, random: &mut Random) -> Datum {
        match (state, self.function) {
            (State::Moments(it), function) => Datum::Number(match function {
                Function::Sum => it.sum,
                Function::Min => it.min,
                Function::Max => it.max,
                Function::Average => it.sum / it.count,
                Function::Deviation => (it.spread / (it.count - 1.0).max(1.0)).sqrt(),
                _ => it.count,
            }),
            (State::Distinct(values), Function::CountDistinct) => Datum::Number(values.len() as f64),
            (State::Values(values), Function::Quantile(_)) if values.is_empty() => Datum::Number(f64::NAN),
            (State::Values(mut values), Function::Quantile(share)) => {
                let rank = (share * values.len() as f64).ceil() as usize;
                values.select_nth_unstable(rank.saturating_sub(1)).1.clone()
            }
            (State::Values(mut values), Function::Sample(size)) => {
                (0..size.min(values.len())).map(|_| values.swap_remove(random.below(values.len()))).collect()
            }
            (State::First { best, .. }, _) => best.map_or(Datum::Null, |[_, value]| value),
            (list, _) => list.export(),
        }
    }
}

impl State {
    pub fn export(self) -> Datum {
        match self {
            State::Moments(it) => Datum::from_iter([it.count, it.sum, it.spread, it.min, it.max].map(Datum::Number)),
            State::Distinct(values) => Datum::from_iter(values),
            State::Values(values) => Datum::from_iter(values),
            State::First { best, .. } => best.into_iter().flatten().collect(),
        }
    }

    /// Returns the bytes by which the state has grown.
    #[inline]
    pub fn absorb(&mut self, exported: &[Datum]) -> usize {
        use Datum::Number;
        match (self, exported) {
            (State::Moments(own), &[Number(count), Number(sum), Number(spread), Number(min), Number(max)]) => {
                own.merge(Moments { count, sum, spread, min, max });
                0
            }
            (State::Distinct(own), values) => {
                values.chunks(1).filter(|value| own.insert(value[0].clone())).map(row_bytes).sum()
            }
            (State::Values(own), values) => {
                own.extend_from_slice(values);
                row_bytes(values)
            }
            (State::First { best, is_descending }, [key, value])
                if best.as_ref().is_none_or(|[own, _]| key.sort_order(own, *is_descending).is_lt()) =>
            {
                let old = best.replace([key.clone(), value.clone()]);
                row_bytes(exported).saturating_sub(old.map_or(0, |old| row_bytes(&old)))
            }
            _ => 0,
        }
    }
}

impl Moments {
    /// Chan's formula, which stays accurate for large values that differ little.
    fn merge(&mut self, other: Moments) {
        if self.count > 0.0 && other.count > 0.0 {
            let gap = other.sum / other.count - self.sum / self.count;
            self.spread += gap * gap * self.count * other.count / (self.count + other.count);
        }
        self.count += other.count;
        self.sum += other.sum;
        self.spread += other.spread;
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
    }
}
