//! Access to a [`Value`] by the Rust type of its content.

use crate::{DataType, Hash, List, Set, Stream, Value, ValueType, Zset};

/// A type other than the string, as handlers ask the keyspace for it.
pub trait Typed: Sized + 'static {
    /// Its descriptor, if it has one.
    fn value_type() -> Option<&'static ValueType> {
        None
    }
    /// The content of a value, if the value is of this type.
    fn of(value: &Value) -> Option<&Self>;
    /// The same, to be changed.
    fn of_mut(value: &mut Value) -> Option<&mut Self>;
    /// The content as a value.
    fn wrap(self) -> Value;
}

macro_rules! typed {
    ($($ty:ident),*) => {$(
        impl Typed for $ty {
            #[inline]
            fn of(value: &Value) -> Option<&Self> {
                if let Value::$ty(v) = value { Some(v) } else { None }
            }
            #[inline]
            fn of_mut(value: &mut Value) -> Option<&mut Self> {
                if let Value::$ty(v) = value { Some(v) } else { None }
            }
            fn wrap(self) -> Value {
                Value::$ty(self)
            }
        }
    )*};
}
typed!(List, Set, Hash, Zset, Stream);

impl<T: DataType> Typed for T {
    fn value_type() -> Option<&'static ValueType> {
        Some(T::descriptor())
    }
    fn of(value: &Value) -> Option<&Self> {
        if let Value::Extension(v) = value { v.get() } else { None }
    }
    fn of_mut(value: &mut Value) -> Option<&mut Self> {
        if let Value::Extension(v) = value { v.get_mut() } else { None }
    }
    fn wrap(self) -> Value {
        Value::extension(self)
    }
}
