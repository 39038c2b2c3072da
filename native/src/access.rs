//! Users and roles.

use serde::{Deserialize, Serialize};

/// Who may do what.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Access {
    /// Whether requests need a user.
    pub enabled: bool,
}
