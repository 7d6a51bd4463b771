//! What a database may hold that not every reader of a snapshot knows.
//!
//! The version of a file stands at its beginning, so it must be known before the keys are walked. Each database therefore remembers
//! what has ever come into it. Nothing is counted when a key goes: the answer may name too much, never too little.
//! `SAVE` makes it exact again.

use std::any::TypeId;
use std::ops::{BitOr, BitOrAssign};

use structures::entry::Payload;
use value::{Stream, Typed, Value, ValueType};

use crate::Shard;

/// A set of such things.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RdbFeatures(u32);

impl RdbFeatures {
    /// Only what everybody knows.
    pub const NONE: Self = Self(0);
    /// Hash fields or set members with a TTL. These are known exactly.
    pub const FIELD_TIMES: Self = Self(1);
    /// Streams.
    pub const STREAMS: Self = Self(1 << 1);
    /// Streams that remember their producers.
    pub const PRODUCERS: Self = Self(1 << 2);
    /// Streams with deliveries that were given back.
    pub const GIVEN_BACK: Self = Self(1 << 3);
    /// Slots that an atomic migration is importing. The shards do not know of them.
    pub const SLOT_IMPORTS: Self = Self(1 << 4);
    /// Definitions of indexes. The shards do not know of them either.
    pub const INDEXES: Self = Self(1 << 5);
    /// Dictionaries, synonyms, and options of indexes that release 0.4.0 does not have.
    pub const INDEXES_2: Self = Self(1 << 6);
    /// Set members with a TTL. These are known exactly, too.
    pub const MEMBER_TIMES: Self = Self(1 << 7);
    /// How a replica or the target of a slot migration declares that it supports those.
    pub const MEMBER_TIMES_CAPABILITY: &str = "member-ttls";
    /// All types that have a descriptor.
    pub const EXTENSIONS: Self = Self(u32::MAX << 8);

    /// Values of this type. Types that are not registered share one bit.
    pub fn of_type(descriptor: &ValueType) -> Self {
        Self(descriptor.index().map_or(1 << 31, |index| 1 << (8 + index)))
    }

    /// What a new value of this type needs.
    #[inline]
    pub(crate) fn of_new<T: Typed>() -> Self {
        T::value_type().map_or(Self::STREAMS.when(TypeId::of::<T>() == TypeId::of::<Stream>()), Self::of_type)
    }

    /// The set without those of `other`.
    pub fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Those that are also in `other`.
    pub fn common(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The registered types in the set.
    pub fn types(self) -> impl Iterator<Item = &'static ValueType> {
        value::extension::types().iter().copied().filter(move |known| self.has(Self::of_type(known)))
    }

    /// The name in messages of one type in the set, or of member TTLs.
    pub fn plural(self) -> Option<&'static str> {
        self.types().next().map(|of| of.plural).or(self.has(Self::MEMBER_TIMES).then_some("set member TTLs"))
    }

    /// What may be in these shards.
    pub fn among<'s>(shards: impl Iterator<Item = &'s mut Shard>) -> Self {
        let mut all = Self::NONE;
        for shard in shards {
            all |= Self::FIELD_TIMES.when(shard.has_times());
            for (_, db) in shard.dbs.iter().filter(|(_, db)| !db.is_empty()) {
                all |= db.features | Self::MEMBER_TIMES.when(db.timed.has_sets());
            }
        }
        all
    }

    /// Whether any of these is in the set.
    pub fn has(self, any: Self) -> bool {
        self.0 & any.0 != 0
    }

    /// What this value needs, apart from field TTLs.
    pub fn of(value: &Value) -> Self {
        if let Value::Set(set) = value { Self::MEMBER_TIMES.when(set.expiring() > 0) } else { Self::to_remember(value) }
    }

    /// The part of that which a database remembers, because it does not count such values.
    pub(crate) fn to_remember(value: &Value) -> Self {
        match value {
            Value::Raw(_) | Value::List(_) | Value::Hash(_) | Value::Set(_) | Value::Zset(_) => Self::NONE,
            Value::Stream(stream) => {
                Self::STREAMS
                    | Self::PRODUCERS.when(stream.producers.is_some())
                    | Self::GIVEN_BACK.when(stream.has_nobody())
            }
            Value::Extension(value) => Self::of_type(value.descriptor()),
        }
    }

    pub fn when(self, condition: bool) -> Self {
        if condition { self } else { Self::NONE }
    }
}

impl Shard {
    /// Forgets the features that no key has any more. O(keys) in the databases that have noted any.
    pub fn recount_features(&mut self) {
        for (_, db) in self.dbs.iter_mut() {
            let mut present = RdbFeatures::NONE;
            for found in db.iter() {
                if db.features.without(present) == RdbFeatures::NONE {
                    break;
                }
                if let Payload::Value(value) = found.payload() {
                    present |= RdbFeatures::to_remember(value);
                }
            }
            db.features = present;
        }
    }
}

impl BitOr for RdbFeatures {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitOrAssign for RdbFeatures {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}
