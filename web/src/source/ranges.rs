//! A simulated or live cluster with ranges.
//!
//! | Module | Role |
//! |---|---|
//! | `state`, `simulation`, `views` | The simulated cluster at one tick, as `History` records it, and as the UI shows it |
//! | `link`, `link_v1` | `#ranges=` links, saved files, and the conversion of version 1 |
//! | `remote` | The ranges of a live cluster |
//! | `script`, `labels` | The lessons, and sentences in the reader's language |

pub mod labels;
pub mod link;
mod link_v1;
pub mod remote;
pub mod script;
mod simulation;
pub mod state;
mod views;
