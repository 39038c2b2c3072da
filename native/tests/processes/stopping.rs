//! Graceful shutdown, and snapshot scheduling that does not disturb clients.

mod staggered_snapshots;
mod stopped;
