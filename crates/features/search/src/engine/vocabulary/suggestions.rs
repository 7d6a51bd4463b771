//! The value of `FT.SUGADD`: weighted strings, of which the best are found for a prefix.
//!
//! The strings are sorted, in blocks of at most 64. A block knows its highest weight and its shortest string, which bound its
//! scores. A query visits the blocks of its prefix from the highest bound down, and stops at the first that cannot improve the
//! result. So it reads one bound per block, and usually the strings of only a few.
//!
//! ```text
//!   score   weight / sqrt(1 + characters beyond the prefix), and 1 / e² of that with a typing error
//!   RDB     count, then for each: string, weight, payload. Both strings end with a NUL
//! ```

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::packed::size_class;
use value::extension::{DataType, Format, Invalid, Reader, Sample, SitePolicy, SizeCommand, ValueType, Writer, loader};

use super::word::{Word, count_chars};
use crate::engine::datum::ordered_bits;
use crate::engine::query::Fuzzy;
use crate::engine::tokenizer::fold_case;
use crate::index::{Budget, Sorted};

/// The type of a suggestion key.
pub static TYPE: ValueType = ValueType {
    name: "trietype0",
    encoding: "raw",
    singular: "a suggestion dictionary",
    plural: "suggestion dictionaries",
    format: Format::Module { version: 1, oldest: 1, load: loader::<Suggestions> },
    capability: "suggestions",
    redis_since: (8, 0),
    site: SitePolicy::Refuse,
    has_terms: false,
    size: Some(SizeCommand { words: &["FT.SUGLEN"], unit: "suggestions" }),
    sample: Sample {
        create: &["FT.SUGADD KEY Tea 2 PAYLOAD drink", "FT.SUGADD KEY teapot 1.5"],
        change: &["FT.SUGADD KEY teapot 1 INCR"],
        read: &["FT.SUGLEN KEY", "FT.SUGGET KEY t WITHSCORES WITHPAYLOADS"],
    },
};

const DAMAGED: Invalid = Invalid("Suggestion dictionary with an invalid or repeated entry");

const BLOCK_LEN: usize = 64;
/// What the tree is taken to need for a block. Defragmentation may change its shape, and must not change the declared memory.
const TREE_BYTES: usize = 64;
/// 1 / e².
const TYPO_FACTOR: f64 = 0.135_335_283_236_612_7;
/// The least score that an exact match reports.
const EXACT_SCORE: f32 = 2_147_483_648.0;

#[derive(Clone, Debug)]
pub struct Suggestion {
    pub word: Word,
    /// Never NaN.
    pub weight: f32,
}

#[derive(Clone, Default)]
pub struct Suggestions {
    blocks: Sorted<Block>,
    len: usize,
    bytes: usize,
}

/// Never empty, and ordered by its last word.
#[derive(Clone)]
struct Block {
    entries: Arc<Vec<Suggestion>>,
    /// At least 0, because a negative score rises with the length.
    heaviest: f32,
    shortest: u16,
}

/// Whether the match is exact, and its score. Ties are in alphabetical order.
type Rank<'a> = ((bool, u64), Reverse<&'a Word>);

impl Suggestions {
    pub fn get(&self, word: &Word) -> Option<&Suggestion> {
        self.block_of(word)?.entries.iter().find(|entry| entry.word == *word)
    }

    /// Adds or replaces the entry of a word, or removes it. O(log n).
    pub fn set(&mut self, word: Word, weight: Option<f32>) {
        let own = self.block_of(&word).or_else(|| self.blocks.iter_back_from(|_| true).next()).cloned();
        let mut entries = own.map_or(Vec::new(), |block| self.take(block));
        if entries.len() <= BLOCK_LEN / 4
            && let Some(next) = self.block_of(&word).cloned()
        {
            entries.extend(self.take(next));
        }
        let found = entries.binary_search_by(|entry| entry.word.cmp(&word));
        let replaced = found.map_or_else(|at| at..at, |at| at..at + 1);
        entries.splice(replaced, weight.map(|weight| Suggestion { word, weight }));
        if entries.len() > BLOCK_LEN {
            self.put(entries.split_off(entries.len() / 2));
        }
        self.put(entries);
    }

    /// The best `most` entries that begin with the prefix in any case, with their scores. If `is_fuzzy`, the prefix may have one
    /// typing error.
    pub fn complete(&self, prefix: &[u8], is_fuzzy: bool, most: usize) -> Vec<(f32, &Word)> {
        // No entry is that long, even in lower case.
        if prefix.len() > 4 * super::word::MAX_BYTES {
            return Vec::new();
        }
        let (prefix, mut best) = (fold_case(prefix.to_vec()), BTreeMap::new());
        self.collect(&prefix, None, most, &mut best);
        if is_fuzzy {
            let (fuzzy, budget) = (Fuzzy::prefix(&prefix, 1), Budget::unlimited());
            for (near, ()) in fuzzy.find(|from| self.starting_at(from), &budget).flatten() {
                self.collect(&prefix, Some(near), most, &mut best);
            }
        }
        let reported = |(((is_exact, _), Reverse(word)), score)| match is_exact {
            true => (EXACT_SCORE.max(score), word),
            false => (score, word),
        };
        best.into_iter().rev().map(reported).collect()
    }

    /// Improves `best` with the entries that begin with `prefix`, or with the others that begin with `near`.
    fn collect<'a>(&'a self, prefix: &[u8], near: Option<&[u8]>, most: usize, best: &mut BTreeMap<Rank<'a>, f32>) {
        let (start, factor, typed) = (near.unwrap_or(prefix), near.map_or(1.0, |_| TYPO_FACTOR), count_chars(prefix));
        let score = |weight: f32, extra: usize| (f64::from(weight) * factor / (1.0 + extra as f64).sqrt()) as f32;
        let order = |weight, extra| (near.is_none() && extra == 0, ordered_bits(score(weight, extra).into()));
        let improves = |best: &BTreeMap<Rank<'a>, f32>, rank: Rank<'a>| {
            best.len() < most || best.first_key_value().is_some_and(|(worst, _)| rank > *worst)
        };
        let blocks = self.blocks_with(start);
        let bound = |block: &Block| order(block.heaviest, usize::from(block.shortest).saturating_sub(typed));
        let mut bounds = BinaryHeap::from_iter(blocks.iter().zip(0..).map(|(block, at)| (bound(block), Reverse(at))));
        while let Some((bound, Reverse(at))) = bounds.pop() {
            let block: &Block = blocks[at];
            if !improves(best, (bound, Reverse(&block.entries[0].word))) {
                break;
            }
            for Suggestion { word, weight } in block.entries.iter() {
                let extra = usize::from(word.chars).abs_diff(typed);
                let rank = (order(*weight, extra), Reverse(word));
                let begins_with = |text| word.folded().starts_with(text);
                if improves(best, rank) && begins_with(start) && !(near.is_some() && begins_with(prefix)) {
                    best.insert(rank, score(*weight, extra));
                    if best.len() > most {
                        best.pop_first();
                    }
                }
            }
        }
    }

    /// The blocks that may have entries with this prefix. Only the two ends are compared.
    fn blocks_with(&self, prefix: &[u8]) -> Vec<&Block> {
        let is_before = |block: &Block| block.last().folded() < prefix;
        let end = self.blocks.iter_from(|block| is_before(block) || block.last().folded().starts_with(prefix)).next();
        let inner = self.blocks.iter_from(is_before).take_while(|it| end.is_none_or(|end| !std::ptr::eq(*it, end)));
        inner.chain(end).collect()
    }

    fn starting_at<'a>(&'a self, from: &[u8]) -> impl Iterator<Item = (&'a [u8], ())> + use<'a> {
        let blocks = self.blocks.iter_from(|block| block.last().folded() < from);
        let before = blocks.peek().map_or(0, |first| first.entries.partition_point(|it| it.word.folded() < from));
        blocks.flat_map(|block| block.entries.iter()).skip(before).map(|entry| (entry.word.folded(), ()))
    }

    fn block_of(&self, word: &Word) -> Option<&Block> {
        self.blocks.iter_from(|block| block.last() < word).next()
    }

    fn take(&mut self, block: Block) -> Vec<Suggestion> {
        self.blocks.remove(&block);
        (self.len, self.bytes) = (self.len - block.entries.len(), self.bytes - block.memory());
        Arc::unwrap_or_clone(block.entries)
    }

    fn put(&mut self, mut entries: Vec<Suggestion>) {
        let Some(shortest) = entries.iter().map(|entry| entry.word.chars).min() else { return };
        let heaviest = entries.iter().map(|entry| entry.weight).fold(0.0, f32::max);
        entries.shrink_to_fit();
        let block = Block { entries: Arc::new(entries), heaviest, shortest };
        (self.len, self.bytes) = (self.len + block.entries.len(), self.bytes + block.memory());
        self.blocks.insert(block);
    }
}

impl DataType for Suggestions {
    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn memory(&self) -> usize {
        self.bytes
    }

    fn elements(&self) -> usize {
        self.len
    }

    fn is_void(&self) -> bool {
        self.len == 0
    }

    fn free_effort(&self) -> usize {
        self.len
    }

    async fn save(&self, out: &mut Writer<'_>) {
        out.unsigned(self.len as u64);
        for block in self.blocks.iter() {
            for Suggestion { word, weight } in block.entries.iter() {
                out.string(&[word.text(), b"\0"].concat());
                out.double((*weight).into());
                out.long_string(&[word.payload(), b"\0"]).await;
                out.pause().await;
            }
        }
    }

    async fn load(input: &mut Reader) -> Result<Self, Invalid> {
        let mut entries = Vec::new();
        for _ in 0..input.unsigned().await? {
            let (text, weight, payload) = (input.string().await?, input.double().await? as f32, input.string().await?);
            // Redis does not always end a payload with a NUL.
            let (Some((0, text)), Some((_, payload)), false) =
                (text.split_last(), payload.split_last(), weight.is_nan())
            else {
                return Err(DAMAGED);
            };
            entries.push(Suggestion { word: Word::new(text, payload).map_err(|_| DAMAGED)?, weight });
        }
        entries.sort_unstable_by(|a, b| a.word.cmp(&b.word));
        if entries.windows(2).any(|pair| pair[0].word == pair[1].word) {
            return Err(DAMAGED);
        }
        let mut all = Suggestions::default();
        entries.chunks(BLOCK_LEN).for_each(|block| all.put(block.to_vec()));
        Ok(all)
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        let mut done: Option<Word> = None;
        defrag.each(self.blocks.len(), |defrag, at| {
            let mut rest = self.blocks.iter_from(|block| done.as_ref().is_some_and(|done| block.last() <= done));
            let Some(mut block) = rest.nth(if done.is_some() { 0 } else { at }).cloned() else { return };
            self.blocks.remove(&block);
            if let Some(entries) = defrag.arc(&mut block.entries) {
                defrag.vec(entries);
                entries.iter_mut().for_each(|entry| entry.word.defrag(defrag));
            }
            done = Some(block.last().clone());
            self.blocks.insert(block);
        });
    }
}

impl std::fmt::Debug for Suggestions {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_list().entries(self.blocks.iter().flat_map(|block| block.entries.iter())).finish()
    }
}

impl Block {
    fn last(&self) -> &Word {
        &self.entries[self.entries.len() - 1].word
    }

    fn memory(&self) -> usize {
        let words: usize = self.entries.iter().map(|entry| entry.word.memory()).sum();
        TREE_BYTES + arc_size(size_of::<Vec<Suggestion>>()) + size_class(size_of_val(&self.entries[..])) + words
    }
}

impl Ord for Block {
    fn cmp(&self, other: &Self) -> Ordering {
        self.last().cmp(other.last())
    }
}

impl PartialOrd for Block {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Block {
    fn eq(&self, other: &Self) -> bool {
        self.last() == other.last()
    }
}

impl Eq for Block {}

#[cfg(test)]
mod tests {
    use structures::random::Random;

    use super::*;

    fn has_typo(text: &[char], prefix: &[char]) -> bool {
        let same = text.iter().zip(prefix).take_while(|(a, b)| a == b).count();
        let (text, prefix) = (&text[same..], &prefix[same..]);
        let rest = text.get(1..).unwrap_or_default();
        text.starts_with(&prefix[1..]) || rest.starts_with(&prefix[1..]) || rest.starts_with(prefix)
    }

    /// What a scan of all entries gives.
    fn scan(model: &BTreeMap<String, f32>, prefix: &str, is_fuzzy: bool, most: usize) -> Vec<String> {
        let lower = |text: &str| Vec::from_iter(text.to_lowercase().chars());
        let (prefix, mut found) = (lower(prefix), Vec::new());
        for (text, weight) in model {
            let chars = lower(text);
            let factor = if chars.starts_with(&prefix) { 1.0 } else { TYPO_FACTOR };
            if chars.starts_with(&prefix) || is_fuzzy && has_typo(&chars, &prefix) {
                let score = f64::from(*weight) * factor / (1.0 + chars.len().abs_diff(prefix.len()) as f64).sqrt();
                found.push((chars != prefix, -score as f32, chars, text.clone()));
            }
        }
        found.sort_by(|a, b| a.partial_cmp(b).unwrap());
        found.into_iter().take(most).map(|it| it.3).collect()
    }

    #[test]
    fn completions_equal_those_of_a_scan_in_every_version() {
        let mut random = Random::new(1);
        let text = |random: &mut Random, most| -> String {
            (0..random.below(most)).map(|_| ['a', 'b', 'B', 'é', 'É', '😀'][random.below(6)]).collect()
        };
        let (mut all, mut model, mut versions) = (Suggestions::default(), BTreeMap::new(), Vec::new());
        for weights in [1, 5, 1000] {
            for _ in 0..1500 {
                let (text, weight) = (text(&mut random, 8), random.below(weights) as f32 - 1.0);
                all.set(Word::new(text.as_bytes(), b"").unwrap(), Some(weight));
                model.insert(text, weight);
            }
            versions.push((all.clone(), model.clone()));
            for (text, _) in model.extract_if(.., |_, _| random.below(8) > 0) {
                all.set(Word::new(text.as_bytes(), b"").unwrap(), None);
            }
            assert!(all.blocks.len() <= 1 + all.len / 8, "small blocks are joined");
            versions.push((all.clone(), model.clone()));
        }
        for (all, model) in versions {
            assert_eq!((all.len, all.bytes), (model.len(), all.blocks.iter().map(Block::memory).sum()));
            for round in 0..40 {
                let (prefix, is_fuzzy, most) = (text(&mut random, 5), round % 2 == 0, random.below(12));
                let found = all.complete(prefix.as_bytes(), is_fuzzy, most);
                let found = Vec::from_iter(found.iter().map(|it| str::from_utf8(it.1.text()).unwrap()));
                assert_eq!(found, scan(&model, &prefix, is_fuzzy, most), "{prefix} {is_fuzzy}");
            }
        }
    }
}
