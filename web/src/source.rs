//! The clusters that the UI can show: simulated, live, recorded and replayed.

pub mod host;
pub mod live;
pub mod ranges;
pub mod simulated;
