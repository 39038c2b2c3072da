//! Orderly ends of real processes, and snapshots that do not disturb clients.

mod apart;
mod stopped;
