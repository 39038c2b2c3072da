//! Stores a setup as a diff against [`Setup::playground`], which is short and stays valid when
//! fields are added.

use super::RecordingError;
use crate::base::setup::Setup;
use serde_json::{Map, Value};

/// The node count, the seed, and any other changes as JSON (empty if there are none).
pub type PackedSetup = (u64, u64, String);

/// Encodes a setup for a token.
pub fn pack(setup: &Setup) -> PackedSetup {
    let changes = changes(setup);
    let changes = if changes.is_empty() {
        String::new()
    } else {
        Value::Object(changes).to_string()
    };
    (setup.nodes, setup.seed, changes)
}

/// Decodes a token's setup.
pub fn unpack((nodes, seed, changes): &PackedSetup) -> Result<Setup, RecordingError> {
    if changes.is_empty() {
        return build_setup(*nodes, *seed, &Value::Null);
    }
    let changes = serde_json::from_str(changes).map_err(RecordingError::malformed_setup)?;
    build_setup(*nodes, *seed, &changes)
}

/// Encodes a setup for a file.
pub fn to_json(setup: &Setup) -> Value {
    let mut changes = changes(setup);
    changes.insert("nodes".to_string(), setup.nodes.into());
    changes.insert("seed".to_string(), setup.seed.into());
    Value::Object(changes)
}

/// Decodes a file's setup, which may be a diff or complete.
pub fn from_json(setup: &Value) -> Result<Setup, RecordingError> {
    let number = |name: &'static str| {
        setup[name]
            .as_u64()
            .ok_or(RecordingError::MissingSetupField(name))
    };
    build_setup(number("nodes")?, number("seed")?, setup)
}

/// The default setup, as JSON. A recording stores only its differences from this.
fn base(nodes: u64, seed: u64) -> Value {
    serde_json::to_value(Setup::playground(nodes, seed)).expect("a setup is serializable")
}

/// The fields in which a setup differs from the default.
fn changes(setup: &Setup) -> Map<String, Value> {
    let all = serde_json::to_value(setup).expect("a setup is serializable");
    match difference(&base(setup.nodes, setup.seed), &all) {
        Some(Value::Object(changes)) => changes,
        _ => Map::new(),
    }
}

/// The fields of `value` that differ from `base`, recursively. `None` if there are none.
fn difference(base: &Value, value: &Value) -> Option<Value> {
    let (Value::Object(base), Value::Object(value)) = (base, value) else {
        return (base != value).then(|| value.clone());
    };
    let field = |(name, value): (&String, &Value)| {
        // A missing field is equivalent to null.
        let changed = difference(base.get(name).unwrap_or(&Value::Null), value)?;
        Some((name.clone(), changed))
    };
    let changed: Map<String, Value> = value.iter().filter_map(field).collect();
    (!changed.is_empty()).then_some(Value::Object(changed))
}

/// Applies a diff to the default setup. Serde ignores unknown fields, so a round trip detects them.
fn build_setup(nodes: u64, seed: u64, changes: &Value) -> Result<Setup, RecordingError> {
    let mut requested = base(nodes, seed);
    if !changes.is_null() {
        apply(&mut requested, changes);
    }
    let setup: Setup =
        serde_json::from_value(requested.clone()).map_err(RecordingError::malformed_setup)?;
    let round_tripped = serde_json::to_value(&setup).map_err(RecordingError::malformed_setup)?;
    match difference(&round_tripped, &requested) {
        None => Ok(setup),
        Some(unknown) => Err(RecordingError::UnsupportedSetting(unknown.to_string())),
    }
}

/// Merges `changes` into `value`, recursively.
fn apply(value: &mut Value, changes: &Value) {
    match (value, changes) {
        (Value::Object(value), Value::Object(changes)) => {
            for (name, change) in changes {
                apply(value.entry(name.clone()).or_insert(Value::Null), change);
            }
        }
        (value, changes) => *value = changes.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn unknown_settings_are_rejected() {
        let error = build_setup(3, 1, &json!({"disk": {"melts": true}}))
            .unwrap_err()
            .to_string();
        assert!(error.contains("melts"), "{error}");
        assert_eq!(build_setup(3, 1, &json!({})), Ok(Setup::playground(3, 1)));
    }

    /// A build without mutants rejects the run and names the missing feature.
    #[test]
    fn mutant_is_stored_with_the_run() {
        // `sabotage` is the stored name of `core_mutant`. `nodes` is a bit set, so 4 is node S2.
        let result = build_setup(3, 1, &json!({"sabotage": {"rule": "e1-vote", "nodes": 4}}));
        #[cfg(not(feature = "mutants"))]
        {
            let error = result.unwrap_err().to_string();
            assert!(
                error.contains("does not support") && error.contains("e1-vote"),
                "{error}"
            );
        }
        #[cfg(feature = "mutants")]
        {
            let setup = result.unwrap();
            let description = setup.describe_mutant().unwrap();
            assert!(
                description.starts_with("A rule is switched off on S2. A vote is sent before"),
                "{description}"
            );
            assert_eq!(unpack(&pack(&setup)), Ok(setup));
        }
    }
}
