//! Commands that save, examine, restore and divide whole stores.

pub mod backup;
pub mod inspect;
pub mod range;
pub mod recover;
pub mod restore;
