//! Parses and validates a client's frames (RFC 9113, section 6).

use super::hpack::{Decoder, Field};
use super::streams::{Streams, wake};
use crate::limits::REQUEST_HEAD_BYTES;
use crate::rejections::Limit;
use bytes::{Buf, BytesMut};
use futures_util::future::AbortRegistration;

/// The client connection preface.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The maximum frame payload in both directions, which is the protocol's default.
pub const FRAME_BYTES: usize = 16_384;

const FRAME_HEADER_BYTES: usize = 9;

/// The stream ID of frames that apply to the whole connection.
pub const CONNECTION_ID: u32 = 0;

// Frame types.
pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
const PRIORITY: u8 = 2;
pub const RST_STREAM: u8 = 3;
pub const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
pub const PING: u8 = 6;
pub const GOAWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;
pub const CONTINUATION: u8 = 9;

// Flags.
pub const NO_FLAGS: u8 = 0;
pub const END_STREAM: u8 = 1;
pub const ACK: u8 = 1;
pub const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const HAS_PRIORITY: u8 = 32;

// Error codes.
pub const NO_ERROR: u32 = 0;
pub const PROTOCOL_ERROR: u32 = 1;
pub const INTERNAL_ERROR: u32 = 2;
pub const FLOW_CONTROL_ERROR: u32 = 3;
pub const FRAME_SIZE_ERROR: u32 = 6;
pub const REFUSED_STREAM: u32 = 7;
pub const CANCEL: u32 = 8;
pub const COMPRESSION_ERROR: u32 = 9;
pub const ENHANCE_YOUR_CALM: u32 = 11;

// Settings.
pub const ENABLE_PUSH: u16 = 2;
pub const MAX_CONCURRENT_STREAMS: u16 = 3;
pub const INITIAL_WINDOW_SIZE: u16 = 4;
pub const MAX_FRAME_SIZE: u16 = 5;
pub const MAX_HEADER_LIST_SIZE: u16 = 6;

/// Stream IDs and windows have 31 bits.
const MAX_U31: u32 = u32::MAX >> 1;

/// A new request's stream ID and cancellation handle.
type NewRequest = (u32, AbortRegistration);

/// The parser's state between frames.
#[derive(Default)]
pub struct Reader {
    has_preface: bool,
    /// Once GOAWAY was sent: the highest stream ID that the server still serves.
    goaway_last_id: Option<u32>,
    /// The highest stream ID that the client has used.
    last_id: u32,
    decoder: Decoder,
    /// The header block that is being assembled.
    block: Vec<u8>,
    /// The stream ID and HEADERS flags of that block, while it awaits CONTINUATION frames.
    unfinished_block: Option<(u32, u8)>,
    fields: Vec<Field>,
}

impl Reader {
    /// Processes complete frames from `input` until one opens a new request.
    ///
    /// # Errors
    /// The error code for GOAWAY.
    pub fn next_request(
        &mut self,
        input: &mut BytesMut,
        streams: &mut Streams,
    ) -> Result<Option<NewRequest>, u32> {
        if !self.has_preface {
            match input.get(..PREFACE.len()) {
                None => return Ok(None),
                Some(PREFACE) => input.advance(PREFACE.len()),
                Some(_) => return Err(PROTOCOL_ERROR),
            }
            self.has_preface = true;
        }
        while let Some((mut head, rest)) = input.split_at_checked(FRAME_HEADER_BYTES) {
            let length = head.get_uint(3) as usize;
            let kind = head.get_u8();
            let flags = head.get_u8();
            let id = head.get_u32() & MAX_U31;
            self.check(kind, flags, id, length)?;
            let Some(payload) = rest.get(..length) else {
                break;
            };
            let mut request = None;
            match (kind, self.unfinished_block) {
                (HEADERS, None) => {
                    self.unfinished_block = Some((id, flags));
                    // Priority information takes five bytes, and is ignored.
                    let skipped = if flags & HAS_PRIORITY == 0 { 0 } else { 5 };
                    let fragment = unpadded(payload, flags)?.get(skipped..);
                    let fragment = fragment.ok_or(FRAME_SIZE_ERROR)?;
                    request = self.add_header_fragment(streams, flags, fragment)?;
                }
                (CONTINUATION, Some((block_stream, _))) if block_stream == id => {
                    request = self.add_header_fragment(streams, flags, payload)?;
                }
                // A CONTINUATION frame must continue an unfinished header block, and no other frame
                // may interrupt one.
                (CONTINUATION, _) | (_, Some(_)) => return Err(PROTOCOL_ERROR),
                (DATA, _) => data(streams, id, flags, payload)?,
                (RST_STREAM, _) => cancel(streams, id)?,
                (SETTINGS | PING, _) if flags & ACK != 0 => {}
                // The client has exceeded the rate limit on these frames.
                (SETTINGS | PING, _) if !streams.ping_limit.take_token() => {
                    return Err(Limit::Flood.reject(ENHANCE_YOUR_CALM));
                }
                (SETTINGS, _) => settings(streams, payload)?,
                (PING, _) => streams.frame(PING, ACK, CONNECTION_ID, payload),
                (WINDOW_UPDATE, _) => window_update(streams, id, payload)?,
                _ => {}
            }
            input.advance(FRAME_HEADER_BYTES + length);
            if request.is_some() {
                return Ok(request);
            }
        }
        Ok(None)
    }

    /// The header fields of the most recently opened request.
    pub fn fields(&self) -> &[Field] {
        &self.fields
    }

    /// Announces that no later request will be executed, so the client may send those elsewhere.
    pub fn go_away(&mut self, streams: &mut Streams, code: u32) {
        let last_served_id = *self.goaway_last_id.get_or_insert(self.last_id);
        let payload = [last_served_id, code].map(u32::to_be_bytes);
        streams.frame(GOAWAY, NO_FLAGS, CONNECTION_ID, payload.as_flattened());
    }

    /// Validates a frame's stream ID and length for its type.
    fn check(&self, kind: u8, flags: u8, id: u32, length: usize) -> Result<(), u32> {
        let is_for_connection = id == CONNECTION_ID;
        let is_client_stream = id % 2 == 1;
        let is_known_stream = is_client_stream && id <= self.last_id;
        let (is_valid_stream, is_valid_length) = match kind {
            DATA => (is_known_stream, true),
            HEADERS => (is_client_stream, true),
            PRIORITY => (!is_for_connection, length == 5),
            RST_STREAM => (is_known_stream, length == 4),
            SETTINGS if flags & ACK != 0 => (is_for_connection, length == 0),
            SETTINGS => (is_for_connection, length.is_multiple_of(6)),
            // Only a server may send this frame.
            PUSH_PROMISE => (false, true),
            PING => (is_for_connection, length == 8),
            GOAWAY => (is_for_connection, length >= 8),
            WINDOW_UPDATE => (is_for_connection || is_known_stream, length == 4),
            _ => (true, true),
        };
        if length > FRAME_BYTES || !is_valid_length {
            return Err(FRAME_SIZE_ERROR);
        }
        if !is_valid_stream {
            return Err(PROTOCOL_ERROR);
        }
        Ok(())
    }

    /// Adds a fragment to the header block. Once it is complete, decodes it and opens its stream.
    fn add_header_fragment(
        &mut self,
        streams: &mut Streams,
        flags: u8,
        fragment: &[u8],
    ) -> Result<Option<NewRequest>, u32> {
        self.block.extend_from_slice(fragment);
        if self.block.len() > REQUEST_HEAD_BYTES {
            return Err(Limit::RequestSize.reject(PROTOCOL_ERROR));
        }
        let ends_block = flags & END_HEADERS != 0;
        let Some((id, first_frame_flags)) = self.unfinished_block.take_if(|_| ends_block) else {
            return Ok(None);
        };
        let decoded = self.decoder.decode(&self.block, &mut self.fields);
        decoded.ok_or(COMPRESSION_ERROR)?;
        self.block.clear();
        let is_last = first_frame_flags & END_STREAM != 0;
        if id <= self.last_id {
            // A second header block on a stream holds the request's trailers. They must end the
            // request, and their content is ignored.
            if !is_last {
                return Err(PROTOCOL_ERROR);
            }
            // Mark the end of the request, as an empty DATA frame would.
            return data(streams, id, END_STREAM, &[]).map(|()| None);
        }
        self.last_id = id;
        // Refuse the stream if GOAWAY has been sent, or if too many streams are open.
        if self.goaway_last_id.is_some() || streams.open.len() >= streams.max_streams {
            if self.goaway_last_id.is_none() {
                Limit::Requests.record();
            }
            streams.reset(id, REFUSED_STREAM);
            return count_reset(streams).map(|()| None);
        }
        Ok(Some((id, streams.open_stream(id, is_last))))
    }
}

/// Removes a frame's padding, whose length is in the first byte.
fn unpadded(mut payload: &[u8], flags: u8) -> Result<&[u8], u32> {
    if flags & PADDED == 0 {
        return Ok(payload);
    }
    let padding = payload.try_get_u8().or(Err(FRAME_SIZE_ERROR))?;
    let length = payload.len().checked_sub(padding.into());
    Ok(&payload[..length.ok_or(PROTOCOL_ERROR)?])
}

fn data(streams: &mut Streams, id: u32, flags: u8, payload: &[u8]) -> Result<(), u32> {
    let is_last = flags & END_STREAM != 0;
    streams.receive(id, unpadded(payload, flags)?, payload.len(), is_last)
}

fn cancel(streams: &mut Streams, id: u32) -> Result<(), u32> {
    let Some(stream) = streams.close(id) else {
        return Ok(());
    };
    stream.cancel();
    count_reset(streams)
}

/// Counts a cancelled or refused stream, and fails if the client has exceeded their rate limit.
fn count_reset(streams: &mut Streams) -> Result<(), u32> {
    let is_allowed = streams.reset_limit.take_token();
    if is_allowed {
        Ok(())
    } else {
        Err(Limit::Flood.reject(ENHANCE_YOUR_CALM))
    }
}

fn settings(streams: &mut Streams, payload: &[u8]) -> Result<(), u32> {
    for mut setting in payload.chunks(6) {
        match (setting.get_u16(), setting.get_u32()) {
            (INITIAL_WINDOW_SIZE, size @ ..=MAX_U31) => streams.initial_send_window = size.into(),
            (INITIAL_WINDOW_SIZE, _) => return Err(FLOW_CONTROL_ERROR),
            // MAX_FRAME_SIZE must be from 2^14 to 2^24 - 1.
            (ENABLE_PUSH, 2..) | (MAX_FRAME_SIZE, ..0x4000 | 0x100_0000..) => {
                return Err(PROTOCOL_ERROR);
            }
            _ => {}
        }
    }
    // A larger initial window may have unblocked any stream.
    for stream in streams.open.values_mut() {
        wake(&mut stream.window_waker);
    }
    streams.frame(SETTINGS, ACK, CONNECTION_ID, &[]);
    Ok(())
}

fn window_update(streams: &mut Streams, id: u32, mut payload: &[u8]) -> Result<(), u32> {
    let increment = payload.get_u32() & MAX_U31;
    if increment == 0 {
        return Err(PROTOCOL_ERROR);
    }
    let window = if id == CONNECTION_ID {
        streams.wake_next_in_send_queue();
        &mut streams.send_window
    } else if let Some(stream) = streams.open.get_mut(&id) {
        wake(&mut stream.window_waker);
        &mut stream.send_window_change
    } else {
        return Ok(());
    };
    *window += i64::from(increment);
    if *window > MAX_U31.into() {
        return Err(FLOW_CONTROL_ERROR);
    }
    Ok(())
}
