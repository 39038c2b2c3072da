//! Command bytes, shared immutably between the log, writes and messages.
//!
//! [`Payload::batch`] puts several commands in one allocation, which then lives as long as any of
//! them.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

/// The bytes of a command. Cloning is cheap. Create one with `into()` from a `Vec<u8>`, slice or
/// array, and read it as a `[u8]`.
#[derive(Clone)]
pub struct Payload {
    buffer: Arc<[u8]>,
    start: u32,
    length: u32,
}

impl Payload {
    /// The length, without dereferencing the buffer.
    pub(crate) fn size(&self) -> u64 {
        self.length.into()
    }

    /// The commands of a batch, copied into one buffer.
    ///
    /// # Panics
    /// When all of them together are longer than 4 GiB, far above what a leader accepts.
    pub fn batch<'a>(
        commands: impl Iterator<Item = &'a [u8]> + Clone,
    ) -> impl Iterator<Item = Payload> {
        let buffer = Payload::joined(commands.clone());
        let buffers = std::iter::repeat_n(buffer, commands.clone().count());
        let mut start = 0;
        commands.zip(buffers).map(move |(command, buffer)| {
            let payload = Payload {
                buffer,
                start,
                length: command.len() as u32,
            };
            start += payload.length;
            payload
        })
    }

    fn joined<'a>(mut commands: impl Iterator<Item = &'a [u8]> + Clone) -> Arc<[u8]> {
        let total_len: usize = commands.clone().map(<[u8]>::len).sum();
        assert!(u32::try_from(total_len).is_ok(), "a batch fits into 4 GiB");
        let first = commands.next().unwrap_or_default();
        // A single command needs no buffer to copy into.
        if first.len() == total_len {
            return first.into();
        }
        let mut buffer: Arc<[u8]> = std::iter::repeat_n(0, total_len).collect();
        let mut rest = Arc::get_mut(&mut buffer).expect("it is not shared yet");
        for command in [first].into_iter().chain(commands) {
            let (destination, after) = rest.split_at_mut(command.len());
            destination.copy_from_slice(command);
            rest = after;
        }
        buffer
    }
}

impl Deref for Payload {
    type Target = [u8];
    #[inline]
    fn deref(&self) -> &[u8] {
        let start = self.start as usize;
        &self.buffer[start..start + self.length as usize]
    }
}

impl AsRef<[u8]> for Payload {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl From<Arc<[u8]>> for Payload {
    /// # Panics
    /// Above 4 GiB.
    fn from(buffer: Arc<[u8]>) -> Payload {
        let length = u32::try_from(buffer.len()).expect("a command is below 4 GiB");
        Payload {
            buffer,
            start: 0,
            length,
        }
    }
}

impl From<&[u8]> for Payload {
    fn from(bytes: &[u8]) -> Payload {
        Payload::from(Arc::<[u8]>::from(bytes))
    }
}

impl<const N: usize> From<[u8; N]> for Payload {
    fn from(bytes: [u8; N]) -> Payload {
        Payload::from(&bytes[..])
    }
}

impl From<Vec<u8>> for Payload {
    fn from(bytes: Vec<u8>) -> Payload {
        Payload::from(Arc::<[u8]>::from(bytes))
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Payload) -> bool {
        **self == **other
    }
}

impl Eq for Payload {}

impl Hash for Payload {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

/// Serialized as bytes, not as a list of numbers, if the format supports that.
#[cfg(feature = "serde")]
mod serial {
    use super::Payload;
    use serde::de::{Error, SeqAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use std::fmt;

    impl Serialize for Payload {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.serialize_bytes(self)
        }
    }

    impl<'de> Deserialize<'de> for Payload {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Payload, D::Error> {
            // `deserialize_bytes` lets a format reject data that exceeds its scratch buffer.
            from.deserialize_byte_buf(PayloadVisitor)
        }
    }

    struct PayloadVisitor;

    impl<'de> Visitor<'de> for PayloadVisitor {
        type Value = Payload;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("bytes")
        }

        fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Payload, E> {
            Ok(Payload::from(bytes))
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Payload, A::Error> {
            // The length hint is not trusted: memory grows only with the bytes that really arrive.
            let mut bytes = Vec::new();
            while let Some(byte) = seq.next_element::<u8>()? {
                bytes.push(byte);
            }
            Ok(Payload::from(bytes))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_shares_one_buffer() {
        let commands: [&[u8]; 4] = [b"one", b"", b"three", b"x"];
        let batch: Vec<Payload> = Payload::batch(commands.into_iter()).collect();
        assert_eq!(batch.len(), 4);
        for (payload, command) in batch.iter().zip(commands) {
            assert_eq!(**payload, *command);
            assert_eq!(*payload, Payload::from(command));
            assert!(Arc::ptr_eq(&payload.buffer, &batch[0].buffer));
        }
        assert_eq!(Payload::batch(std::iter::empty()).count(), 0);
    }

    #[test]
    fn equality_and_hash_use_the_bytes() {
        let hash = |payload: &Payload| {
            let mut hasher = crate::StableHasher::new();
            payload.hash(&mut hasher);
            std::hash::Hasher::finish(&hasher)
        };
        let [one, two] = [&b"one"[..], &b"two"[..]].map(Payload::from);
        assert!(one != two && hash(&one) != hash(&two));
        assert_eq!(one.as_ref(), b"one");
    }

    #[test]
    fn debug_prints_only_the_command() {
        let commands: [&[u8]; 2] = [&[1, 2], &[3]];
        let batch: Vec<Payload> = Payload::batch(commands.into_iter()).collect();
        assert_eq!(format!("{batch:?}"), "[[1, 2], [3]]");
    }
}
