//! Lua scripts and functions.

mod functions;
