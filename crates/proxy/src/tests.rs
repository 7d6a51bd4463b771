//! Tests of a worker and the monitor with scripted servers and a virtual clock.

mod backpressure;
mod monitor;
mod order;
mod retries;
mod rig;
