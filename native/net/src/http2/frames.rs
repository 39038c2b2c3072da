//! Reads the frames of a client (RFC 9113, section 6).

use super::hpack::{Decoder, Field};
use super::streams::{Streams, wake};
use crate::limits::REQUEST_HEAD_BYTES;
use bytes::{Buf, BytesMut};
use futures_util::future::AbortRegistration;

/// What a client sends first.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Longest content of a frame, in both directions: the default of HTTP/2.
pub const FRAME_BYTES: usize = 16_384;

// Kinds of frames.
pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
const PRIORITY: u8 = 2;
pub const RESET: u8 = 3;
pub const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
pub const PING: u8 = 6;
pub const GO_AWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;
pub const CONTINUATION: u8 = 9;

// Flags.
pub const END_STREAM: u8 = 1;
const ACK: u8 = 1;
pub const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const HAS_PRIORITY: u8 = 32;

// Error codes.
pub const PROTOCOL_ERROR: u32 = 1;
pub const INTERNAL_ERROR: u32 = 2;
pub const FLOW_CONTROL_ERROR: u32 = 3;
pub const FRAME_SIZE_ERROR: u32 = 6;
pub const REFUSED_STREAM: u32 = 7;
pub const CANCEL: u32 = 8;
pub const COMPRESSION_ERROR: u32 = 9;
pub const ENHANCE_YOUR_CALM: u32 = 11;

// Settings.
const ENABLE_PUSH: u16 = 2;
pub const MAX_CONCURRENT_STREAMS: u16 = 3;
const INITIAL_WINDOW_SIZE: u16 = 4;
const MAX_FRAME_SIZE: u16 = 5;
pub const MAX_HEADER_LIST_SIZE: u16 = 6;

/// Stream ids and windows have 31 bits.
const LARGEST: u32 = u32::MAX >> 1;

/// The stream of a new request, and what cancels it.
type NewRequest = (u32, AbortRegistration);

/// What is remembered between frames.
#[derive(Default)]
pub struct Reader {
    greeted: bool,
    /// The last stream that is served, once the client was told to go away.
    last_served: Option<u32>,
    last_id: u32,
    decoder: Decoder,
    /// The headers so far, with their stream and the flags of their first frame.
    block: Vec<u8>,
    unfinished: Option<(u32, u8)>,
    fields: Vec<Field>,
}

impl Reader {
    /// Handles the whole frames in `input`, up to the next one that begins a request.
    ///
    /// # Errors
    /// The code with which the connection ends.
    pub fn next_request(
        &mut self,
        input: &mut BytesMut,
        streams: &mut Streams,
    ) -> Result<Option<NewRequest>, u32> {
        if !self.greeted {
            match input.get(..PREFACE.len()) {
                None => return Ok(None),
                Some(PREFACE) => input.advance(PREFACE.len()),
                Some(_) => return Err(PROTOCOL_ERROR),
            }
            self.greeted = true;
        }
        while let Some((mut head, rest)) = input.split_at_checked(9) {
            let length = head.get_uint(3) as usize;
            let (kind, flags, id) = (head.get_u8(), head.get_u8(), head.get_u32() & LARGEST);
            self.check(kind, flags, id, length)?;
            let Some(content) = rest.get(..length) else {
                break;
            };
            let mut request = None;
            match (kind, self.unfinished) {
                (HEADERS, None) => {
                    self.unfinished = Some((id, flags));
                    let skipped = if flags & HAS_PRIORITY == 0 { 0 } else { 5 };
                    let part = unpadded(content, flags)?.get(skipped..);
                    request = self.headers(streams, flags, part.ok_or(FRAME_SIZE_ERROR)?)?;
                }
                (CONTINUATION, Some((of, _))) if of == id => {
                    request = self.headers(streams, flags, content)?;
                }
                (CONTINUATION, _) | (_, Some(_)) => return Err(PROTOCOL_ERROR),
                (DATA, _) => data(streams, id, flags, content)?,
                (RESET, _) => cancel(streams, id)?,
                (SETTINGS | PING, _) if flags & ACK != 0 => {}
                (SETTINGS | PING, _) if !streams.pings.spend() => return Err(ENHANCE_YOUR_CALM),
                (SETTINGS, _) => settings(streams, content)?,
                (PING, _) => streams.frame(PING, ACK, 0, content),
                (WINDOW_UPDATE, _) => window_update(streams, id, content)?,
                _ => {}
            }
            input.advance(9 + length);
            if request.is_some() {
                return Ok(request);
            }
        }
        Ok(None)
    }

    /// The headers of the request that has just begun.
    pub fn fields(&self) -> &[Field] {
        &self.fields
    }

    /// Announces that no later request will be executed, so the client may send those elsewhere.
    pub fn go_away(&mut self, streams: &mut Streams, code: u32) {
        let last = *self.last_served.get_or_insert(self.last_id);
        let content = [last, code].map(u32::to_be_bytes);
        streams.frame(GO_AWAY, 0, 0, content.as_flattened());
    }

    /// Whether a frame of this kind may have this stream and this length.
    fn check(&self, kind: u8, flags: u8, id: u32, length: usize) -> Result<(), u32> {
        let has_begun = id % 2 == 1 && id <= self.last_id;
        let (right_stream, right_length) = match kind {
            DATA => (has_begun, true),
            HEADERS => (id % 2 == 1, true),
            PRIORITY => (id != 0, length == 5),
            RESET => (has_begun, length == 4),
            SETTINGS if flags & ACK != 0 => (id == 0, length == 0),
            SETTINGS => (id == 0, length.is_multiple_of(6)),
            PUSH_PROMISE => (false, true),
            PING => (id == 0, length == 8),
            GO_AWAY => (id == 0, length >= 8),
            WINDOW_UPDATE => (id == 0 || has_begun, length == 4),
            _ => (true, true),
        };
        if length > FRAME_BYTES || !right_length {
            return Err(FRAME_SIZE_ERROR);
        }
        right_stream.then_some(()).ok_or(PROTOCOL_ERROR)
    }

    fn headers(
        &mut self,
        streams: &mut Streams,
        flags: u8,
        part: &[u8],
    ) -> Result<Option<NewRequest>, u32> {
        self.block.extend_from_slice(part);
        if self.block.len() > REQUEST_HEAD_BYTES {
            return Err(PROTOCOL_ERROR);
        }
        let Some((id, flags)) = self.unfinished.take_if(|_| flags & END_HEADERS != 0) else {
            return Ok(None);
        };
        let decoded = self.decoder.decode(&self.block, &mut self.fields);
        decoded.ok_or(COMPRESSION_ERROR)?;
        self.block.clear();
        let is_last = flags & END_STREAM != 0;
        if id <= self.last_id {
            // Trailers, which say nothing that matters here.
            is_last.then_some(()).ok_or(PROTOCOL_ERROR)?;
            return streams.receive(id, &[], 0, true).map(|()| None);
        }
        self.last_id = id;
        if self.last_served.is_some() || streams.open.len() >= streams.most {
            streams.reset(id, REFUSED_STREAM);
            return count_reset(streams).map(|()| None);
        }
        Ok(Some((id, streams.begin(id, is_last))))
    }
}

fn unpadded(mut content: &[u8], flags: u8) -> Result<&[u8], u32> {
    if flags & PADDED == 0 {
        return Ok(content);
    }
    let padding = content.try_get_u8().or(Err(FRAME_SIZE_ERROR))?;
    let length = content.len().checked_sub(padding.into());
    Ok(&content[..length.ok_or(PROTOCOL_ERROR)?])
}

fn data(streams: &mut Streams, id: u32, flags: u8, content: &[u8]) -> Result<(), u32> {
    let is_last = flags & END_STREAM != 0;
    streams.receive(id, unpadded(content, flags)?, content.len(), is_last)
}

fn cancel(streams: &mut Streams, id: u32) -> Result<(), u32> {
    let Some(stream) = streams.close(id) else {
        return Ok(());
    };
    stream.cancel();
    count_reset(streams)
}

fn count_reset(streams: &mut Streams) -> Result<(), u32> {
    let is_allowed = streams.resets.spend();
    is_allowed.then_some(()).ok_or(ENHANCE_YOUR_CALM)
}

fn settings(streams: &mut Streams, content: &[u8]) -> Result<(), u32> {
    for mut setting in content.chunks(6) {
        match (setting.get_u16(), setting.get_u32()) {
            (INITIAL_WINDOW_SIZE, size @ ..=LARGEST) => streams.stream_window = size.into(),
            (INITIAL_WINDOW_SIZE, _) => return Err(FLOW_CONTROL_ERROR),
            (ENABLE_PUSH, 2..) | (MAX_FRAME_SIZE, ..0x4000 | 0x100_0000..) => {
                return Err(PROTOCOL_ERROR);
            }
            _ => {}
        }
    }
    for stream in streams.open.values_mut() {
        wake(&mut stream.writer);
    }
    streams.frame(SETTINGS, ACK, 0, &[]);
    Ok(())
}

fn window_update(streams: &mut Streams, id: u32, mut content: &[u8]) -> Result<(), u32> {
    let more = content.get_u32() & LARGEST;
    if more == 0 {
        return Err(PROTOCOL_ERROR);
    }
    let window = if id == 0 {
        streams.wake_next_writer();
        &mut streams.window
    } else if let Some(stream) = streams.open.get_mut(&id) {
        wake(&mut stream.writer);
        &mut stream.credit
    } else {
        return Ok(());
    };
    *window += i64::from(more);
    if *window > LARGEST.into() {
        return Err(FLOW_CONTROL_ERROR);
    }
    Ok(())
}
