//! Converts protobuf responses to JSON by their descriptors. Large ones are converted incrementally.

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::{Buf, Bytes};
use prost::encoding::encode_varint;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, SerializeOptions};
use raftwerk_net::grpc::Outgoing;
use raftwerk_net::limits::BUDGET_SMALL;

/// Bytes base64-encoded per step. A multiple of three needs no padding.
const BASE64_BYTES: usize = BUDGET_SMALL / 4 * 3;

/// An iterator over the chunks of a message's JSON text.
pub struct JsonEncoder {
    input: Input,
    /// The top-level message's descriptor, until the first chunk is produced.
    root: Option<MessageDescriptor>,
    /// The stack of large messages being converted.
    open: Vec<Object>,
    /// The remaining length of the `bytes` field being encoded.
    bytes_left: Option<usize>,
}

/// A large message whose JSON object has been opened, but not closed yet.
struct Object {
    message: MessageDescriptor,
    /// The position in the input after its last field.
    end: usize,
    /// The previous field, which determines the next separator.
    last: Option<FieldDescriptor>,
}

impl JsonEncoder {
    pub fn new(chunks: Outgoing, message: MessageDescriptor) -> JsonEncoder {
        JsonEncoder {
            input: Input {
                chunks,
                chunk: Bytes::new(),
                position: 0,
            },
            root: Some(message),
            open: Vec::new(),
            bytes_left: None,
        }
    }

    /// Converts the message in the next `length` bytes of the input. Returns all of its JSON if it
    /// is small. For a large one, returns only `{`, and later calls convert its fields one by one.
    fn message(&mut self, message: MessageDescriptor, length: usize) -> Option<Vec<u8>> {
        if length <= BUDGET_SMALL {
            return Some(to_json(self.input.take(length)?, message));
        }
        let end = self.input.position + length;
        let last = None;
        self.open.push(Object { message, end, last });
        Some(b"{".into())
    }

    /// Encodes the next chunk of a `bytes` field that has `left` bytes to go. The last chunk ends
    /// with the closing quote.
    fn base64(&mut self, left: usize) -> Option<Vec<u8>> {
        let bytes = self.input.take(left.min(BASE64_BYTES))?;
        let mut text = BASE64_STANDARD.encode(&bytes).into_bytes();
        self.bytes_left = Some(left - bytes.len()).filter(|left| *left > 0);
        text.extend(self.bytes_left.is_none().then_some(b'"'));
        Some(text)
    }

    /// Encodes the next field of the innermost message, or its closing brace. Items of a repeated
    /// field are adjacent in the input.
    fn field(&mut self) -> Option<Vec<u8>> {
        let object = self.open.last_mut()?;
        let in_list = object.last.as_ref().is_some_and(FieldDescriptor::is_list);
        if self.input.position >= object.end {
            self.open.pop();
            return Some(if in_list { "]}" } else { "}" }.into());
        }
        // The low three bits of a field's tag are its wire type, and the rest is its number. etcd's
        // messages use only two wire types. The varint after the tag is the field's value for type
        // 0, and the length of its contents for type 2.
        let tag = self.input.varint()?;
        let varint = self.input.varint()?;
        let is_length_delimited = tag & 7 == 2;
        let length = if is_length_delimited {
            varint as usize
        } else {
            0
        };
        // Skip an unknown field.
        let Some(field) = object.message.get_field((tag >> 3) as u32) else {
            return self.input.take(length).map(|_| Vec::new());
        };
        // The text that starts a field: `"name":`, or `"name":[` for a list.
        let prefix = format!(
            "\"{}\":{}",
            field.name(),
            if field.is_list() { "[" } else { "" }
        );
        // What precedes the value depends on the previous field. There may be none, or it may be an
        // item of the same list, the last item of another list, or a single value.
        let mut text = match object.last.replace(field.clone()) {
            None => prefix.clone(),
            Some(last) if last == field => ",".into(),
            Some(_) if in_list => format!("],{prefix}"),
            Some(_) => format!(",{prefix}"),
        }
        .into_bytes();
        match field.kind() {
            Kind::Message(inner) => text.extend(self.message(inner, length)?),
            Kind::Bytes => {
                text.push(b'"');
                // The following calls of `next` encode the contents as base64.
                self.bytes_left = Some(length);
            }
            _ => {
                // Let the library format a scalar: convert a message with only this field, and cut
                // out its value.
                let mut single_field = Vec::new();
                encode_varint(tag, &mut single_field);
                encode_varint(varint, &mut single_field);
                single_field.extend(self.input.take(length)?);
                let json = to_json(single_field.into(), field.parent_message().clone());
                // `json` is `{"name":VALUE}`, or `{"name":[VALUE]}` for a list.
                let suffix = if field.is_list() { "]}" } else { "}" };
                let start = "{".len() + prefix.len();
                text.extend(json.get(start..json.len() - suffix.len())?);
            }
        }
        Some(text)
    }
}

impl Iterator for JsonEncoder {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let text = match (self.root.take(), self.bytes_left) {
            (Some(message), _) => self.message(message, self.input.chunks.length()),
            (None, Some(left)) => self.base64(left),
            (None, None) => self.field(),
        };
        text.map(Bytes::from)
    }
}

/// Converts a whole protobuf message to JSON. Fields with default values are omitted, as in etcd.
/// Patroni relies on that: it treats a lease as alive if the response has a `TTL` field.
fn to_json(encoded: Bytes, message: MessageDescriptor) -> Vec<u8> {
    let message = DynamicMessage::decode(message, encoded).expect("this node encoded the message");
    let mut text = Vec::new();
    let options = SerializeOptions::new().use_proto_field_name(true);
    let written =
        message.serialize_with_options(&mut serde_json::Serializer::new(&mut text), &options);
    written.expect("every message serializes to JSON");
    text
}

/// Reads across the chunks of an encoded message. Methods return `None` if it is truncated.
struct Input {
    chunks: Outgoing,
    chunk: Bytes,
    position: usize,
}

impl Input {
    /// Removes the next `length` bytes. They are copied only if they span several chunks.
    fn take(&mut self, length: usize) -> Option<Bytes> {
        self.position += length;
        let mut buffered = Vec::new();
        while buffered.len() + self.chunk.len() < length {
            buffered.extend_from_slice(&self.chunk);
            self.chunk = self.chunks.next()?;
        }
        let rest = self.chunk.split_to(length - buffered.len());
        Some(buffered.as_slice().chain(rest).copy_to_bytes(length))
    }

    /// Reads a protobuf varint.
    fn varint(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                break;
            }
        }
        Some(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::encode::{encode_to_bytes, tests::large_transaction};
    use crate::etcd::{gateway::find, pb};

    #[test]
    fn json_is_independent_of_chunk_size() {
        let users = pb::AuthUserListResponse {
            header: None,
            users: vec!["a \"name\"".repeat(100); 30],
        };
        for (path, encoded) in [
            ("/v3/kv/txn", encode_to_bytes(&large_transaction())),
            ("/v3/auth/user/list", encode_to_bytes(&users)),
        ] {
            let (_, method) = find(path).unwrap();
            let message = method.output();
            let expected = to_json(encoded.clone(), message.clone());
            for chunk_size in [7, 5_000, usize::MAX] {
                let chunks: Vec<_> = encoded
                    .chunks(chunk_size)
                    .map(Bytes::copy_from_slice)
                    .collect();
                let outgoing = Outgoing::from_chunks(encoded.len(), Box::new(chunks.into_iter()));
                let parts: Vec<Bytes> = JsonEncoder::new(outgoing, message.clone()).collect();
                assert!(parts.iter().all(|part| part.len() < 2 * BUDGET_SMALL));
                assert!(parts.concat() == expected, "{path}, {chunk_size}");
            }
        }
    }
}
