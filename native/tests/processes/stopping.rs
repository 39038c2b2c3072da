//! Graceful shutdown, and snapshot scheduling that does not disturb clients.

mod apart;
mod stopped;
