//! Tests of compressed strings and their dictionaries.
