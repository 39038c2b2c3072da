//! Converts protobuf responses to JSON by their descriptors. Large ones are converted incrementally.

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::{Buf, Bytes};
use prost::encoding::encode_varint;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, SerializeOptions};
use raftwerk_net::grpc::Outgoing;
use raftwerk_net::limits::BUDGET_SMALL;

/// Bytes that are put into base64 at a time: a multiple of three, which needs no padding.
const BASE64_BYTES: usize = BUDGET_SMALL / 4 * 3;

/// The parts of the JSON text of a message.
pub struct Json {
    input: Input,
    /// The description of the whole message, until its first part is made.
    whole: Option<MessageDescriptor>,
    /// The stack of large messages being converted.
    open: Vec<Object>,
    /// What is left of a field of bytes that has begun.
    bytes_left: Option<usize>,
}

struct Object {
    message: MessageDescriptor,
    /// The position in the input after its last field.
    end: usize,
    last: Option<FieldDescriptor>,
}

impl Json {
    pub fn new(pieces: Outgoing, message: MessageDescriptor) -> Json {
        Json {
            input: Input {
                pieces,
                piece: Bytes::new(),
                position: 0,
            },
            whole: Some(message),
            open: Vec::new(),
            bytes_left: None,
        }
    }

    /// A complete small message, or the start of a large one.
    fn message(&mut self, message: MessageDescriptor, length: usize) -> Option<Vec<u8>> {
        if length <= BUDGET_SMALL {
            return Some(to_json(self.input.take(length)?, message));
        }
        let (end, last) = (self.input.position + length, None);
        self.open.push(Object { message, end, last });
        Some(b"{".into())
    }

    fn base64(&mut self, left: usize) -> Option<Vec<u8>> {
        let bytes = self.input.take(left.min(BASE64_BYTES))?;
        let mut text = BASE64_STANDARD.encode(&bytes).into_bytes();
        self.bytes_left = Some(left - bytes.len()).filter(|left| *left > 0);
        text.extend(self.bytes_left.is_none().then_some(b'"'));
        Some(text)
    }

    /// The next field of the innermost message, or its end. The items of a list follow each other.
    fn field(&mut self) -> Option<Vec<u8>> {
        let object = self.open.last_mut()?;
        let in_list = object.last.as_ref().is_some_and(FieldDescriptor::is_list);
        if self.input.position >= object.end {
            self.open.pop();
            return Some(if in_list { "]}" } else { "}" }.into());
        }
        // etcd's messages have only two forms of fields: a number, or a length and as many bytes.
        let (key, number) = (self.input.number()?, self.input.number()?);
        let length = if key & 7 == 2 { number as usize } else { 0 };
        let Some(field) = object.message.get_field((key >> 3) as u32) else {
            return self.input.take(length).map(|_| Vec::new());
        };
        let name = format!(
            "\"{}\":{}",
            field.name(),
            if field.is_list() { "[" } else { "" }
        );
        let mut text = match object.last.replace(field.clone()) {
            None => name.clone(),
            Some(last) if last == field => ",".into(),
            Some(_) if in_list => format!("],{name}"),
            Some(_) => format!(",{name}"),
        }
        .into_bytes();
        match field.kind() {
            Kind::Message(inner) => text.extend(self.message(inner, length)?),
            Kind::Bytes => {
                text.push(b'"');
                self.bytes_left = Some(length);
            }
            _ => {
                let mut alone = Vec::new();
                encode_varint(key, &mut alone);
                encode_varint(number, &mut alone);
                alone.extend(self.input.take(length)?);
                let json = to_json(alone.into(), field.parent_message().clone());
                let end = json.len() - 1 - usize::from(field.is_list());
                text.extend(json.get(1 + name.len()..end)?);
            }
        }
        Some(text)
    }
}

impl Iterator for Json {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let text = match (self.whole.take(), self.bytes_left) {
            (Some(message), _) => self.message(message, self.input.pieces.length()),
            (None, Some(left)) => self.base64(left),
            (None, None) => self.field(),
        };
        text.map(Bytes::from)
    }
}

/// Default values are left out: Patroni takes any `TTL` for a lease that is alive.
fn to_json(encoded: Bytes, message: MessageDescriptor) -> Vec<u8> {
    let message = DynamicMessage::decode(message, encoded).expect("a node has encoded it");
    let mut text = Vec::new();
    let options = SerializeOptions::new().use_proto_field_name(true);
    let written =
        message.serialize_with_options(&mut serde_json::Serializer::new(&mut text), &options);
    written.expect("every message has a form in JSON");
    text
}

/// Reads across the pieces of a message. `None`: it has ended too early.
struct Input {
    pieces: Outgoing,
    piece: Bytes,
    position: usize,
}

impl Input {
    fn take(&mut self, length: usize) -> Option<Bytes> {
        self.position += length;
        let mut begun = Vec::new();
        while begun.len() + self.piece.len() < length {
            begun.extend_from_slice(&self.piece);
            self.piece = self.pieces.next()?;
        }
        let rest = self.piece.split_to(length - begun.len());
        Some(begun.as_slice().chain(rest).copy_to_bytes(length))
    }

    /// A varint of protobuf.
    fn number(&mut self) -> Option<u64> {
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
    use crate::etcd::encode::{tests::large_transaction, whole};
    use crate::etcd::{gateway::find, pb};

    #[test]
    fn a_long_message_has_the_same_text_however_it_is_cut() {
        let users = pb::AuthUserListResponse {
            header: None,
            users: vec!["a \"name\"".repeat(100); 30],
        };
        for (path, encoded) in [
            ("/v3/kv/txn", whole(&large_transaction())),
            ("/v3/auth/user/list", whole(&users)),
        ] {
            let message = find(path).unwrap().1.output();
            let expected = to_json(encoded.clone(), message.clone());
            for cut in [7, 5_000, usize::MAX] {
                let pieces: Vec<_> = encoded.chunks(cut).map(Bytes::copy_from_slice).collect();
                let outgoing = Outgoing::in_pieces(encoded.len(), Box::new(pieces.into_iter()));
                let parts: Vec<Bytes> = Json::new(outgoing, message.clone()).collect();
                assert!(parts.iter().all(|part| part.len() < 2 * BUDGET_SMALL));
                assert!(parts.concat() == expected, "{path}, {cut}");
            }
        }
    }
}
