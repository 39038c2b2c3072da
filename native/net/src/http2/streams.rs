//! What a connection shares with its requests: their unread input, the frames that wait to be sent, and
//! how much each side may still send.

use super::flood::Allowance;
use super::frames::{
    CONTINUATION, DATA, END_HEADERS, FLOW_CONTROL_ERROR, FRAME_BYTES, HEADERS,
    MAX_CONCURRENT_STREAMS, MAX_HEADER_LIST_SIZE, RESET, SETTINGS, WINDOW_UPDATE,
};
use super::unread::Share;
use crate::limits::{
    HTTP2_BUFFER_BYTES, HTTP2_PINGS, HTTP2_RESETS, HTTP2_WINDOW_BYTES, REQUEST_HEAD_BYTES,
};
use bytes::{Buf, BufMut, BytesMut};
use futures_util::future::{AbortHandle, AbortRegistration};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

/// The window with which a connection and each of its streams begin.
pub const FIRST_WINDOW: usize = 65_535;

/// See the module. Only the task of the connection takes the lock.
#[derive(Clone)]
pub struct SharedStreams(Arc<Mutex<Streams>>);

/// See the module.
pub struct Streams {
    /// How many may be open.
    pub most: usize,
    pub open: BTreeMap<u32, Stream>,
    pub output: BytesMut,
    /// How much may be sent on all streams together.
    pub window: i64,
    /// How much may be sent on a new stream.
    pub stream_window: i64,
    /// The pings and settings that the client may still send.
    pub pings: Allowance,
    /// The streams that the client may still cancel, or have refused.
    pub resets: Allowance,
    /// The memory of the inputs of all streams, and the right to hold it.
    unread: usize,
    share: Share,
    /// Bytes that have arrived since the client last got more room on the connection.
    received: usize,
    /// Answers that wait for `window`, or for room in `output`, in the order of their turns. A turn
    /// is one frame, so that a long answer does not hold up the others.
    writers: BTreeMap<u64, Waker>,
}

/// One request with its answer.
pub struct Stream {
    /// `None`: there was no memory for it.
    input: Option<BytesMut>,
    /// The memory of the input, which is freed only when all of it is read.
    unread: usize,
    /// The client has finished sending.
    ended: bool,
    /// How much the client may still send.
    room: usize,
    /// How much more than `stream_window` may be sent.
    pub credit: i64,
    /// The request, if it waits for input.
    reader: Option<Waker>,
    /// The answer, if it waits for credit.
    pub writer: Option<Waker>,
    /// Its key in `writers`, if it waits there.
    turn: Option<u64>,
    cancel: AbortHandle,
}

impl Stream {
    /// Stops its request, or lets one that goes on find that its input is gone.
    pub fn cancel(mut self) {
        self.cancel.abort();
        wake(&mut self.reader);
    }
}

impl SharedStreams {
    /// A new connection, with its first frames.
    pub fn new(most: usize) -> SharedStreams {
        let mut streams = Streams {
            most,
            open: BTreeMap::new(),
            output: BytesMut::new(),
            window: FIRST_WINDOW as i64,
            stream_window: FIRST_WINDOW as i64,
            pings: Allowance::new(HTTP2_PINGS),
            resets: Allowance::new(HTTP2_RESETS),
            unread: 0,
            share: Share::default(),
            received: 0,
            writers: BTreeMap::new(),
        };
        let mut settings = Vec::new();
        for (setting, value) in [
            (MAX_CONCURRENT_STREAMS, most),
            (MAX_HEADER_LIST_SIZE, REQUEST_HEAD_BYTES),
        ] {
            settings.put_u16(setting);
            settings.put_u32(value as u32);
        }
        streams.frame(SETTINGS, 0, 0, &settings);
        streams.give_room(0, HTTP2_WINDOW_BYTES - FIRST_WINDOW);
        SharedStreams(Arc::new(Mutex::new(streams)))
    }

    /// Waits for [`Streams::take`].
    pub async fn take(&self, id: u32, least: usize, most: usize) -> Option<BytesMut> {
        poll_fn(|context| self.lock().take(id, least, most, context.waker())).await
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

    /// Queues the headers of an answer.
    pub fn headers(&mut self, id: u32, block: &[u8]) {
        let (mut kind, mut parts) = (HEADERS, block.chunks(FRAME_BYTES));
        while let Some(part) = parts.next() {
            let flags = if parts.len() == 0 { END_HEADERS } else { 0 };
            self.frame(kind, flags, id, part);
            kind = CONTINUATION;
        }
    }

    /// Queues as much of this data as the client has room for.
    pub fn send(&mut self, id: u32, data: &mut impl Buf, waker: &Waker) -> Poll<()> {
        while data.has_remaining()
            && let Some(stream) = self.open.get_mut(&id)
        {
            let own = self.stream_window + stream.credit;
            if own <= 0 {
                stream.writer = Some(waker.clone());
                let turn = stream.turn.take();
                self.end_turn(turn);
                return Poll::Pending;
            }
            let is_next = self.writers.keys().next() == stream.turn.as_ref();
            if !is_next || self.window <= 0 || self.output.len() >= HTTP2_BUFFER_BYTES {
                let last = self.writers.keys().next_back().unwrap_or(&0);
                let turn = *stream.turn.get_or_insert(last + 1);
                self.writers.insert(turn, waker.clone());
                return Poll::Pending;
            }
            let length = own
                .min(self.window)
                .min(data.remaining().min(FRAME_BYTES) as i64);
            stream.credit -= length;
            self.window -= length;
            let turn = stream.turn.take();
            self.end_turn(turn);
            // gRPC's clients measure the link with a ping after each frame of data.
            self.pings.earn();
            self.frame_head(DATA, 0, id, length as usize);
            self.output.put(data.take(length as usize));
        }
        Poll::Ready(())
    }

    /// Opens a stream, and returns what cancels its request.
    pub fn begin(&mut self, id: u32, ended: bool) -> AbortRegistration {
        let (cancel, cancelled) = AbortHandle::new_pair();
        let stream = Stream {
            input: Some(BytesMut::new()),
            unread: 0,
            ended,
            room: FIRST_WINDOW,
            credit: 0,
            reader: None,
            writer: None,
            turn: None,
            cancel,
        };
        self.open.insert(id, stream);
        cancelled
    }

    /// Whether the client has finished sending on a stream.
    pub fn has_ended(&self, id: u32) -> bool {
        self.open.get(&id).is_none_or(|stream| stream.ended)
    }

    /// Adds to the input of a stream. `length` includes the padding.
    ///
    /// # Errors
    /// The code with which the connection ends.
    pub fn receive(&mut self, id: u32, data: &[u8], length: usize, last: bool) -> Result<(), u32> {
        // The window of the connection never waits for a request: see `unread`.
        self.received += length;
        if self.received >= HTTP2_WINDOW_BYTES / 16 {
            let received = mem::take(&mut self.received);
            self.give_room(0, received);
        }
        let Some(stream) = self.open.get_mut(&id).filter(|stream| !stream.ended) else {
            return Ok(());
        };
        stream.room = stream.room.checked_sub(length).ok_or(FLOW_CONTROL_ERROR)?;
        stream.ended = last;
        if let Some(input) = &mut stream.input {
            input.extend_from_slice(data);
            let grown = input.capacity().saturating_sub(stream.unread);
            stream.unread += grown;
            self.unread += grown;
        }
        wake(&mut stream.reader);
        Ok(())
    }

    /// Takes up to `most` bytes of a stream's input, as soon as there are `least` or it has ended.
    /// `least` is at most half of the first window. `None`: the input was dropped.
    pub fn take(
        &mut self,
        id: u32,
        least: usize,
        most: usize,
        waker: &Waker,
    ) -> Poll<Option<BytesMut>> {
        let Some(stream) = self.open.get_mut(&id) else {
            return Poll::Ready(None);
        };
        let Some(input) = &mut stream.input else {
            return Poll::Ready(None);
        };
        let taken = if input.len() < least && !stream.ended {
            stream.reader = Some(waker.clone());
            Poll::Pending
        } else if input.len() > most {
            Poll::Ready(Some(input.split_to(most)))
        } else {
            self.unread -= mem::take(&mut stream.unread);
            Poll::Ready(Some(mem::take(input)))
        };
        if input.len() + stream.room <= FIRST_WINDOW / 2 {
            self.expect(id, FIRST_WINDOW);
        }
        taken
    }

    /// Lets the client send until a stream has this much input.
    pub fn expect(&mut self, id: u32, bytes: usize) {
        if let Some(stream) = self.open.get_mut(&id).filter(|stream| !stream.ended)
            && let Some(input) = &stream.input
            && let more @ 1.. = bytes.saturating_sub(input.len() + stream.room)
        {
            stream.room += more;
            self.give_room(id, more);
        }
    }

    /// Drops the input of the newest streams, until there is memory for the rest. The requests have
    /// just read what they can, so this concerns only those that wait.
    pub fn limit_unread(&mut self) {
        let granted = self.share.resize(self.unread);
        if granted == self.unread {
            return;
        }
        let streams = self.open.values_mut().rev();
        for stream in streams.filter(|stream| stream.unread > 0) {
            self.unread -= mem::take(&mut stream.unread);
            stream.input = None;
            wake(&mut stream.reader);
            if self.unread <= granted {
                break;
            }
        }
        self.share.resize(self.unread);
    }

    fn give_room(&mut self, id: u32, bytes: usize) {
        self.frame(WINDOW_UPDATE, 0, id, &(bytes as u32).to_be_bytes());
    }

    /// Forgets a stream.
    pub fn close(&mut self, id: u32) -> Option<Stream> {
        let stream = self.open.remove(&id)?;
        self.end_turn(stream.turn);
        self.unread -= stream.unread;
        Some(stream)
    }

    /// Queues the last frame of a stream, and stops a client that is still sending.
    pub fn finish(&mut self, kind: u8, flags: u8, id: u32, content: &[u8]) {
        self.frame(kind, flags, id, content);
        self.resets.earn();
        if self.close(id).is_some_and(|stream| !stream.ended) {
            self.reset(id, 0);
        }
    }

    /// Ends a stream for the client as well.
    pub fn reset(&mut self, id: u32, code: u32) {
        self.close(id);
        self.frame(RESET, 0, id, &code.to_be_bytes());
    }

    /// The connection has ended.
    pub fn cancel_all(&mut self) {
        mem::take(&mut self.open)
            .into_values()
            .for_each(Stream::cancel);
        self.unread = 0;
        self.share.resize(0);
    }

    fn end_turn(&mut self, turn: Option<u64>) {
        if let Some(turn) = turn {
            self.writers.remove(&turn);
            self.wake_next_writer();
        }
    }

    /// The connection may have room again.
    pub fn wake_next_writer(&self) {
        if let Some(writer) = self.writers.values().next() {
            writer.wake_by_ref();
        }
    }
}

/// Wakes whoever waits.
pub fn wake(waiting: &mut Option<Waker>) {
    if let Some(waker) = waiting.take() {
        waker.wake();
    }
}
