//! The state that a connection shares with its requests: buffered input, queued output frames, and
//! flow control windows.

use super::flood::TokenBucket;
use super::frames::{
    CONNECTION_ID, CONTINUATION, DATA, END_HEADERS, FLOW_CONTROL_ERROR, FRAME_BYTES, HEADERS,
    MAX_CONCURRENT_STREAMS, MAX_HEADER_LIST_SIZE, NO_FLAGS, RST_STREAM, SETTINGS, WINDOW_UPDATE,
};
use super::unread::Share;
use crate::limits::{
    HTTP2_BUFFER_BYTES, HTTP2_PING_RATE, HTTP2_RESET_RATE, HTTP2_WINDOW_BYTES, REQUEST_HEAD_BYTES,
};
use crate::rejections::Limit;
use bytes::{Buf, BufMut, BytesMut};
use futures_util::future::{AbortHandle, AbortRegistration};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::mem;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::task::{Poll, Waker};

/// The initial flow control window of a connection and of each stream.
pub const INITIAL_WINDOW: usize = 65_535;

/// The connection's receive window is replenished whenever this many bytes have arrived.
const WINDOW_UPDATE_BYTES: usize = HTTP2_WINDOW_BYTES / 16;

/// A shared handle to [`Streams`]. Only the connection's task takes the lock.
#[derive(Clone)]
pub struct SharedStreams(Arc<Mutex<Streams>>);

/// All streams of one connection.
pub struct Streams {
    /// The maximum number of open streams.
    pub max_streams: usize,
    pub open: BTreeMap<u32, Stream>,
    /// Frames that are waiting to be written to the socket.
    pub output: BytesMut,
    /// The connection's send window.
    pub send_window: i64,
    /// The send window with which every stream starts. The client can change it at any time, which
    /// also affects the open streams.
    pub initial_send_window: i64,
    /// The rate limit on PING and SETTINGS frames.
    pub ping_limit: TokenBucket,
    /// The rate limit on streams that the client cancels or that the server refuses.
    pub reset_limit: TokenBucket,
    /// The memory of all streams' input buffers.
    unread_bytes: usize,
    /// This connection's part of the process-wide limit on that memory.
    unread_share: Share,
    /// Bytes received since the last connection-level WINDOW_UPDATE.
    received_since_update: usize,
    /// The queue of responses that wait for `send_window` or for space in `output`, by position.
    /// Each sends one frame per turn, so that a large response does not block the others.
    send_queue: BTreeMap<u64, Waker>,
}

/// One request and its response.
pub struct Stream {
    /// Buffered request data, or `None` if it was dropped for lack of memory.
    input: Option<BytesMut>,
    /// The memory that `input` occupies. It stays allocated until the request has read all of
    /// `input`.
    input_capacity: usize,
    /// The client has finished sending.
    ended: bool,
    /// The stream's receive window.
    receive_window: usize,
    /// The client's window updates for this stream, minus the bytes sent on it. The stream's send
    /// window is this plus `initial_send_window`.
    pub send_window_change: i64,
    /// Wakes the request when input arrives.
    input_waker: Option<Waker>,
    /// Wakes the response when its send window grows.
    pub window_waker: Option<Waker>,
    /// The response's position in `send_queue`, if it is queued there.
    queue_position: Option<u64>,
    cancel: AbortHandle,
}

impl Stream {
    /// Aborts the request. A handler that cannot be aborted is woken, and finds its input gone.
    pub fn cancel(mut self) {
        self.cancel.abort();
        wake(&mut self.input_waker);
    }
}

impl SharedStreams {
    /// Creates a connection's state, and queues the server preface.
    pub fn new(max_streams: usize) -> SharedStreams {
        let mut streams = Streams {
            max_streams,
            open: BTreeMap::new(),
            output: BytesMut::new(),
            send_window: INITIAL_WINDOW as i64,
            initial_send_window: INITIAL_WINDOW as i64,
            ping_limit: TokenBucket::new(HTTP2_PING_RATE),
            reset_limit: TokenBucket::new(HTTP2_RESET_RATE),
            unread_bytes: 0,
            unread_share: Share::default(),
            received_since_update: 0,
            send_queue: BTreeMap::new(),
        };
        let mut settings = Vec::new();
        for (setting, value) in [
            (MAX_CONCURRENT_STREAMS, max_streams),
            (MAX_HEADER_LIST_SIZE, REQUEST_HEAD_BYTES),
        ] {
            settings.put_u16(setting);
            settings.put_u32(value as u32);
        }
        streams.frame(SETTINGS, NO_FLAGS, CONNECTION_ID, &settings);
        streams.send_window_update(CONNECTION_ID, HTTP2_WINDOW_BYTES - INITIAL_WINDOW);
        SharedStreams(Arc::new(Mutex::new(streams)))
    }

    /// Waits for [`Streams::take_input`].
    pub async fn take_input(&self, id: u32, bytes: RangeInclusive<usize>) -> Option<BytesMut> {
        poll_fn(|context| self.lock().take_input(id, bytes.clone(), context.waker())).await
    }

    pub fn lock(&self) -> MutexGuard<'_, Streams> {
        self.0.lock()
    }
}

impl Streams {
    /// Queues a frame.
    pub fn frame(&mut self, kind: u8, flags: u8, id: u32, payload: &[u8]) {
        self.frame_head(kind, flags, id, payload.len());
        self.output.put_slice(payload);
    }

    fn frame_head(&mut self, kind: u8, flags: u8, id: u32, length: usize) {
        let [_, high, middle, low] = (length as u32).to_be_bytes();
        self.output.put_slice(&[high, middle, low, kind, flags]);
        self.output.put_u32(id);
    }

    /// Queues a response header block, split into HEADERS and CONTINUATION frames.
    pub fn headers(&mut self, id: u32, block: &[u8]) {
        let mut kind = HEADERS;
        let mut parts = block.chunks(FRAME_BYTES);
        while let Some(part) = parts.next() {
            let flags = if parts.len() == 0 {
                END_HEADERS
            } else {
                NO_FLAGS
            };
            self.frame(kind, flags, id, part);
            kind = CONTINUATION;
        }
    }

    /// Queues as much of `data` as flow control allows. Ready once all is queued or the stream is
    /// closed.
    pub fn send(&mut self, id: u32, data: &mut impl Buf, waker: &Waker) -> Poll<()> {
        while data.has_remaining()
            && let Some(stream) = self.open.get_mut(&id)
        {
            let stream_send_window = self.initial_send_window + stream.send_window_change;
            if stream_send_window <= 0 {
                // Only this stream is blocked. Wait for its WINDOW_UPDATE outside the send queue,
                // so that the other responses can proceed.
                stream.window_waker = Some(waker.clone());
                let queue_position = stream.queue_position.take();
                self.leave_send_queue(queue_position);
                return Poll::Pending;
            }
            // Responses take turns, one frame each. This stream may send if it is first in the send
            // queue, or if that queue is empty (both sides are then `None`). It also needs room in
            // the connection's window and in the output buffer. Otherwise it joins the queue, or
            // keeps its place there.
            let is_next = self.send_queue.keys().next() == stream.queue_position.as_ref();
            if !is_next || self.send_window <= 0 || self.output.len() >= HTTP2_BUFFER_BYTES {
                let last_position = self.send_queue.keys().next_back().unwrap_or(&0);
                let queue_position = *stream.queue_position.get_or_insert(last_position + 1);
                self.send_queue.insert(queue_position, waker.clone());
                return Poll::Pending;
            }
            let length = stream_send_window
                .min(self.send_window)
                .min(data.remaining().min(FRAME_BYTES) as i64);
            stream.send_window_change -= length;
            self.send_window -= length;
            let queue_position = stream.queue_position.take();
            self.leave_send_queue(queue_position);
            // gRPC clients estimate bandwidth by sending a ping after each DATA frame, so allow one
            // more ping.
            self.ping_limit.add_token();
            self.frame_head(DATA, NO_FLAGS, id, length as usize);
            self.output.put(data.take(length as usize));
        }
        Poll::Ready(())
    }

    /// Opens a stream, and returns the cancellation handle for its request. `ended` is true for a
    /// request without a body.
    pub fn open_stream(&mut self, id: u32, ended: bool) -> AbortRegistration {
        let (cancel, cancelled) = AbortHandle::new_pair();
        let stream = Stream {
            input: Some(BytesMut::new()),
            input_capacity: 0,
            ended,
            receive_window: INITIAL_WINDOW,
            send_window_change: 0,
            input_waker: None,
            window_waker: None,
            queue_position: None,
            cancel,
        };
        self.open.insert(id, stream);
        cancelled
    }

    /// Whether the client has finished sending on a stream.
    pub fn has_ended(&self, id: u32) -> bool {
        self.open.get(&id).is_none_or(|stream| stream.ended)
    }

    /// Buffers a DATA frame's payload. Flow control counts `padded_length`, not just `data`.
    ///
    /// # Errors
    /// The error code for GOAWAY.
    pub fn receive(
        &mut self,
        id: u32,
        data: &[u8],
        padded_length: usize,
        is_last: bool,
    ) -> Result<(), u32> {
        // The connection window is replenished whether or not the requests have read their input,
        // so that a blocked request cannot stall the others. `limit_unread` bounds the memory
        // instead.
        self.received_since_update += padded_length;
        if self.received_since_update >= WINDOW_UPDATE_BYTES {
            let received = mem::take(&mut self.received_since_update);
            self.send_window_update(CONNECTION_ID, received);
        }
        let Some(stream) = self.open.get_mut(&id).filter(|stream| !stream.ended) else {
            return Ok(());
        };
        stream.receive_window = stream
            .receive_window
            .checked_sub(padded_length)
            .ok_or(FLOW_CONTROL_ERROR)?;
        stream.ended = is_last;
        if let Some(input) = &mut stream.input {
            input.extend_from_slice(data);
            let grown = input.capacity().saturating_sub(stream.input_capacity);
            stream.input_capacity += grown;
            self.unread_bytes += grown;
        }
        wake(&mut stream.input_waker);
        Ok(())
    }

    /// Takes `min..=max` bytes of a stream's input, or fewer if the client has finished sending.
    /// Returns `None` if the input was dropped. `min` must be at most half of [`INITIAL_WINDOW`],
    /// or the client might never be allowed to send that much.
    pub fn take_input(
        &mut self,
        id: u32,
        bytes: RangeInclusive<usize>,
        waker: &Waker,
    ) -> Poll<Option<BytesMut>> {
        let (min, max) = bytes.into_inner();
        let Some(stream) = self.open.get_mut(&id) else {
            return Poll::Ready(None);
        };
        let Some(input) = &mut stream.input else {
            return Poll::Ready(None);
        };
        let taken = if input.len() < min && !stream.ended {
            stream.input_waker = Some(waker.clone());
            Poll::Pending
        } else if input.len() > max {
            Poll::Ready(Some(input.split_to(max)))
        } else {
            // The caller takes the whole buffer, so its memory no longer counts as unread.
            self.unread_bytes -= mem::take(&mut stream.input_capacity);
            Poll::Ready(Some(mem::take(input)))
        };
        // Once the buffered input plus what the client may still send is down to half a window, let
        // the client send more.
        if input.len() + stream.receive_window <= INITIAL_WINDOW / 2 {
            self.grow_window(id, INITIAL_WINDOW);
        }
        taken
    }

    /// Enlarges a stream's receive window, so that the client can send until `bytes` are buffered.
    pub fn grow_window(&mut self, id: u32, bytes: usize) {
        if let Some(stream) = self.open.get_mut(&id).filter(|stream| !stream.ended)
            && let Some(input) = &stream.input
            && let increment @ 1.. = bytes.saturating_sub(input.len() + stream.receive_window)
        {
            stream.receive_window += increment;
            self.send_window_update(id, increment);
        }
    }

    /// Enforces the memory limit on input that requests have not read yet, by dropping the input of
    /// the newest streams. Those requests then fail. This is called after all requests were polled,
    /// so only blocked requests still have unread input.
    pub fn limit_unread(&mut self) {
        let granted = self.unread_share.resize(self.unread_bytes);
        if granted == self.unread_bytes {
            return;
        }
        let streams = self.open.values_mut().rev();
        for stream in streams.filter(|stream| stream.input_capacity > 0) {
            self.unread_bytes -= mem::take(&mut stream.input_capacity);
            stream.input = None;
            Limit::RequestMemory.record();
            wake(&mut stream.input_waker);
            if self.unread_bytes <= granted {
                break;
            }
        }
        self.unread_share.resize(self.unread_bytes);
    }

    fn send_window_update(&mut self, id: u32, bytes: usize) {
        self.frame(WINDOW_UPDATE, NO_FLAGS, id, &(bytes as u32).to_be_bytes());
    }

    /// Removes a stream's state without notifying the client.
    pub fn close(&mut self, id: u32) -> Option<Stream> {
        let stream = self.open.remove(&id)?;
        self.leave_send_queue(stream.queue_position);
        self.unread_bytes -= stream.input_capacity;
        Some(stream)
    }

    /// Queues the last frame of a response and closes the stream. If the client is still sending
    /// its request, RST_STREAM tells it to stop.
    pub fn finish(&mut self, kind: u8, flags: u8, id: u32, payload: &[u8]) {
        self.frame(kind, flags, id, payload);
        // Each completed stream allows the client one more cancellation.
        self.reset_limit.add_token();
        if self.close(id).is_some_and(|stream| !stream.ended) {
            self.reset(id, super::frames::NO_ERROR);
        }
    }

    /// Closes a stream with RST_STREAM.
    pub fn reset(&mut self, id: u32, code: u32) {
        self.close(id);
        self.frame(RST_STREAM, NO_FLAGS, id, &code.to_be_bytes());
    }

    /// Cancels all streams after the connection has closed.
    pub fn cancel_all(&mut self) {
        mem::take(&mut self.open)
            .into_values()
            .for_each(Stream::cancel);
        self.unread_bytes = 0;
        self.unread_share.resize(0);
    }

    /// Removes a response from the queue of those waiting to send, if it is in it.
    fn leave_send_queue(&mut self, queue_position: Option<u64>) {
        if let Some(queue_position) = queue_position {
            self.send_queue.remove(&queue_position);
            self.wake_next_in_send_queue();
        }
    }

    /// Wakes the response at the front of the queue.
    pub fn wake_next_in_send_queue(&self) {
        if let Some(waker) = self.send_queue.values().next() {
            waker.wake_by_ref();
        }
    }
}

/// Wakes a waiting task, if there is one.
pub fn wake(waiting: &mut Option<Waker>) {
    if let Some(waker) = waiting.take() {
        waker.wake();
    }
}
