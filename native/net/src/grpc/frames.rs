//! Reads the frames of a client (RFC 9113, section 6).

use super::Head;
use super::hpack::Decoder;
use super::streams::{Stream, Streams};
use crate::limits::{GRPC_WINDOW_BYTES, REQUEST_HEAD_BYTES};
use bytes::{Buf, BytesMut};
use futures_util::future::{AbortHandle, AbortRegistration};
use std::task::Waker;

/// What a client sends first.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Longest content of a frame, in both directions: the default of HTTP/2.
pub const FRAME_BYTES: usize = 16_384;

// Kinds of frames.
pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const RESET: u8 = 3;
pub const SETTINGS: u8 = 4;
pub const PING: u8 = 6;
const GO_AWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;

// Flags.
pub const END_STREAM: u8 = 1;
const ACK: u8 = 1;
pub const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 32;

// Error codes.
const PROTOCOL_ERROR: u32 = 1;
pub const INTERNAL_ERROR: u32 = 2;
const FLOW_CONTROL_ERROR: u32 = 3;
const FRAME_SIZE_ERROR: u32 = 6;
const REFUSED_STREAM: u32 = 7;
pub const CANCEL: u32 = 8;
const COMPRESSION_ERROR: u32 = 9;

/// The setting for the window of new streams.
const INITIAL_WINDOW_SIZE: u16 = 4;

/// Stream ids and windows have 31 bits.
const LARGEST: u32 = u32::MAX >> 1;

/// The stream of a new call, its headers, and what cancels it.
type NewCall = (u32, Head, AbortRegistration);

/// What is remembered between frames.
#[derive(Default)]
pub struct Reader {
    greeted: bool,
    leaving: bool,
    last_id: u32,
    decoder: Decoder,
    /// The headers so far, with their stream and the flags of their first frame.
    block: Vec<u8>,
    unfinished: Option<(u32, u8)>,
}

impl Reader {
    /// Handles the whole frames in `input`, up to the next one that opens a call.
    ///
    /// # Errors
    /// The code with which the connection ends.
    pub fn next_call(
        &mut self,
        input: &mut BytesMut,
        streams: &mut Streams,
    ) -> Result<Option<NewCall>, u32> {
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
            if length > FRAME_BYTES {
                return Err(FRAME_SIZE_ERROR);
            }
            let Some(content) = rest.get(..length) else {
                break;
            };
            let mut call = None;
            match (kind, self.unfinished) {
                (HEADERS, None) => {
                    self.unfinished = Some((id, flags));
                    let skipped = if flags & PRIORITY == 0 { 0 } else { 5 };
                    let part = unpadded(content, flags)?.get(skipped..);
                    call = self.headers(streams, flags, part.ok_or(FRAME_SIZE_ERROR)?)?;
                }
                (CONTINUATION, Some((of, _))) if of == id => {
                    call = self.headers(streams, flags, content)?;
                }
                (CONTINUATION, _) | (_, Some(_)) => return Err(PROTOCOL_ERROR),
                (DATA, _) => data(streams, id, flags, content)?,
                (RESET, _) => streams
                    .close(id)
                    .iter()
                    .for_each(|call| call.cancel.abort()),
                (SETTINGS, _) if flags & ACK == 0 => settings(streams, content)?,
                (PING, _) if flags & ACK == 0 => streams.frame(PING, ACK, 0, content),
                (WINDOW_UPDATE, _) => window_update(streams, id, content)?,
                _ => {}
            }
            input.advance(9 + length);
            if call.is_some() {
                return Ok(call);
            }
        }
        Ok(None)
    }

    /// Announces that no later call will be executed, so the client may send those elsewhere.
    pub fn go_away(&mut self, streams: &mut Streams, code: u32) {
        self.leaving = true;
        let content = [self.last_id, code].map(u32::to_be_bytes);
        streams.frame(GO_AWAY, 0, 0, content.as_flattened());
    }

    fn headers(
        &mut self,
        streams: &mut Streams,
        flags: u8,
        part: &[u8],
    ) -> Result<Option<NewCall>, u32> {
        self.block.extend_from_slice(part);
        if self.block.len() > REQUEST_HEAD_BYTES {
            return Err(PROTOCOL_ERROR);
        }
        let Some((id, flags)) = self.unfinished.take_if(|_| flags & END_HEADERS != 0) else {
            return Ok(None);
        };
        let head = self.decoder.decode(&self.block).ok_or(COMPRESSION_ERROR)?;
        self.block.clear();
        // The clients of gRPC send no trailers.
        if id <= self.last_id || id % 2 == 0 {
            return Err(PROTOCOL_ERROR);
        }
        if self.leaving || streams.open.len() >= streams.most {
            streams.reset(id, REFUSED_STREAM);
            return Ok(None);
        }
        self.last_id = id;
        let (cancel, cancelled) = AbortHandle::new_pair();
        let stream = Stream {
            input: BytesMut::new(),
            ended: flags & END_STREAM != 0,
            credit: 0,
            read: 0,
            reader: None,
            writer: None,
            cancel,
        };
        streams.open.insert(id, stream);
        Ok(Some((id, head, cancelled)))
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
    streams.unread += content.len();
    if streams.unread > GRPC_WINDOW_BYTES {
        return Err(FLOW_CONTROL_ERROR);
    }
    let mut dropped = content.len();
    if let Some(stream) = streams.open.get_mut(&id).filter(|stream| !stream.ended) {
        let data = unpadded(content, flags)?;
        dropped -= data.len();
        stream.input.extend_from_slice(data);
        stream.ended = flags & END_STREAM != 0;
        wake(&mut stream.reader);
    }
    streams.release(id, dropped);
    Ok(())
}

fn settings(streams: &mut Streams, content: &[u8]) -> Result<(), u32> {
    if !content.len().is_multiple_of(6) {
        return Err(FRAME_SIZE_ERROR);
    }
    for mut setting in content.chunks(6) {
        if setting.get_u16() == INITIAL_WINDOW_SIZE {
            streams.stream_window = setting.get_u32().into();
        }
    }
    for stream in streams.open.values_mut() {
        wake(&mut stream.writer);
    }
    streams.frame(SETTINGS, ACK, 0, &[]);
    Ok(())
}

fn window_update(streams: &mut Streams, id: u32, mut content: &[u8]) -> Result<(), u32> {
    let more = content.try_get_u32().or(Err(FRAME_SIZE_ERROR))? & LARGEST;
    let window = if id == 0 {
        streams.wake_writers();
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

fn wake(waiting: &mut Option<Waker>) {
    if let Some(waker) = waiting.take() {
        waker.wake();
    }
}
