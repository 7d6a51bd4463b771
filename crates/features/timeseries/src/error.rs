//! The error texts of the `TS.*` commands. As in Redis, a few have no `ERR` before them.

use resp::Error;

macro_rules! errors {
    ($($name:ident = $text:literal;)*) => { $(pub const $name: Error = Error::fixed($text);)* };
}

errors! {
    EXISTS = "ERR TSDB: key already exists";
    MISSING = "ERR TSDB: the key does not exist";
    NOT_A_SERIES = "ERR TSDB: the key is not a TSDB key";
    WRONG_TYPE = "ERR WRONGTYPE Operation against a key holding the wrong kind of value";
    UNREADABLE = "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter";

    RETENTION = "ERR TSDB: Couldn't parse RETENTION";
    NEGATIVE_RETENTION = "TSDB: Couldn't parse RETENTION";
    CHUNK_SIZE = "ERR TSDB: Couldn't parse CHUNK_SIZE";
    CHUNK_SIZE_RANGE = "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]";
    ENCODING = "ERR TSDB: unknown ENCODING parameter";
    POLICY = "ERR TSDB: Unknown DUPLICATE_POLICY";
    LABELS = "ERR TSDB: Couldn't parse LABELS";
    IGNORE = "ERR TSDB: Couldn't parse IGNORE";
    NEGATIVE_IGNORE = "ERR TSDB: IGNORE arguments cannot be negative";

    TIMESTAMP = "ERR TSDB: invalid timestamp";
    NEGATIVE_TIMESTAMP = "ERR TSDB: invalid timestamp, must be a nonnegative integer";
    VALUE = "ERR TSDB: invalid value";
    INCREMENT = "ERR TSDB: invalid increase/decrease value";
    DUPLICATE = "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode";
    NAN_DUPLICATE = "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM";
    NAN_INCREMENT = "ERR TSDB: cannot increment/decrement NaN value";
    TOO_OLD = "ERR TSDB: Timestamp is older than retention";
    BEFORE_LAST = "TSDB: timestamp must be equal to or higher than the maximum existing timestamp";
    EXPIRED_BUCKET = "ERR TSDB: When a series has compactions, deleting samples or compaction buckets beyond the series retention period is not possible";

    FROM = "ERR TSDB: wrong fromTimestamp";
    TO = "ERR TSDB: wrong toTimestamp";
    THIRD_ARGUMENT = "ERR TSDB: wrong 3rd argument";
    NO_COUNT = "ERR TSDB: COUNT argument is missing";
    COUNT = "ERR TSDB: Couldn't parse COUNT";
    COUNT_RANGE = "ERR TSDB: Invalid COUNT value";
    AGGREGATION = "ERR TSDB: Couldn't parse AGGREGATION";
    AGGREGATOR = "ERR TSDB: Unknown aggregation type";
    EMPTY_AGGREGATOR = "ERR TSDB: Empty aggregation type in list";
    TOO_MANY_AGGREGATORS = "ERR TSDB: Too many aggregation types";
    DURATION = "ERR TSDB: bucketDuration must be greater than zero";
    BUCKET_TIMESTAMP = "ERR TSDB: unknown BUCKETTIMESTAMP parameter";
    ALIGN = "ERR TSDB: unknown ALIGN parameter";
    ALIGN_ALONE = "ERR TSDB: ALIGN parameter can only be used with AGGREGATION";
    ALIGN_START = "ERR TSDB: start alignment can only be used with explicit start timestamp";
    ALIGN_END = "ERR TSDB: end alignment can only be used with explicit end timestamp";
    NO_VALUES = "ERR TSDB: FILTER_BY_VALUE one or more arguments are missing";
    MIN = "ERR TSDB: Couldn't parse MIN";
    MAX = "ERR TSDB: Couldn't parse MAX";
    NO_TIMESTAMPS = "ERR TSDB: FILTER_BY_TS one or more arguments are missing";
    TOO_MANY_BUCKETS = "ERR TSDB: the reply with EMPTY buckets would exceed proto-max-bulk-len or maxmemory";

    NO_FILTER = "ERR TSDB: missing FILTER argument";
    FILTER = "ERR TSDB: failed parsing labels";
    NO_MATCHER = "ERR TSDB: please provide at least one matcher";
    BOTH_LABEL_OPTIONS = "ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together";
    NO_SELECTED_LABELS = "ERR TSDB: SELECT_LABELS should have at least 1 parameter";
    REDUCER = "ERR TSDB: Invalid reducer type";
    GROUPED_EXCLUDEEMPTY = "ERR TSDB: EXCLUDEEMPTY is not allowed with GROUPBY";
    GROUPED_AGGREGATORS = "ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified";

    ALIGN_TIMESTAMP = "ERR TSDB: Couldn't parse alignTimestamp";
    RULE_AGGREGATORS = "ERR TSDB: CREATERULE requires exactly one aggregation type";
    SAME_KEY = "ERR TSDB: the source key and destination key should be different";
    SOURCE_HAS_SOURCE = "ERR TSDB: the source key already has a source rule";
    DESTINATION_HAS_SOURCE = "ERR TSDB: the destination key already has a src rule";
    DESTINATION_HAS_RULES = "ERR TSDB: the destination key already has a dst rule";
    NO_RULE = "ERR TSDB: compaction rule does not exist";
}
pub const MALFORMED_PART: Error = Error::fixed("ERR TSDB: malformed reply from another shard");
