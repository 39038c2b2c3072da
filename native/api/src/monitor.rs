//! Background tasks that watch the node's health, its memory and its replicas' consistency.

pub(crate) mod comparison;
pub(crate) mod health;
pub(crate) mod memory_alarm;
pub(crate) mod tasks;
