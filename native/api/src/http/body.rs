//! Parses JSON bodies. It rejects two forms that serde would accept: an array instead of an object, and
//! a variant index instead of its name.

use crate::limits::MAX_NODE_ID;
use serde::de::{DeserializeOwned, Error};
use serde_json::Value;
use std::ops::BitOr;

/// The fields that serde uses as enum tags.
const TAG_FIELDS: [&str; 2] = ["do", "fault"];

/// Parses a JSON object.
///
/// # Errors
/// The body is not a valid object of this type.
pub fn object<T: DeserializeOwned>(body: &[u8]) -> serde_json::Result<T> {
    if body.trim_ascii_start().starts_with(b"[") {
        return Err(Error::custom("expected an object, not an array"));
    }
    serde_json::from_slice(body)
}

/// Like [`object`], but accepts integers written as floats, such as 4.0. For small bodies only.
///
/// # Errors
/// The body is not a valid object of this type.
pub fn read<T: DeserializeOwned>(body: &[u8]) -> serde_json::Result<T> {
    let mut value: Value = object(body)?;
    // Serde would take a numeric tag as the index of an enum variant, and so select an action.
    if let Some(name) = TAG_FIELDS.into_iter().find(|name| value[name].is_number()) {
        return Err(Error::custom(format!("`{name}` must be a string")));
    }
    // Parse the original bytes first: `value` has lost duplicate keys and error positions.
    serde_json::from_slice(body).or_else(|err| {
        if floats_to_integers(&mut value) {
            serde_json::from_value(value)
        } else {
            Err(err)
        }
    })
}

/// Converts floats with no fractional part to integers. Returns whether anything changed.
fn floats_to_integers(value: &mut Value) -> bool {
    // `fold` visits every part, whereas `any` would stop at the first change.
    match value {
        Value::Array(parts) => parts
            .iter_mut()
            .map(floats_to_integers)
            .fold(false, BitOr::bitor),
        Value::Object(parts) => parts
            .values_mut()
            .map(floats_to_integers)
            .fold(false, BitOr::bitor),
        Value::Number(number) => {
            // The largest node ID is also the limit up to which JSON numbers are exact.
            let exact_range = 0.0..=MAX_NODE_ID as f64;
            let integer = number
                .as_f64()
                .filter(|n| number.is_f64() && n.fract() == 0.0 && exact_range.contains(n));
            if let Some(integer) = integer {
                *value = Value::from(integer as u64);
            }
            integer.is_some()
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::client::MemberChange;
    use raftwerk_wire::ids::NodeId;

    #[test]
    fn accepts_integers_written_as_floats() {
        let change = |text: &str| read::<MemberChange>(text.as_bytes()).ok();
        let expected = Some(MemberChange::Replace {
            id: NodeId(2),
            by: NodeId(4),
        });
        assert_eq!(change(r#"{"do":"replace","id":2,"by":4}"#), expected);
        assert_eq!(change(r#"{"do":"replace","id":2.0,"by":4e0}"#), expected);
        for bad in ["2.5", "-1.0", "1e300", "\"2\"", "2,\"id\":3"] {
            let text = format!(r#"{{"do":"promote","id":{bad}}}"#);
            assert_eq!(change(&text), None, "{text}");
        }
        assert_eq!(change(r#"{"do":1,"id":4}"#), None);
    }

    #[test]
    fn large_integers_written_as_floats_are_exact() {
        let body = br#"{"do":"replace","id":4224442604555838.0,"by":9007199254740991.0}"#;
        let expected = MemberChange::Replace {
            id: NodeId(4_224_442_604_555_838),
            by: NodeId(9_007_199_254_740_991),
        };
        assert_eq!(read::<MemberChange>(body).unwrap(), expected);
    }
}
