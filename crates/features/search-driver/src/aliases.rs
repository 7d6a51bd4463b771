//! The aliases of a catalog, by their names and by their indexes.

use crate::names::ByName;

#[derive(Clone, Default, PartialEq)]
pub struct Aliases {
    indexes: ByName<Vec<u8>>,
    /// It has no empty sets.
    by_index: ByName<ByName<()>>,
}

impl Aliases {
    /// The name of an alias's index.
    pub fn get(&self, alias: &[u8]) -> Option<&Vec<u8>> {
        self.indexes.get(alias)
    }

    /// Each alias with the name of its index.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &Vec<u8>)> {
        self.indexes.iter()
    }

    /// The aliases of an index, in byte order.
    pub fn of(&self, index: &[u8]) -> Vec<Vec<u8>> {
        self.by_index.get(index).into_iter().flat_map(ByName::names).map(Vec::from).collect()
    }

    pub fn insert(&mut self, alias: &[u8], index: &[u8]) {
        self.remove(alias);
        self.indexes.insert(alias, index.to_vec());
        let mut own = self.by_index.remove(index).unwrap_or_default();
        own.insert(alias, ());
        self.by_index.insert(index, own);
    }

    pub fn remove(&mut self, alias: &[u8]) {
        let Some(index) = self.indexes.remove(alias) else { return };
        let mut own = self.by_index.remove(&index).unwrap_or_default();
        own.remove(alias);
        if !own.is_empty() {
            self.by_index.insert(&index, own);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alias_belongs_only_to_its_latest_index() {
        let mut aliases = Aliases::default();
        [(b"b", b"x"), (b"a", b"y"), (b"a", b"x")].into_iter().for_each(|(alias, index)| aliases.insert(alias, index));
        assert_eq!((aliases.of(b"x"), aliases.of(b"y").len()), (vec![b"a".to_vec(), b"b".to_vec()], 0));
        aliases.remove(b"a");
        aliases.remove(b"b");
        assert!(aliases == Aliases::default());
    }
}
