//! The descriptions by which the web UI recognizes commands. Recordings contain them, so they are fixed.

/// Describes [`crate::Command::SetSettings`].
pub const CHANGE_SETTINGS: &str = "change settings";
/// Describes [`crate::MigrationStep::Seal`].
pub const SEAL_KEYS: &str = "seal keys";
/// Describes [`crate::MigrationStep::Receive`].
pub const AWAIT_KEYS: &str = "await keys";
/// Describes [`crate::MigrationStep::Add`].
pub const COPY_KEYS: &str = "copy keys";
/// Describes [`crate::MigrationStep::Activate`].
pub const SERVE_KEYS: &str = "serve keys";
/// Describes [`crate::MigrationStep::Drop`].
pub const DROP_KEYS: &str = "drop keys";
