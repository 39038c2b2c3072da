//! The playground: the driver of the simulated cluster, and its controls.

pub mod driver;
pub mod run_controls;
pub mod speed;
