//! Decodes UTF-8 and UTF-16, with or without a byte order mark.

use super::reader::line_after;
use crate::text::t;
use crate::transport::Meter;
use crate::{Error, Phase, Transport};
use std::borrow::Cow;

const REPORT_CHARS: usize = 32 << 10;

pub async fn decode<'a>(transport: &impl Transport, file: &'a [u8]) -> Result<Cow<'a, str>, Error> {
    let invalid_after = |valid: &[u8]| Error::File {
        line: line_after(valid),
        cause: t!("file.encoding").into(),
    };
    // JSON starts with an ASCII character, so a zero byte also reveals the byte order.
    let unit = match file {
        // UTF-32.
        [0, 0, ..] | [_, _, 0, 0, ..] => return Err(invalid_after(b"")),
        [0xff, 0xfe, ..] | [_, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, _, ..] => u16::from_be_bytes,
        _ => {
            return str::from_utf8(file)
                .map(Cow::Borrowed)
                .map_err(|err| invalid_after(&file[..err.valid_up_to()]));
        }
    };
    let (pairs, rest) = file.as_chunks();
    let mut meter = Meter::new(transport, Phase::Parsing, None);
    let mut text = String::with_capacity(pairs.len());
    for (index, ch) in char::decode_utf16(pairs.iter().copied().map(unit)).enumerate() {
        text.push(ch.map_err(|_| invalid_after(text.as_bytes()))?);
        if index % REPORT_CHARS == 0 {
            meter.report(0).await?;
        }
    }
    if !rest.is_empty() {
        return Err(invalid_after(text.as_bytes()));
    }
    Ok(Cow::Owned(text))
}
