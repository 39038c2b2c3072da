//! The version 1 formats: a single list of timed actions, without a checksum.

use super::{Recording, RecordingError, changes};
use crate::base::action::TimedAction;
use crate::history::run::{Claim, Run};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde::Deserialize;
use serde_json::Value;

/// The token format.
#[derive(Deserialize)]
struct Packed {
    nodes: u64,
    seed: u64,
    /// All other changes of the setup, as JSON.
    changes: String,
    /// Each action's time is relative to the previous action.
    #[serde(rename = "acts")]
    actions: Vec<TimedAction>,
    until: u64,
    claim: Option<Claim>,
}

/// The file format.
#[derive(Deserialize)]
struct File {
    setup: Value,
    #[serde(rename = "acts")]
    actions: Vec<TimedAction>,
    until: u64,
    claim: Option<Claim>,
}

/// Parses a token without its version prefix.
pub fn from_token(token: &str) -> Result<Recording, RecordingError> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(token).ok();
    let packed = bytes.and_then(|bytes| postcard::from_bytes::<Packed>(&bytes).ok());
    let packed = packed.ok_or(RecordingError::InvalidToken)?;
    let mut run = Run {
        setup: changes::unpack(&(packed.nodes, packed.seed, packed.changes))?,
        actions: packed.actions,
        until: packed.until,
        claim: packed.claim,
    };
    // A token stores each action's time relative to the previous action. Make the times absolute.
    let mut now = 0u64;
    for action in &mut run.actions {
        now = now.saturating_add(action.at);
        action.at = now;
    }
    Ok(run.into())
}

/// Reads the content of a file.
pub fn from_json(text: &str) -> Result<Recording, RecordingError> {
    let file: File = serde_json::from_str(text).map_err(RecordingError::malformed_json)?;
    let run = Run {
        setup: changes::from_json(&file.setup)?,
        actions: file.actions,
        until: file.until,
        claim: file.claim,
    };
    Ok(run.into())
}
