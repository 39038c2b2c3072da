//! Client operations as text in a scenario.

use crate::base::action::Op;
use crate::scenario::error::{ScenarioError, syntax_error};
use raftwerk_wire::client::ReadMode;

impl Op {
    /// Parses an operation: `put x=1`, `put x=1 if =0`, `put x=1 if absent`, `delete x`, `get x` or
    /// `get x stale`.
    ///
    /// # Errors
    /// Describes the problem and the expected syntax.
    pub fn parse(text: &str) -> Result<Op, ScenarioError> {
        let text = text.trim();
        let (keyword, rest) = text.split_once(' ').unwrap_or((text, ""));
        let (key, rest) = match keyword {
            "put" => rest
                .split_once('=')
                .ok_or_else(|| syntax_error("write put x=1"))?,
            "get" | "delete" => rest.split_once(' ').unwrap_or((rest, "")),
            _ => {
                return Err(syntax_error(format!(
                    "{keyword:?} is not an operation; write put, get or delete"
                )));
            }
        };
        let key = key.to_string();
        match keyword {
            "delete" if rest.is_empty() => Ok(Op::Delete { key }),
            "get" if rest.is_empty() => Ok(Op::Get {
                key,
                mode: ReadMode::Leader,
            }),
            "get" => {
                let mode = ReadMode::parse(rest).ok_or_else(|| syntax_error(format!(
                        "{rest:?} is not a read mode; write leader, follower, quorum, lease or stale"
                    )))?;
                Ok(Op::Get { key, mode })
            }
            "put" => Ok(put(key, rest)),
            _ => Err(syntax_error("write delete x")),
        }
    }
}

/// Parses what follows the `=` in `put x=1`, `put x=1 if absent` or `put x=1 if =0`. The last form
/// writes only if the current value is 0.
fn put(key: String, rest: &str) -> Op {
    if let Some(value) = rest.strip_suffix(" if absent") {
        let value = value.to_string();
        return Op::CompareAndSet {
            key,
            expect: None,
            value,
        };
    }
    match rest.split_once(" if =") {
        Some((value, expect)) => Op::CompareAndSet {
            key,
            expect: Some(expect.to_string()),
            value: value.to_string(),
        },
        None => Op::Put {
            key,
            value: rest.to_string(),
        },
    }
}
