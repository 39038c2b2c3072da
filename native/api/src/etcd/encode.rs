//! Protobuf encoding of responses. [`Shared`] responses are encoded as they are sent, and large values
//! are never copied out of the store.

use super::pb::{self, response_op::Response};
use super::proto::mvccpb;
use crate::encoding::chunks::coalesce;
use crate::service::KEY_BYTES;
use bytes::Bytes;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use raftwerk_net::grpc::{Chunks, Outgoing, Status};
use raftwerk_net::limits::BUDGET_SMALL;
use std::iter::once;
use std::mem::take;

/// A response that can be sent to the client.
pub trait Encode: Send + 'static {
    /// The memory that the response uses while it is sent.
    fn memory(&self) -> usize;

    fn into_outgoing(self) -> Outgoing;
}

/// Encodes a response for the transport, and charges it to the memory budget. Every method's
/// responses pass through here.
pub fn encode(message: impl Encode) -> impl Future<Output = Result<Outgoing, Status>> {
    Outgoing::charged(message.memory(), move || message.into_outgoing())
}

impl<M: Message + 'static> Encode for M {
    fn memory(&self) -> usize {
        self.encoded_len()
    }

    fn into_outgoing(self) -> Outgoing {
        encode_to_bytes(&self).into()
    }
}

/// A response that shares its values with the store.
pub struct Shared<M>(pub M);

impl<M: Split> Encode for Shared<M> {
    fn memory(&self) -> usize {
        KEY_BYTES * self.0.keys()
    }

    fn into_outgoing(self) -> Outgoing {
        let length = self.0.encoded_len();
        if length > BUDGET_SMALL {
            return Outgoing::from_chunks(length, coalesce(self.0.split()));
        }
        let mut bytes = Vec::with_capacity(length);
        self.0.encode_raw(&mut bytes);
        Bytes::from(bytes).into()
    }
}

/// A message that can be encoded field by field, in field number order.
pub trait Split: Message + 'static {
    /// The number of keys in the message.
    fn keys(&self) -> usize;

    /// Encodes the message as a sequence of chunks.
    fn split(self) -> Chunks;
}

pub fn encode_to_bytes(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

/// Encodes the tag and length of a field. The buffer has space to append `extra_capacity` bytes.
fn field_head(number: u32, length: usize, extra_capacity: usize) -> Vec<u8> {
    let mut head = Vec::with_capacity(8 + extra_capacity);
    encode_key(number, WireType::LengthDelimited, &mut head);
    encode_varint(length as u64, &mut head);
    head
}

/// Encodes `messages` as the repeated field `number`.
pub fn field<M: Split>(
    number: u32,
    messages: impl IntoIterator<Item = M>,
) -> impl Iterator<Item = Bytes> {
    messages.into_iter().flat_map(move |message| {
        let length = message.encoded_len();
        // A large message follows its tag and length in separate chunks. A small one is encoded
        // into the same buffer.
        let (first, rest) = if length > BUDGET_SMALL {
            (field_head(number, length, 0), Some(message.split()))
        } else {
            let mut bytes = field_head(number, length, length);
            message.encode_raw(&mut bytes);
            (bytes, None)
        };
        once(Bytes::from(first)).chain(rest.into_iter().flatten())
    })
}

/// Encodes `response` with `keys` as its `kvs` field. Fields are sent in the order of their
/// numbers: the header, the keys, and then the rest of `response`.
pub fn range_with(
    mut response: pb::RangeResponse,
    keys: impl Iterator<Item = mvccpb::KeyValue> + Send + 'static,
) -> Chunks {
    let before = pb::RangeResponse {
        header: response.header.take(),
        ..Default::default()
    };
    // Field 2 of `RangeResponse` is `kvs`.
    let all = once(encode_to_bytes(&before)).chain(field(2, keys));
    Box::new(all.chain([encode_to_bytes(&response)]))
}

impl Split for pb::RangeResponse {
    fn keys(&self) -> usize {
        self.kvs.len()
    }

    fn split(mut self) -> Chunks {
        let keys = take(&mut self.kvs);
        range_with(self, keys.into_iter())
    }
}

impl Split for mvccpb::KeyValue {
    fn keys(&self) -> usize {
        1
    }

    fn split(mut self) -> Chunks {
        let value = take(&mut self.value);
        // Field 5 of `KeyValue` is `value`, which is sent without a copy.
        let head = (!value.is_empty()).then(|| Bytes::from(field_head(5, value.len(), 0)));
        // The only field after `value` is `lease`. What remains in `self` comes before `value`.
        let after = mvccpb::KeyValue {
            lease: take(&mut self.lease),
            ..Default::default()
        };
        Box::new(
            once(encode_to_bytes(&self))
                .chain(head)
                .chain([value, encode_to_bytes(&after)]),
        )
    }
}

impl Split for pb::ResponseOp {
    fn keys(&self) -> usize {
        match &self.response {
            Some(Response::ResponseRange(range)) => range.keys(),
            Some(Response::ResponsePut(put)) => put.keys(),
            Some(Response::ResponseDeleteRange(delete)) => delete.keys(),
            Some(Response::ResponseTxn(txn)) => txn.keys(),
            None => 0,
        }
    }

    fn split(self) -> Chunks {
        // The numbers are the field numbers of the `response` oneof in etcd's `ResponseOp`.
        match self.response {
            Some(Response::ResponseRange(range)) => Box::new(field(1, [range])),
            Some(Response::ResponsePut(put)) => Box::new(field(2, [put])),
            Some(Response::ResponseDeleteRange(delete)) => Box::new(field(3, [delete])),
            Some(Response::ResponseTxn(txn)) => Box::new(field(4, [txn])),
            None => Box::new(std::iter::empty()),
        }
    }
}

/// Implements [`Split`] for messages whose keys are in their last fields. Each line names a
/// message, followed by those fields with their protobuf field numbers. The other fields are
/// encoded first, as one chunk.
macro_rules! split_last {
    ($($message:ty: $($name:ident = $number:literal),+;)*) => {$(
        impl Split for $message {
            fn keys(&self) -> usize {
                [$(self.$name.iter().map(Split::keys).sum::<usize>()),+].iter().sum()
            }

            fn split(mut self) -> Chunks {
                $(let $name = field($number, take(&mut self.$name));)+
                Box::new(once(encode_to_bytes(&self))$(.chain($name))+)
            }
        }
    )*};
}

split_last! {
    pb::PutResponse: prev_kv = 2;
    pb::DeleteRangeResponse: prev_kvs = 3;
    pb::TxnResponse: responses = 3;
    pb::RangeStreamResponse: range_response = 1;
    pb::WatchResponse: events = 11;
    mvccpb::Event: kv = 2, prev_kv = 3;
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A key whose value has `length` bytes.
    fn key(length: usize) -> mvccpb::KeyValue {
        mvccpb::KeyValue {
            key: "key".into(),
            version: 3,
            value: vec![7; length].into(),
            lease: 9,
            ..Default::default()
        }
    }

    /// A response with every kind of operation, and both small and large values.
    pub fn large_transaction() -> pb::TxnResponse {
        let header = Some(pb::ResponseHeader {
            revision: 5,
            ..Default::default()
        });
        let keys = [0, 9_000, 9_000, 50_000, 1].map(key).to_vec();
        let txn = |responses: Vec<Response>| pb::TxnResponse {
            header,
            succeeded: true,
            responses: Vec::from_iter(responses.into_iter().map(|response| pb::ResponseOp {
                response: Some(response),
            })),
        };
        let put = Response::ResponsePut(pb::PutResponse {
            header,
            prev_kv: Some(key(20_000)),
        });
        let range = Response::ResponseRange(pb::RangeResponse {
            header,
            kvs: keys.clone(),
            more: true,
            count: 8,
        });
        let delete = Response::ResponseDeleteRange(pb::DeleteRangeResponse {
            header,
            deleted: 5,
            prev_kvs: keys,
        });
        let empty = Response::ResponsePut(pb::PutResponse::default());
        txn(vec![
            range,
            empty,
            Response::ResponseTxn(txn(vec![put, delete])),
        ])
    }

    /// Encodes a message in chunks, and checks that they add up to prost's own encoding.
    fn encode_chunks(message: impl Split) -> Vec<Bytes> {
        let expected = encode_to_bytes(&message);
        let outgoing = Shared(message).into_outgoing();
        assert_eq!(outgoing.length(), expected.len());
        let chunks: Vec<Bytes> = outgoing.collect();
        assert!(chunks.concat() == expected);
        chunks
    }

    #[test]
    fn chunks_match_prost_encoding_and_share_large_values() {
        // A large response is split into many chunks.
        assert!(encode_chunks(large_transaction()).len() > 5);
        let new = key(30_000);
        let old = key(40_000);
        let values = [new.value.as_ptr(), old.value.as_ptr()];
        let chunks = encode_chunks(pb::WatchResponse {
            watch_id: 4,
            fragment: true,
            events: vec![mvccpb::Event {
                r#type: 1,
                kv: Some(new),
                prev_kv: Some(old),
            }],
            ..Default::default()
        });
        // The two values are the only large chunks, and were not copied: their addresses are the
        // same.
        let large = chunks.iter().filter(|chunk| chunk.len() > BUDGET_SMALL);
        assert!(large.map(|chunk| chunk.as_ptr()).eq(values));
    }
}
