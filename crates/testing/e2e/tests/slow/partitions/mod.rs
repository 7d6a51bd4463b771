//! Network partitions between network namespaces. These tests need root.

mod namespaces;
