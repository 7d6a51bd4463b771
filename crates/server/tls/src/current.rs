//! A value that is exchanged while others use it.

use std::sync::{Arc, PoisonError, RwLock};

/// Whoever begins something takes the value of that moment and keeps it.
#[derive(Debug)]
pub struct Current<T>(RwLock<Option<Arc<T>>>);

impl<T> Default for Current<T> {
    fn default() -> Self {
        Current(RwLock::new(None))
    }
}

impl<T> Current<T> {
    /// The present value, if there is one.
    pub fn get(&self) -> Option<Arc<T>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Puts another in its place.
    pub fn set(&self, value: Option<Arc<T>>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = value;
    }
}
