//! The reasons for which a saved run cannot be opened.

use super::{MAX_TOKEN, too_large_message};
use crate::base::text::t;
use std::fmt;

/// Why a link or file is not a playable [`Recording`](super::Recording). It displays as a message
/// for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordingError {
    /// The file contains only whitespace.
    Empty,
    /// The file, of this many bytes, is larger than [`MAX_FILE`](super::MAX_FILE).
    FileTooLarge(usize),
    /// The token exceeds the length limit.
    TokenTooLong,
    /// The file is neither UTF-8 nor UTF-16.
    InvalidEncoding,
    /// The text is not a token of any version.
    InvalidToken,
    /// The token was truncated or changed, so its base64 or its checksum is wrong.
    Corrupt,
    /// The token's checksum is right, but this build cannot decode its contents.
    Undecodable,
    /// A newer release wrote the recording.
    NewerVersion,
    /// The file is not JSON of the expected shape. Holds the parser's message.
    MalformedJson(String),
    /// The setup lacks this required field.
    MissingSetupField(&'static str),
    /// The setup cannot be deserialized. Holds the parser's message.
    MalformedSetup(String),
    /// This build does not know these settings, given as JSON.
    UnsupportedSetting(String),
    /// The recording is inconsistent or exceeds a limit, for this reason.
    Unplayable(String),
}

impl RecordingError {
    pub(super) fn malformed_json(err: serde_json::Error) -> Self {
        Self::MalformedJson(err.to_string())
    }

    pub(super) fn malformed_setup(err: serde_json::Error) -> Self {
        Self::MalformedSetup(err.to_string())
    }
}

impl fmt::Display for RecordingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::Empty => t!("run.empty").into(),
            Self::FileTooLarge(bytes) => too_large_message(*bytes),
            Self::TokenTooLong => format!("A run in a link has at most {MAX_TOKEN} characters."),
            Self::InvalidEncoding => t!("run.encoding").into(),
            Self::InvalidToken => t!("run.invalid").into(),
            Self::Corrupt => t!("run.damaged").into(),
            Self::Undecodable => "This build cannot read this run.".into(),
            Self::NewerVersion => t!("run.newer").into(),
            Self::MalformedJson(reason) => t!("run.malformed", why = reason),
            Self::MissingSetupField(name) => {
                format!("This is not a run of Raftwerk: its setup has no {name}.")
            }
            Self::MalformedSetup(reason) => {
                format!("The setup of this run cannot be read: {reason}.")
            }
            Self::UnsupportedSetting(json) => {
                format!("This build does not support a setting of this run: {json}.")
            }
            Self::Unplayable(reason) => format!("This run cannot be played: {reason}."),
        })
    }
}

impl std::error::Error for RecordingError {}

/// Lets `?` turn the error into the message that a UI or report shows.
impl From<RecordingError> for String {
    fn from(err: RecordingError) -> String {
        err.to_string()
    }
}
