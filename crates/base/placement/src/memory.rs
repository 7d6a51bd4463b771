//! Whether a replica has the memory to take over. A failover that no person asked for must not cost keys.

/// How full a replica may be, in percent of its `maxmemory`.
const FULL_PERCENT: u64 = 90;
/// The same if its primary has the same limit and policy. A cache is always at its limit, and a replica's tables differ
/// slightly.
const FULL_LIKE_PRIMARY_PERCENT: u64 = 102;

/// Whether a replica with `used` bytes would evict keys or refuse writes where its primary does not. A `limit` of 0 is
/// none. `is_like_primary`: both have the same `maxmemory` and policy.
pub fn is_too_full(used: u64, limit: u64, is_like_primary: bool) -> bool {
    let percent = if is_like_primary { FULL_LIKE_PRIMARY_PERCENT } else { FULL_PERCENT };
    limit != 0 && used > (limit / 100).saturating_mul(percent)
}
