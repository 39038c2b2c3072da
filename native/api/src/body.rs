//! Parses JSON bodies. It rejects two forms that serde would accept: an array instead of an object, and
//! a variant index instead of its name.

use crate::limits::MAX_NODE_ID;
use serde::de::{DeserializeOwned, Error};
use serde_json::Value;
use std::ops::BitOr;

/// The fields that name what a body asks for.
const NAMES: [&str; 2] = ["do", "fault"];

/// Reads a JSON body that is an object.
///
/// # Errors
/// It is not such a body.
pub fn object<T: DeserializeOwned>(body: &[u8]) -> serde_json::Result<T> {
    if body.trim_ascii_start().starts_with(b"[") {
        return Err(Error::custom("expected an object, not an array"));
    }
    serde_json::from_slice(body)
}

/// The same for a short body in which whole numbers may have a fraction of zero, as in 4.0.
///
/// # Errors
/// It is not such a body.
pub fn read<T: DeserializeOwned>(body: &[u8]) -> serde_json::Result<T> {
    let mut value: Value = object(body)?;
    if let Some(name) = NAMES.into_iter().find(|name| value[name].is_number()) {
        return Err(Error::custom(format!("`{name}` must be a string")));
    }
    serde_json::from_slice(body).or_else(|why| {
        if make_whole(&mut value) {
            serde_json::from_value(value)
        } else {
            Err(why)
        }
    })
}

/// Turns numbers with a fraction of zero into whole numbers. Returns whether there was one.
fn make_whole(value: &mut Value) -> bool {
    match value {
        Value::Array(parts) => parts.iter_mut().map(make_whole).fold(false, BitOr::bitor),
        Value::Object(parts) => parts.values_mut().map(make_whole).fold(false, BitOr::bitor),
        Value::Number(number) => {
            let exact = 0.0..=MAX_NODE_ID as f64;
            let whole = number
                .as_f64()
                .filter(|n| number.is_f64() && n.fract() == 0.0);
            let whole = whole.filter(|n| exact.contains(n));
            if let Some(whole) = whole {
                *value = Value::from(whole as u64);
            }
            whole.is_some()
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::client::MemberChange;

    #[test]
    fn a_fraction_of_zero_is_none() {
        let change = |text: &str| read::<MemberChange>(text.as_bytes()).ok();
        let wanted = Some(MemberChange::Replace { id: 2, by: 4 });
        assert_eq!(change(r#"{"do":"replace","id":2,"by":4}"#), wanted);
        assert_eq!(change(r#"{"do":"replace","id":2.0,"by":4e0}"#), wanted);
        for bad in ["2.5", "-1.0", "1e300", "\"2\"", "2,\"id\":3"] {
            let text = format!(r#"{{"do":"promote","id":{bad}}}"#);
            assert_eq!(change(&text), None, "{text}");
        }
        assert_eq!(change(r#"{"do":1,"id":4}"#), None);
    }
}
