//! When compact encodings give way to tables and trees.

use super::{INT_MAX, LONG_MAX, SIZE_MAX};
use crate::kind::{YES_NO, int, memory};

const NO_TEMPLATES: &str = "Hashes share their field names without any setting.";
const OWN_SLICES: &str = "Array slices have one encoding, in which empty indexes use no memory.";

section! {
    /// Limits of compact encodings.
    Encodings in encodings, [shared];

    /// Maximum fields of a listpack-encoded hash.
    hash_max_listpack_entries: u64 = 512 => "hash-max-listpack-entries" | "hash-max-ziplist-entries", int(0, LONG_MAX);
    /// Maximum size of a field or value in a listpack-encoded hash.
    hash_max_listpack_value: u64 = 64 => "hash-max-listpack-value" | "hash-max-ziplist-value", memory(0, SIZE_MAX);
    /// Size of a list node: a positive value counts elements; -1 to -5 mean 4, 8, 16, 32 and 64 kB.
    list_max_listpack_size: i32 = -2 => "list-max-listpack-size" | "list-max-ziplist-size",
        int(i32::MIN as i128, INT_MAX);
    /// Nodes left uncompressed at each end of a list; 0 disables compression.
    list_compress_depth: u32 = 0 => "list-compress-depth", int(0, INT_MAX);
    /// Maximum members of an intset-encoded set.
    set_max_intset_entries: u64 = 512 => "set-max-intset-entries", int(0, LONG_MAX);
    /// Maximum members of a listpack-encoded set.
    set_max_listpack_entries: u64 = 128 => "set-max-listpack-entries", int(0, LONG_MAX);
    /// Maximum size of a member in a listpack-encoded set.
    set_max_listpack_value: u64 = 64 => "set-max-listpack-value", int(0, LONG_MAX);
    /// Maximum members of a listpack-encoded sorted set.
    zset_max_listpack_entries: u64 = 128 => "zset-max-listpack-entries" | "zset-max-ziplist-entries", int(0, LONG_MAX);
    /// Maximum size of a member in a listpack-encoded sorted set.
    zset_max_listpack_value: u64 = 64 => "zset-max-listpack-value" | "zset-max-ziplist-value", memory(0, SIZE_MAX);
    /// Indexes per array slice.
    array_slice_size: u32 = 4096 => "array-slice-size", int(256, 65536), accepted OWN_SLICES;
    /// Element count above which a sparse array slice becomes dense.
    array_sparse_kmax: u32 = 10 => "array-sparse-kmax", int(0, 256), accepted OWN_SLICES;
    /// Element count at which a dense array slice becomes sparse.
    array_sparse_kmin: u32 = 5 => "array-sparse-kmin", int(0, 256), accepted OWN_SLICES;
    /// Maximum size of a sparse-encoded HyperLogLog.
    hll_sparse_max_bytes: u64 = 3000 => "hll-sparse-max-bytes", memory(0, SIZE_MAX);
    /// Default seconds for which a stream remembers an idempotent ID (`XADD IDMP`).
    stream_idmp_duration: u32 = 100 => "stream-idmp-duration", int(1, 86_400);
    /// Default number of idempotent IDs that a stream remembers per producer.
    stream_idmp_maxsize: u32 = 100 => "stream-idmp-maxsize", int(1, 10_000);
    /// Maximum size of a stream node; 0 means no limit.
    stream_node_max_bytes: u64 = 4096 => "stream-node-max-bytes", memory(0, SIZE_MAX);
    /// Maximum entries in a stream node; 0 means no limit.
    stream_node_max_entries: u64 = 100 => "stream-node-max-entries", int(0, LONG_MAX);
    /// Fields from which a hash uses a template; 0 disables templates.
    hash_min_template_entries: u64 = 0 => "hash-min-template-entries", int(0, LONG_MAX), accepted NO_TEMPLATES;
    /// Maximum fields of a hash that uses a template; 0 means no limit.
    hash_max_template_entries: u64 = 0 => "hash-max-template-entries", int(0, LONG_MAX), accepted NO_TEMPLATES;
    /// `hash-min-template-entries` while an RDB file loads.
    hash_load_min_template_entries: u64 = 0 => "hash-rdb-load-min-template-entries", int(0, LONG_MAX),
        accepted NO_TEMPLATES;
    /// `hash-max-template-entries` while an RDB file loads.
    hash_load_max_template_entries: u64 = 0 => "hash-rdb-load-max-template-entries", int(0, LONG_MAX),
        accepted NO_TEMPLATES;
    /// Keys that a template needs to be kept after a load.
    hash_load_template_threshold: u64 = 0 => "hash-rdb-load-template-disassembly-threshold", int(0, LONG_MAX),
        accepted NO_TEMPLATES;
    /// Create bitmaps in the compressed Roaring encoding.
    bitmap_default_roaring: bool = false => "bitmap-default-roaring", YES_NO,
        accepted "Sparse bitmaps are compressed without any setting.";
}
