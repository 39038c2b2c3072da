//! Rewrites JSON that only etcd's decoder accepts into the strict protobuf mapping.

use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::{Kind, MessageDescriptor};
use serde_json::{Map, Value};

/// Like Go, this ignores the unused bits of the last symbol.
const GO_BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The targets of a comparison in the order of their numbers, each with the field of its operand.
const OPERANDS: [(&str, &str); 5] = [
    ("VERSION", "version"),
    ("CREATE", "create_revision"),
    ("MOD", "mod_revision"),
    ("VALUE", "value"),
    ("LEASE", "lease"),
];

/// Some builds of etcd 3.5 ignore an unknown enum name, and others reject it. It is ignored only in
/// these messages, because elsewhere a typo would change a comparison, a permission or an alarm.
const READ_REQUESTS: [&str; 2] = ["RangeRequest", "WatchCreateRequest"];

/// Normalizes a request. Anything that is still invalid is left for the strict parser to report.
pub fn normalize(json: &mut Value, message: &MessageDescriptor) {
    if json.is_null() {
        *json = Map::new().into();
    }
    normalize_value(json, &Kind::Message(message.clone()));
}

fn normalize_value(json: &mut Value, kind: &Kind) {
    match (json, kind) {
        (Value::Array(items), _) => items
            .iter_mut()
            .for_each(|item| normalize_value(item, kind)),
        (Value::Object(fields), Kind::Message(message)) => normalize_fields(fields, message),
        (Value::String(text), Kind::Bytes) => {
            text.retain(|symbol| !matches!(symbol, '\r' | '\n'));
            if let Ok(bytes) = GO_BASE64.decode(&*text) {
                *text = BASE64_STANDARD.encode(bytes);
            }
        }
        // Languages without integers may write 2 as 2.0.
        (Value::Number(number), Kind::Enum(_)) => {
            if let Some(float) = number.as_f64().filter(|float| float.fract() == 0.0) {
                *number = (float as i64).into();
            }
        }
        _ => {}
    }
}

/// Drops unknown and null fields, and gives the others their protobuf names.
fn normalize_fields(fields: &mut Map<String, Value>, message: &MessageDescriptor) {
    let mut given = std::mem::take(fields);
    given.retain(|_, value| !value.is_null());
    for field in message.fields() {
        let value = given.remove(field.json_name());
        if let Some(mut value) = value.or_else(|| given.remove(field.name())) {
            normalize_value(&mut value, &field.kind());
            if let Kind::Enum(names) = field.kind()
                && READ_REQUESTS.contains(&message.name())
            {
                let is_unknown = |item: &Value| {
                    item.as_str()
                        .is_some_and(|name| names.get_value_by_name(name).is_none())
                };
                if let Some(items) = value.as_array_mut() {
                    items.retain(|item| !is_unknown(item));
                } else if is_unknown(&value) {
                    continue;
                }
            }
            fields.insert(field.name().to_string(), value);
        }
    }
    if message.name() == "Compare" {
        drop_unused_operands(fields);
    }
}

/// Some clients send all operands of a comparison, although they form a `oneof`. The target says
/// which one counts. Other `oneof`s have no such field, so several values remain an error there.
fn drop_unused_operands(fields: &mut Map<String, Value>) {
    let operands = OPERANDS
        .iter()
        .filter(|(_, operand)| fields.contains_key(*operand));
    if operands.count() < 2 {
        return;
    }
    let target = fields.get("target").cloned().unwrap_or(0.into());
    for (number, (name, operand)) in OPERANDS.into_iter().enumerate() {
        if target != name && target != number {
            fields.remove(operand);
        }
    }
}
