//! When compact encodings give way to tables and trees.

use super::{INT_MAX, LONG_MAX, SIZE_MAX};
use crate::kind::{int, memory};

const OWN_SLICES: &str = "Slices of arrays have one form, which takes no memory for empty indexes.";

section! {
    /// Limits of compact encodings.
    Encodings in encodings;

    /// Fields of a hash in a listpack.
    hash_max_listpack_entries: u64 = 512 => "hash-max-listpack-entries" | "hash-max-ziplist-entries", int(0, LONG_MAX);
    /// Bytes of a field or value in a listpack.
    hash_max_listpack_value: u64 = 64 => "hash-max-listpack-value" | "hash-max-ziplist-value", memory(0, SIZE_MAX);
    /// Size of a list's node: positive, in elements; -1 to -5, in 4, 8, 16, 32, 64 kB.
    list_max_listpack_size: i32 = -2 => "list-max-listpack-size" | "list-max-ziplist-size",
        int(i32::MIN as i128, INT_MAX);
    /// Nodes at each end of a list that are not compressed; 0 compresses none.
    list_compress_depth: u32 = 0 => "list-compress-depth", int(0, INT_MAX);
    /// Members of a set of integers.
    set_max_intset_entries: u64 = 512 => "set-max-intset-entries", int(0, LONG_MAX);
    /// Members of a set in a listpack.
    set_max_listpack_entries: u64 = 128 => "set-max-listpack-entries", int(0, LONG_MAX);
    /// Bytes of a member in a listpack.
    set_max_listpack_value: u64 = 64 => "set-max-listpack-value", int(0, LONG_MAX);
    /// Members of a sorted set in a listpack.
    zset_max_listpack_entries: u64 = 128 => "zset-max-listpack-entries" | "zset-max-ziplist-entries", int(0, LONG_MAX);
    /// Bytes of a member in a listpack.
    zset_max_listpack_value: u64 = 64 => "zset-max-listpack-value" | "zset-max-ziplist-value", memory(0, SIZE_MAX);
    /// Indexes of a slice of an array.
    array_slice_size: u32 = 4096 => "array-slice-size", int(256, 65536), accepted OWN_SLICES;
    /// Elements beyond which a sparse slice becomes dense.
    array_sparse_kmax: u32 = 10 => "array-sparse-kmax", int(0, 256), accepted OWN_SLICES;
    /// Elements at which a dense slice becomes sparse.
    array_sparse_kmin: u32 = 5 => "array-sparse-kmin", int(0, 256), accepted OWN_SLICES;
    /// Bytes of a sparse HyperLogLog.
    hll_sparse_max_bytes: u64 = 3000 => "hll-sparse-max-bytes", memory(0, SIZE_MAX);
    /// Seconds for which a stream remembers the name of a message, unless XCFGSET says otherwise.
    stream_idmp_duration: u32 = 100 => "stream-idmp-duration", int(1, 86_400);
    /// Names that it remembers of each producer.
    stream_idmp_maxsize: u32 = 100 => "stream-idmp-maxsize", int(1, 10_000);
    /// Bytes of a stream's node; 0 no limit.
    stream_node_max_bytes: u64 = 4096 => "stream-node-max-bytes", memory(0, SIZE_MAX);
    /// Entries of a stream's node; 0 no limit.
    stream_node_max_entries: u64 = 100 => "stream-node-max-entries", int(0, LONG_MAX);
}
