//! What a connection shares with its calls: their unread input, the frames that wait to be sent, and
//! how much each side may still send.

use super::frames::{DATA, FRAME_BYTES, RESET, SETTINGS, WINDOW_UPDATE};
use crate::limits::{GRPC_BUFFER_BYTES, GRPC_WINDOW_BYTES};
use bytes::{Buf, BufMut, BytesMut};
use futures_util::future::AbortHandle;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

/// The window with which a connection and each of its streams begin.
pub const FIRST_WINDOW: usize = 65_535;

/// See the module. Only the task of the connection takes the lock.
#[derive(Clone)]
pub struct SharedStreams(Arc<Mutex<Streams>>);

/// See the module.
#[derive(Default)]
pub struct Streams {
    /// How many may be open.
    pub most: usize,
    pub open: BTreeMap<u32, Stream>,
    pub output: BytesMut,
    /// How much may be sent on all streams together.
    pub window: i64,
    /// How much may be sent on a new stream.
    pub stream_window: i64,
    /// Bytes in the inputs of all streams.
    pub unread: usize,
    /// Bytes that were read since the client last got more room.
    read: usize,
    /// Calls that wait for `window`, or for room in `output`.
    writers: BTreeMap<u32, Waker>,
}

/// One call.
pub struct Stream {
    pub input: BytesMut,
    /// The client has finished sending.
    pub ended: bool,
    /// How much more than `stream_window` may be sent.
    pub credit: i64,
    /// Bytes that were read since the client last got more room.
    pub read: usize,
    /// The call, if it waits for input.
    pub reader: Option<Waker>,
    /// The call, if it waits for credit.
    pub writer: Option<Waker>,
    pub cancel: AbortHandle,
}

impl SharedStreams {
    /// A new connection, with its first frames.
    pub fn new(most: usize) -> SharedStreams {
        let mut streams = Streams {
            window: FIRST_WINDOW as i64,
            stream_window: FIRST_WINDOW as i64,
            most,
            ..Streams::default()
        };
        let most_streams = [&[0, 3][..], &(most as u32).to_be_bytes()].concat();
        streams.frame(SETTINGS, 0, 0, &most_streams);
        streams.give_room(0, GRPC_WINDOW_BYTES - FIRST_WINDOW);
        SharedStreams(Arc::new(Mutex::new(streams)))
    }

    pub fn lock(&self) -> MutexGuard<'_, Streams> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Streams {
    /// Queues a frame.
    pub fn frame(&mut self, kind: u8, flags: u8, id: u32, content: &[u8]) {
        self.frame_head(kind, flags, id, content.len());
        self.output.put_slice(content);
    }

    fn frame_head(&mut self, kind: u8, flags: u8, id: u32, length: usize) {
        let [_, high, middle, low] = (length as u32).to_be_bytes();
        self.output.put_slice(&[high, middle, low, kind, flags]);
        self.output.put_u32(id);
    }

    /// Queues as much of this data as the client has room for.
    pub fn send(&mut self, id: u32, data: &mut impl Buf, waker: &Waker) -> Poll<()> {
        while data.has_remaining()
            && let Some(stream) = self.open.get_mut(&id)
        {
            let own = self.stream_window + stream.credit;
            if own <= 0 {
                stream.writer = Some(waker.clone());
                return Poll::Pending;
            }
            if self.window <= 0 || self.output.len() >= GRPC_BUFFER_BYTES {
                self.writers.insert(id, waker.clone());
                return Poll::Pending;
            }
            let length = own
                .min(self.window)
                .min(data.remaining().min(FRAME_BYTES) as i64);
            stream.credit -= length;
            self.window -= length;
            self.frame_head(DATA, 0, id, length as usize);
            self.output.put(data.take(length as usize));
        }
        Poll::Ready(())
    }

    /// Takes up to `most` bytes of a stream's input, as soon as there are `least` or it has ended.
    pub fn take(&mut self, id: u32, least: usize, most: usize, waker: &Waker) -> Poll<BytesMut> {
        let Some(stream) = self.open.get_mut(&id) else {
            return Poll::Ready(BytesMut::new());
        };
        if stream.input.len() < least && !stream.ended {
            stream.reader = Some(waker.clone());
            return Poll::Pending;
        }
        let taken = stream.input.split_to(most.min(stream.input.len()));
        self.release(id, taken.len());
        Poll::Ready(taken)
    }

    /// These bytes of a stream take no memory here any more, so the client may send as many again.
    pub fn release(&mut self, id: u32, bytes: usize) {
        self.unread -= bytes;
        self.read += bytes;
        if self.read >= GRPC_WINDOW_BYTES / 16 {
            let read = std::mem::take(&mut self.read);
            self.give_room(0, read);
        }
        if let Some(stream) = self.open.get_mut(&id).filter(|stream| !stream.ended) {
            stream.read += bytes;
            if stream.read >= FIRST_WINDOW / 2 {
                let read = std::mem::take(&mut stream.read);
                self.give_room(id, read);
            }
        }
    }

    fn give_room(&mut self, id: u32, bytes: usize) {
        self.frame(WINDOW_UPDATE, 0, id, &(bytes as u32).to_be_bytes());
    }

    /// Forgets a stream.
    pub fn close(&mut self, id: u32) -> Option<Stream> {
        let stream = self.open.remove(&id)?;
        self.writers.remove(&id);
        self.release(id, stream.input.len());
        Some(stream)
    }

    /// Queues the last frame of a stream, and stops a client that is still sending.
    pub fn finish(&mut self, kind: u8, flags: u8, id: u32, content: &[u8]) {
        self.frame(kind, flags, id, content);
        if self.close(id).is_some_and(|stream| !stream.ended) {
            self.reset(id, 0);
        }
    }

    /// Ends a stream for the client as well.
    pub fn reset(&mut self, id: u32, code: u32) {
        self.close(id);
        self.frame(RESET, 0, id, &code.to_be_bytes());
    }

    /// The connection has room again.
    pub fn wake_writers(&mut self) {
        while let Some((_, writer)) = self.writers.pop_first() {
            writer.wake();
        }
    }
}
