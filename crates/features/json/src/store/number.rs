//! JSON numbers. `1` and `1.0` stay distinct, and integers of 64 bits, signed or not, are exact.

use std::cmp::Ordering;

/// A number in a document.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// From `i64::MIN` to `u64::MAX`.
    Integer(i128),
    /// Finite.
    Float(f64),
}

impl Number {
    pub fn to_f64(self) -> f64 {
        match self {
            Number::Integer(integer) => integer as f64,
            Number::Float(float) => float,
        }
    }

    /// The sum, if it can be stored.
    pub fn checked_add(self, other: Number) -> Option<Number> {
        self.combine(other, i128::checked_add, |a, b| a + b)
    }

    /// The product, if it can be stored.
    pub fn checked_mul(self, other: Number) -> Option<Number> {
        self.combine(other, i128::checked_mul, |a, b| a * b)
    }

    fn combine(
        self,
        other: Number,
        exact: fn(i128, i128) -> Option<i128>,
        float: fn(f64, f64) -> f64,
    ) -> Option<Number> {
        if let (Number::Integer(a), Number::Integer(b)) = (self, other) {
            let range = i128::from(i64::MIN)..=i128::from(u64::MAX);
            return exact(a, b).filter(|result| range.contains(result)).map(Number::Integer);
        }
        Some(float(self.to_f64(), other.to_f64())).filter(|result| result.is_finite()).map(Number::Float)
    }

    /// Compares the exact values.
    pub fn compare(self, other: Number) -> Ordering {
        let whole = |number| match number {
            Number::Integer(integer) => integer,
            Number::Float(float) => float as i128,
        };
        // Rounding keeps the order, but may make different integers equal.
        let rounded = self.to_f64().partial_cmp(&other.to_f64()).expect("floats are finite");
        rounded.then_with(|| whole(self).cmp(&whole(other)))
    }
}

#[cfg(test)]
mod tests {
    use super::Number::{Float, Integer};
    use super::*;

    #[test]
    fn integers_beyond_53_bits_compare_exactly() {
        let big = 1 << 53;
        assert_eq!(Integer(big + 1).compare(Float(big as f64)), Ordering::Greater);
        assert_eq!(Integer(big).compare(Integer(big + 1)), Ordering::Less);
        assert_eq!(Integer(0).compare(Float(-0.0)), Ordering::Equal);
        assert_eq!(Float(0.25).compare(Float(0.5)), Ordering::Less);
    }
}
