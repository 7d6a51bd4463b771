//! The expressions of `APPLY` and `FILTER`. A missing value is null: it propagates through arithmetic, and equals only null.

mod functions;
mod parse;

use std::cmp::Ordering;

use self::functions::Function;
use crate::engine::context::{Failure, Meter};
use crate::engine::datum::Datum;
use crate::engine::error;

#[derive(Clone, Debug, PartialEq)]
pub enum Expression {
    Constant(Datum),
    /// A position in the row.
    Property(usize),
    Not(Box<Expression>),
    /// Applied from left to right. A long chain does not nest.
    Chain(Box<Expression>, Vec<(Operator, Expression)>),
    /// `case(condition, then, else)`, which evaluates only one branch.
    Case(Box<[Expression; 3]>),
    Call(Function, Vec<Expression>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Power,
}

impl Expression {
    pub fn evaluate(&self, row: &[Datum], meter: &Meter<'_>) -> Result<Datum, Failure> {
        let value = match self {
            Expression::Constant(value) => value.clone(),
            Expression::Property(at) => row[*at].plain().clone(),
            Expression::Not(inner) => (!inner.evaluate(row, meter)?.is_true()).into(),
            Expression::Chain(first, rest) => {
                let mut left = first.evaluate(row, meter)?;
                for (operator, right) in rest {
                    left = match (operator, left.is_true()) {
                        (Operator::Or, true) | (Operator::And, false) => left.is_true().into(),
                        _ => operator.apply(&left, &right.evaluate(row, meter)?)?,
                    };
                }
                left
            }
            Expression::Case(parts) => {
                parts[if parts[0].evaluate(row, meter)?.is_true() { 1 } else { 2 }].evaluate(row, meter)?
            }
            Expression::Call(function, arguments) => {
                let values: Result<Vec<Datum>, Failure> = arguments.iter().map(|it| it.evaluate(row, meter)).collect();
                function.call(&values?, meter)?
            }
        };
        meter.budget.spend(2 + value.heap_bytes() / 64)?;
        Ok(value)
    }
}

impl Operator {
    fn apply(self, left: &Datum, right: &Datum) -> Result<Datum, Failure> {
        let holds = |test: fn(Ordering) -> bool| compare(left, right).is_some_and(test);
        let arithmetic = |compute: fn(f64, f64) -> f64| match left.to_number().zip(right.to_number()) {
            Some((left, right)) => Ok(Datum::Number(compute(left, right))),
            None if left.is_null() || right.is_null() => Ok(Datum::Null),
            None => Err(error::NOT_A_NUMBER),
        };
        Ok(match self {
            Operator::Or | Operator::And => right.is_true().into(),
            Operator::Equal => holds(Ordering::is_eq).into(),
            Operator::NotEqual => (!holds(Ordering::is_eq)).into(),
            Operator::Less => holds(Ordering::is_lt).into(),
            Operator::LessOrEqual => holds(Ordering::is_le).into(),
            Operator::Greater => holds(Ordering::is_gt).into(),
            Operator::GreaterOrEqual => holds(Ordering::is_ge).into(),
            Operator::Add => arithmetic(|a, b| a + b)?,
            Operator::Subtract => arithmetic(|a, b| a - b)?,
            Operator::Multiply => arithmetic(|a, b| a * b)?,
            Operator::Divide => arithmetic(|a, b| a / b)?,
            Operator::Remainder => arithmetic(|a, b| a % b)?,
            Operator::Power => arithmetic(f64::powf)?,
        })
    }
}

/// Compares as numbers if either side is one.
fn compare(left: &Datum, right: &Datum) -> Option<Ordering> {
    match (left, right) {
        (Datum::Number(_), _) | (_, Datum::Number(_)) => left.to_number()?.partial_cmp(&right.to_number()?),
        _ => (left.is_null() == right.is_null()).then(|| left.cmp(right)),
    }
}
