//! Tests of a worker and the monitor with scripted servers and a virtual clock.

mod backpressure;
mod fan_out;
mod half_closed;
mod isolation;
mod monitor;
mod order;
mod retries;
mod rig;
mod sentinel;
mod state;
