//! The JSON form of a core event: `says` is a human-readable sentence, and `word` is the event as
//! hex-encoded postcard.
//!
//! This encoding is part of the released observe protocol, and is specific to its version.

use crate::explain::describe_event;
use raftwerk_core::trace::Event;
use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(Serialize)]
struct Output<'a> {
    #[serde(rename = "says")]
    description: &'a str,
    #[serde(rename = "word")]
    hex: String,
}

#[derive(Deserialize)]
struct Input {
    #[serde(rename = "word")]
    hex: String,
}

/// For `#[serde(with = "event_json")]`.
pub fn serialize<S: Serializer>(event: &Event, serializer: S) -> Result<S::Ok, S::Error> {
    let bytes = postcard::to_vec(event).map_err(S::Error::custom)?;
    let mut hex = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        for nibble in [byte >> 4, byte & 15] {
            hex.push(char::from_digit(nibble.into(), 16).unwrap_or_default());
        }
    }
    let description = &describe_event(event);
    Output { description, hex }.serialize(serializer)
}

/// For `#[serde(with = "event_json")]`.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Event, D::Error> {
    let Input { hex } = Input::deserialize(deserializer)?;
    let invalid = || D::Error::custom("unsupported event format");
    let digit = |digit: u8| char::from(digit).to_digit(16);
    let pair = |pair: &[u8; 2]| Some((digit(pair[0])? << 4 | digit(pair[1])?) as u8);
    let (pairs, rest) = hex.as_bytes().as_chunks();
    let bytes: Option<Vec<u8>> = pairs.iter().map(pair).collect();
    let bytes = bytes.filter(|_| rest.is_empty()).ok_or_else(invalid)?;
    match postcard::take_from_bytes(&bytes) {
        Ok((event, [])) => Ok(event),
        _ => Err(invalid()),
    }
}
