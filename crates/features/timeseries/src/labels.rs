//! The labels of a series. Each is stored as `name=value`, which is also its term in the keyspace's index.

use std::sync::Arc;

use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::packed::size_class;

#[derive(Clone, Debug)]
pub struct Label {
    term: Vec<u8>,
    name_len: usize,
}

impl Label {
    pub fn new(name: &[u8], value: &[u8]) -> Self {
        Label { term: [name, b"=", value].concat(), name_len: name.len() }
    }

    pub fn name(&self) -> &[u8] {
        &self.term[..self.name_len]
    }

    pub fn value(&self) -> &[u8] {
        &self.term[self.name_len + 1..]
    }

    pub fn term(&self) -> &[u8] {
        &self.term
    }
}

/// Labels in the order in which they were given. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Labels {
    list: Arc<[Label]>,
    memory: usize,
}

impl FromIterator<Label> for Labels {
    fn from_iter<I: IntoIterator<Item = Label>>(labels: I) -> Self {
        let list: Vec<Label> = labels.into_iter().collect();
        if list.is_empty() {
            return Labels::default();
        }
        let terms: usize = list.iter().map(|label| size_class(label.term.len())).sum();
        Labels { memory: arc_size(size_of_val(&list[..])) + terms, list: list.into() }
    }
}

impl Labels {
    pub fn all(&self) -> &[Label] {
        &self.list
    }

    pub fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.list.iter().find(|label| label.name() == name).map(Label::value)
    }

    pub fn memory(&self) -> usize {
        self.memory
    }

    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.each(self.list.len(), |defrag, at| {
            let list = if at == 0 { defrag.arc_slice(&mut self.list) } else { Arc::get_mut(&mut self.list) };
            if let Some(list) = list {
                defrag.vec(&mut list[at].term);
            }
        });
    }
}
