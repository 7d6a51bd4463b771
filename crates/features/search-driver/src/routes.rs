//! Finds the indexes of a key by its prefixes, in O(log n) for n indexes.

/// Prefixes in byte order. Those of a key are all prefixes of the last one that sorts before the key.
pub struct Routes<T>(Vec<Route<T>>);

struct Route<T> {
    prefix: Vec<u8>,
    target: T,
    /// The last earlier route whose prefix is a prefix of this one, or equal to it.
    parent: Option<usize>,
}

impl<T> Routes<T> {
    pub fn new(mut prefixes: Vec<(Vec<u8>, T)>) -> Routes<T> {
        prefixes.sort_by(|a, b| a.0.cmp(&b.0));
        let mut routes = Routes(Vec::with_capacity(prefixes.len()));
        for (prefix, target) in prefixes {
            let parent = routes.positions(&prefix).next();
            routes.0.push(Route { prefix, target, parent });
        }
        routes
    }

    /// The target of each prefix that the key has.
    pub fn of<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a T> {
        self.positions(key).map(|at| &self.0[at].target)
    }

    fn positions<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = usize> {
        let last = self.0.partition_point(|route| *route.prefix <= *key).checked_sub(1);
        std::iter::successors(last, |at| self.0[*at].parent).skip_while(|at| !key.starts_with(&self.0[*at].prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_exactly_its_prefixes() {
        let prefixes = ["ab", "", "abc", "a", "ab", "abd", "b", "ca"];
        let routes = Routes::new(prefixes.map(|prefix| (prefix.into(), prefix)).into());
        for key in ["", "a", "abcd", "abe", "az", "b", "c", "cab", "d"] {
            let mut expected = Vec::from_iter(prefixes.iter().filter(|prefix| key.starts_with(**prefix)));
            expected.sort_by(|a, b| b.cmp(a));
            assert_eq!(Vec::from_iter(routes.of(key.as_bytes())), expected, "{key}");
        }
    }
}
