//! The error replies of this family. Clients match on Redis' texts, many of which have no `ERR` code.

/// Both kinds of filter.
pub mod filter {
    use resp::error::Error;

    pub const NOT_FOUND: Error = Error::fixed("ERR not found");
    pub const EXISTS: Error = Error::fixed("ERR item exists");
    pub const BAD_CAPACITY: Error = Error::fixed("Bad capacity");
    pub const UNKNOWN_ARGUMENT: Error = Error::fixed("Unknown argument received");
    pub const SCAN_ITERATOR: Error = Error::fixed("Second argument must be numeric");
    pub const LOAD_ITERATOR: Error = Error::fixed("ERR Second argument must be numeric");
    pub const BAD_HEADER: Error = Error::fixed("ERR received bad data");
    pub const BAD_OFFSET: Error = Error::fixed("ERR invalid offset - no link found");
}

/// `BF.*`.
pub mod bloom {
    use resp::error::Error;

    pub const BAD_ERROR_RATE: Error = Error::fixed("ERR bad error rate");
    pub const ERROR_RATE_RANGE: Error = Error::fixed("ERR (0 < error rate range < 1) ");
    pub const BAD_CAPACITY: Error = Error::fixed("ERR bad capacity");
    pub const CAPACITY_RANGE: Error = Error::fixed("ERR (capacity should be larger than 0)");
    pub const NO_EXPANSION: Error = Error::fixed("ERR no expansion");
    pub const BAD_EXPANSION: Error = Error::fixed("ERR bad expansion");
    pub const CANNOT_EXPAND: Error = Error::fixed("Nonscaling filters cannot expand");
    pub const BAD_ARGUMENT: Error = Error::fixed("Bad argument received");
    pub const FULL: Error = Error::fixed("ERR non scaling filter is full");
    pub const MOST_EXPANSIONS: Error =
        Error::fixed("ERR the filter cannot have more sub-filters: reserve a larger capacity or EXPANSION");
    pub const INFO_FIELD: Error = Error::fixed("Invalid information value");
}

/// `CF.*`.
pub mod cuckoo {
    use resp::error::Error;

    pub const NOT_FOUND: Error = Error::fixed("Not found");
    pub const CAPACITY_RANGE: Error = Error::fixed("Capacity must be at least (BucketSize * 2)");
    pub const BAD_BUCKET_SIZE: Error = Error::fixed("Couldn't parse BUCKETSIZE");
    pub const BAD_ITERATIONS: Error = Error::fixed("Couldn't parse MAXITERATIONS");
    pub const BAD_EXPANSION: Error = Error::fixed("Couldn't parse EXPANSION");
    pub const BUCKET_SIZE_RANGE: Error =
        Error::fixed("BUCKETSIZE: value must be an integer between 1 and 255, inclusive.");
    pub const ITERATIONS_RANGE: Error =
        Error::fixed("MAXITERATIONS: value must be an integer between 1 and 65535, inclusive.");
    pub const EXPANSION_RANGE: Error =
        Error::fixed("EXPANSION: value must be an integer between 0 and 32768, inclusive.");
    pub const FULL: Error = Error::fixed("Filter is full");
    pub const MOST_EXPANSIONS: Error = Error::fixed("Maximum expansions reached");
}

/// `CMS.*`.
pub mod cms {
    use resp::error::Error;

    pub const NO_KEY: Error = Error::fixed("CMS: key does not exist");
    pub const EXISTS: Error = Error::fixed("CMS: key already exists");
    pub const WIDTH: Error = Error::fixed("CMS: invalid width");
    pub const DEPTH: Error = Error::fixed("CMS: invalid depth");
    pub const OVERESTIMATION: Error = Error::fixed("CMS: invalid overestimation value");
    pub const PROBABILITY: Error = Error::fixed("CMS: invalid prob value");
    pub const BAD_NUMBER: Error = Error::fixed("CMS: Cannot parse number");
    pub const NEGATIVE: Error = Error::fixed("CMS: Number cannot be negative");
    pub const INCRBY_OVERFLOW: Error = Error::fixed("CMS: INCRBY overflow");
    pub const NUMKEYS: Error = Error::fixed("CMS: invalid numkeys");
    pub const KEY_COUNT: Error = Error::fixed("CMS: wrong number of keys");
    pub const WEIGHT_COUNT: Error = Error::fixed("CMS: wrong number of keys/weights");
    pub const WEIGHT: Error = Error::fixed("CMS: invalid weight value");
    pub const DIMENSIONS: Error = Error::fixed("CMS: width/depth is not equal");
    pub const MERGE_OVERFLOW: Error = Error::fixed("CMS: MERGE overflow");
}

/// `TOPK.*`.
pub mod topk {
    use resp::error::Error;

    pub const NO_KEY: Error = Error::fixed("TopK: key does not exist");
    pub const EXISTS: Error = Error::fixed("TopK: key already exists");
    pub const K: Error = Error::fixed("TopK: invalid k");
    pub const WIDTH: Error = Error::fixed("TopK: invalid width");
    pub const DEPTH: Error = Error::fixed("TopK: invalid depth");
    pub const DECAY: Error = Error::fixed("TopK: invalid decay value. must be '<= 1' & '> 0'");
    pub const INCREMENT: Error = Error::fixed("TopK: increment must be an integer between 0 and 100,000");
    pub const WITHCOUNT: Error = Error::fixed("WITHCOUNT keyword expected");
}

/// `TDIGEST.*`.
pub mod tdigest {
    use resp::error::Error;

    pub const NO_KEY: Error = Error::fixed("ERR T-Digest: key does not exist");
    pub const EXISTS: Error = Error::fixed("ERR T-Digest: key already exists");
    pub const KEYWORD: Error = Error::fixed("ERR T-Digest: wrong keyword");
    pub const BAD_COMPRESSION: Error = Error::fixed("ERR T-Digest: error parsing compression parameter");
    pub const COMPRESSION_RANGE: Error =
        Error::fixed("ERR T-Digest: compression parameter needs to be a positive integer");
    pub const BAD_OBSERVATION: Error = Error::fixed("ERR T-Digest: error parsing val parameter");
    pub const INFINITE: Error = Error::fixed("ERR T-Digest: val parameter needs to be a finite number");
    pub const OVERFLOW: Error = Error::fixed("ERR T-Digest: overflow detected");
    pub const BAD_NUMKEYS: Error = Error::fixed("ERR T-Digest: error parsing numkeys");
    pub const NUMKEYS_RANGE: Error = Error::fixed("ERR T-Digest: numkeys needs to be a positive integer");
    pub const BAD_QUANTILE: Error = Error::fixed("ERR T-Digest: error parsing quantile");
    pub const QUANTILE_RANGE: Error = Error::fixed("ERR T-Digest: quantile should be in [0,1]");
    pub const BAD_CDF: Error = Error::fixed("ERR T-Digest: error parsing cdf");
    pub const BAD_VALUE: Error = Error::fixed("ERR T-Digest: error parsing value");
    pub const BAD_RANK: Error = Error::fixed("ERR T-Digest: error parsing rank");
    pub const NEGATIVE_RANK: Error = Error::fixed("ERR T-Digest: rank needs to be non negative");
    pub const BAD_LOW_CUT: Error = Error::fixed("ERR T-Digest: error parsing low_cut_percentile");
    pub const BAD_HIGH_CUT: Error = Error::fixed("ERR T-Digest: error parsing high_cut_percentile");
    pub const CUT_RANGE: Error =
        Error::fixed("ERR T-Digest: low_cut_percentile and high_cut_percentile should be in [0,1]");
    pub const CUT_ORDER: Error =
        Error::fixed("ERR T-Digest: low_cut_percentile should be lower than high_cut_percentile");
}
