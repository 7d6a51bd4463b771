//! The undo log of a vector set.
//!
//! Labels, vectors and neighbours are rows, which save themselves (`rows.rs`). The index of names and the set of places are
//! restored from a list of the elements that were added and removed.

use std::sync::Arc;

use structures::undo::{Meter, Record};

use super::names::Name;
use super::{Parts, VectorSet};

#[derive(Debug)]
pub(super) struct Undo {
    steps: Vec<Step>,
    described: usize,
    label_bytes: usize,
    top: Option<u32>,
    meter: Meter,
}

#[derive(Debug)]
pub(super) enum Step {
    Added(Name),
    Removed(Name),
}

impl Parts {
    pub(super) fn save(&mut self, step: impl FnOnce() -> Step) {
        if let Some(undo) = self.undo.as_mut() {
            undo.meter.add(size_of::<Step>());
            undo.steps.push(step());
        }
    }

    fn tables(&mut self) -> impl Iterator<Item = &mut dyn Record> {
        let labels: &mut dyn Record = &mut self.labels;
        self.points.tables().into_iter().chain(self.graph.tables()).chain([labels])
    }
}

impl Clone for VectorSet {
    /// O(1), or one reference for each page while the set records: parts with a log are never shared, because the next change
    /// would go to a copy without the log.
    fn clone(&self) -> Self {
        Self { parts: if self.is_recording() { Arc::new(Parts::clone(&self.parts)) } else { self.parts.clone() } }
    }
}

impl Record for VectorSet {
    fn record(&mut self, meter: &Meter) {
        let parts = Arc::make_mut(&mut self.parts);
        let (described, top) = (parts.described, parts.graph.top);
        parts.undo.start(|| Undo {
            steps: Vec::new(),
            described,
            label_bytes: parts.label_bytes,
            top,
            meter: meter.clone(),
        });
        parts.tables().for_each(|table| table.record(meter));
    }

    fn is_recording(&self) -> bool {
        self.parts.undo.is_some()
    }

    fn rollback(&mut self) {
        let Some(parts) = Arc::get_mut(&mut self.parts) else { return };
        let Some(undo) = parts.undo.take() else { return };
        for step in undo.steps.into_iter().rev() {
            match step {
                Step::Added(name) => {
                    parts.names.remove(&name.text);
                    parts.places.give_back(name.at);
                }
                Step::Removed(name) => {
                    parts.places.take(name.at);
                    parts.names.insert(name);
                }
            }
        }
        (parts.described, parts.graph.top) = (undo.described, undo.top);
        parts.label_bytes = undo.label_bytes;
        parts.tables().for_each(|table| table.rollback());
        parts.cut();
    }

    fn commit(&mut self) {
        let Some(parts) = Arc::get_mut(&mut self.parts) else { return };
        *parts.undo = None;
        parts.tables().for_each(|table| table.commit());
        parts.cut();
    }
}
