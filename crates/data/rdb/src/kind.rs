//! The types of values and the opcodes of a file: one byte each.

/// The type of a value, as the byte before its key says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Kind(pub u8);

impl Kind {
    pub const STRING: Self = Self(0);
    /// Elements one by one; Redis before 2.4, and long ones up to 3.0.
    pub const LIST: Self = Self(1);
    pub const SET: Self = Self(2);
    /// Scores as text.
    pub const ZSET: Self = Self(3);
    pub const HASH: Self = Self(4);
    /// Scores as 8 bytes.
    pub const ZSET_2: Self = Self(5);
    pub const MODULE: Self = Self(6);
    pub const MODULE_2: Self = Self(7);
    pub const HASH_ZIPMAP: Self = Self(9);
    pub const LIST_ZIPLIST: Self = Self(10);
    pub const SET_INTSET: Self = Self(11);
    pub const ZSET_ZIPLIST: Self = Self(12);
    pub const HASH_ZIPLIST: Self = Self(13);
    /// Nodes that are ziplists.
    pub const QUICKLIST: Self = Self(14);
    pub const STREAM: Self = Self(15);
    pub const HASH_LISTPACK: Self = Self(16);
    pub const ZSET_LISTPACK: Self = Self(17);
    /// Nodes that are listpacks or single large elements.
    pub const QUICKLIST_2: Self = Self(18);
    pub const STREAM_2: Self = Self(19);
    pub const SET_LISTPACK: Self = Self(20);
    pub const STREAM_3: Self = Self(21);
    /// Valkey: fields with an expiry each. In Redis' versions it is an early `HASH_METADATA`, with absolute times.
    pub const HASH_2: Self = Self(22);
    /// Redis before the release of 7.4: `HASH_LISTPACK_EX` without the earliest time. In Valkey's versions it is a path hash.
    pub const HASH_LISTPACK_EX_EARLY: Self = Self(23);
    /// Redis 7.4: fields with an expiry each, relative to the first that is due.
    pub const HASH_METADATA: Self = Self(24);
    /// Redis 7.4: a listpack of fields, values and expiries.
    pub const HASH_LISTPACK_EX: Self = Self(25);
    /// Redis 8.6: with what producers have sent lately.
    pub const STREAM_4: Self = Self(26);
    /// Redis 8.8: with what consumers have given back, too.
    pub const STREAM_5: Self = Self(27);
    /// Redis 8.8.
    pub const ARRAY: Self = Self(28);
    /// Redis 8.10: a hash's template, and a listpack of its values.
    pub const TEMPLATE_LISTPACK: Self = Self(29);
    /// The same with the ID of a template that the file has defined.
    pub const TEMPLATE_LISTPACK_REF: Self = Self(30);
    /// Redis 8.10: a hash's template, and its values one by one.
    pub const TEMPLATE_ARRAY: Self = Self(31);
    /// The same with the ID of a template that the file has defined.
    pub const TEMPLATE_ARRAY_REF: Self = Self(32);
    /// Redis 8.12: a Roaring bitmap.
    pub const BITMAP: Self = Self(33);
    /// Redis 8.12: a listpack of members and expiries.
    pub const SET_LISTPACK_EX: Self = Self(34);
    /// Redis 8.12: members with an expiry each, relative to the first that is due.
    pub const SET_METADATA: Self = Self(35);

    /// The name that the checking program prints, if the type is known.
    pub fn name(self) -> &'static str {
        match self {
            Self::STRING => "string",
            Self::LIST => "list-linked",
            Self::SET => "set-hashtable",
            Self::ZSET => "zset-v1",
            Self::HASH => "hash-hashtable",
            Self::ZSET_2 => "zset-v2",
            Self::MODULE => "module-pre-release",
            Self::MODULE_2 => "module-value",
            Self::HASH_ZIPMAP => "hash-zipmap",
            Self::LIST_ZIPLIST => "list-ziplist",
            Self::SET_INTSET => "set-intset",
            Self::ZSET_ZIPLIST => "zset-ziplist",
            Self::HASH_ZIPLIST => "hash-ziplist",
            Self::QUICKLIST => "quicklist",
            Self::STREAM => "stream",
            Self::HASH_LISTPACK => "hash-listpack",
            Self::ZSET_LISTPACK => "zset-listpack",
            Self::QUICKLIST_2 => "quicklist-v2",
            Self::STREAM_2 => "stream-v2",
            Self::SET_LISTPACK => "set-listpack",
            Self::SET_LISTPACK_EX => "set-listpack-md",
            Self::SET_METADATA => "set-hashtable-md",
            Self::STREAM_3 => "stream-v3",
            Self::HASH_2 => "hash-volatile-items",
            Self::HASH_LISTPACK_EX_EARLY => "hash-listpack-md-pre-release",
            Self::HASH_METADATA => "hash-hashtable-md",
            Self::HASH_LISTPACK_EX => "hash-listpack-md",
            Self::STREAM_4 => "stream-v4",
            Self::STREAM_5 => "stream-v5",
            Self::ARRAY => "array",
            Self::TEMPLATE_LISTPACK | Self::TEMPLATE_LISTPACK_REF => "hash-template-listpack",
            Self::TEMPLATE_ARRAY | Self::TEMPLATE_ARRAY_REF => "hash-template-array",
            Self::BITMAP => "bitmap",
            _ => "unknown",
        }
    }

    /// Whether this is a set whose members can expire.
    pub(crate) fn has_member_ttls(self) -> bool {
        matches!(self, Self::SET_LISTPACK_EX | Self::SET_METADATA)
    }

    /// Whether this is a stream of any version.
    pub fn is_stream(self) -> bool {
        matches!(self, Self::STREAM | Self::STREAM_2 | Self::STREAM_3 | Self::STREAM_4 | Self::STREAM_5)
    }

    /// Whether this is a hash with a template.
    pub(crate) fn has_template(self) -> bool {
        (Self::TEMPLATE_LISTPACK..=Self::TEMPLATE_ARRAY_REF).contains(&self)
    }

    /// Whether it is one that we know of those that only Redis' own later versions hold.
    pub(crate) fn is_of_redis(self) -> bool {
        (Self::HASH_LISTPACK_EX_EARLY..=Self::BITMAP).contains(&self) || self.has_member_ttls()
    }

    /// Whether files of version 11 may hold it.
    pub(crate) fn is_common(self) -> bool {
        self.0 <= 21 && self.0 != 8
    }
}

/// A foreign file's bytes in this range may mean anything.
pub(crate) const FOREIGN: std::ops::RangeInclusive<u8> = 22..=243;

/// Valkey's type.
pub(crate) const PATH_HASH: u8 = 23;

/// Redis' opcodes.
pub(crate) const BLESSED: u8 = 241;
pub(crate) const TEMPLATE: u8 = 242;
/// Valkey's opcodes.
pub(crate) const INLINE_COMMAND: u8 = 242;
pub(crate) const SLOT_IMPORT: u8 = 243;

pub(crate) const SLOT_INFO: u8 = 244;
pub(crate) const FUNCTION_2: u8 = 245;
pub(crate) const FUNCTION_PRE_GA: u8 = 246;
pub(crate) const MODULE_AUX: u8 = 247;
pub(crate) const IDLE: u8 = 248;
pub(crate) const FREQ: u8 = 249;
pub(crate) const AUX: u8 = 250;
pub(crate) const RESIZE_DB: u8 = 251;
pub(crate) const EXPIRE_MS: u8 = 252;
pub(crate) const EXPIRE_SECONDS: u8 = 253;
pub(crate) const SELECT_DB: u8 = 254;
pub(crate) const EOF: u8 = 255;
