//! Streams the JSON of a large page from the store's values.
//!
//! serde encodes the page without its items, and a large item without its value. The rest is spliced
//! in.

use super::list::without_items;
use super::{Binary, fits, item, json_length};
use crate::encoding::chunks::{self, coalesce};
use crate::http::response::HttpResult;
use crate::limits::LIST_BYTES;
use axum::http::{HeaderValue, header};
use axum::response::IntoResponse;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use raftwerk_kv::{KeyValue, Page, Payload};
use raftwerk_net::background;
use raftwerk_net::budget::Reservation;
use raftwerk_net::grpc::Chunks;
use raftwerk_wire::client::{Item, ListPage, RangeRevision};
use serde::Serialize;
use std::iter::{from_fn, once};

/// Value bytes encoded per step. A multiple of three needs no base64 padding.
const STEP: usize = 6 << 10;

/// Streams a page.
pub async fn respond(page: Page, revisions: Vec<RangeRevision>, binary: Binary) -> HttpResult {
    let (length, parts) = background::run(move || encode(page, revisions, binary)).await?;
    let headers = [
        (
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/json"),
        ),
        (header::CONTENT_LENGTH, HeaderValue::from(length)),
    ];
    Ok((
        headers,
        chunks::body(coalesce(parts), Reservation::default()),
    )
        .into_response())
}

/// The length and chunks of as much of a page as fits in a response.
fn encode(
    mut page: Page,
    revisions: Vec<RangeRevision>,
    binary: Binary,
) -> (usize, impl Iterator<Item = Bytes>) {
    let mut left = LIST_BYTES;
    let lengths = page.items.iter().map(|kv| item_length(kv, binary));
    let lengths: Vec<usize> = lengths
        .take_while(|bytes| fits(*bytes, &mut left))
        .collect();
    // Encode the page with an empty item list, and split that text where the items belong.
    let mut suffix = json(&ListPage {
        revisions,
        ..without_items(&page, lengths.len())
    });
    // `json_length` counts a comma for every item, but the first item has none.
    let length = suffix.len() + lengths.iter().sum::<usize>().saturating_sub(1);
    let prefix = cut_after(&mut suffix, r#""items":["#);
    page.items.truncate(lengths.len());
    let items = page
        .items
        .into_iter()
        .enumerate()
        .flat_map(move |(index, kv)| {
            let comma = (index > 0).then_some(Bytes::from_static(b","));
            comma.into_iter().chain(item_parts(kv, binary))
        });
    (length, once(prefix).chain(items).chain([suffix]))
}

/// The JSON form of an item, with empty strings in place of its value.
fn without_value(kv: &KeyValue) -> Item {
    let mut empty = item(&KeyValue {
        value: Payload::default(),
        ..kv.clone()
    });
    if str::from_utf8(&kv.value).is_err() {
        empty.lossy = true;
        empty.value_base64 = Some(String::new());
    }
    empty
}

/// Like [`json_length`], but computes the length of the base64 instead of producing it.
fn item_length(kv: &KeyValue, binary: Binary) -> usize {
    let mut item = without_value(kv);
    let is_text = item.value_base64.is_none();
    if is_text || binary == Binary::WithText {
        item.value = String::from_utf8_lossy(&kv.value).into_owned();
    }
    let base64_length = 4 * kv.value.len().div_ceil(3);
    json_length(&item) + if is_text { 0 } else { base64_length }
}

/// Encodes one item in chunks: serde's output for an empty value, with the real value spliced in.
fn item_parts(kv: KeyValue, binary: Binary) -> Chunks {
    let is_text = str::from_utf8(&kv.value).is_ok();
    if is_text && kv.value.len() <= STEP {
        return Box::new(once(json(&item(&kv))));
    }
    // `rest` starts as `{..,"value":"",..}`, and for a binary value it also has
    // `"value_base64":""`. Cut it after each opening quote, and insert the chunks of the value
    // there.
    let mut rest = json(&without_value(&kv));
    let value = kv.value;
    let text = (is_text || binary == Binary::WithText).then(|| escaped(value.clone()));
    let start = once(cut_after(&mut rest, r#""value":""#)).chain(text.into_iter().flatten());
    if is_text {
        return Box::new(start.chain([rest]));
    }
    let between = cut_after(&mut rest, r#""value_base64":""#);
    let base64 = (0..value.len()).step_by(STEP).map(move |start| {
        let end = value.len().min(start + STEP);
        Bytes::from(BASE64_STANDARD.encode(&value[start..end]))
    });
    Box::new(start.chain([between]).chain(base64).chain([rest]))
}

/// The value as a JSON string, without its quotes.
fn escaped(value: Payload) -> impl Iterator<Item = Bytes> {
    let mut rest = Bytes::from_owner(value);
    from_fn(move || {
        // Never split a UTF-8 character. It has at most three continuation bytes (`10xxxxxx`), so
        // move the end of the chunk back by up to three bytes.
        let is_inside_character =
            |end: &usize| rest.get(*end).is_some_and(|byte| byte & 0xc0 == 0x80);
        let end = (STEP - 3..=STEP)
            .rev()
            .find(|end| !is_inside_character(end));
        let step = rest.split_to(end.unwrap_or(STEP).min(rest.len()));
        let quoted = json(&String::from_utf8_lossy(&step));
        (!step.is_empty()).then(|| quoted.slice(1..quoted.len() - 1))
    })
}

fn json(value: &impl Serialize) -> Bytes {
    let text = serde_json::to_vec(value).expect("all map keys are strings");
    text.into()
}

/// Removes the start of `text`, up to and including `field`, and returns it. `field` cannot occur
/// by accident inside a JSON string, because quotes are escaped there.
fn cut_after(text: &mut Bytes, field: &str) -> Bytes {
    let start = text
        .windows(field.len())
        .position(|window| window == field.as_bytes());
    text.split_to(start.expect("serde has written the field") + field.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::kv::item_as;

    /// The values are empty, escaped, split inside a character, binary, and too large for the page.
    #[test]
    fn chunks_match_serde_output() {
        let values = [
            Vec::new(),
            "a\"é€😀\n".repeat(STEP).into_bytes(),
            format!("x{}", "😀".repeat(STEP)).into_bytes(),
            [0x80, 0x80, 0x80, 0x80, 0xf0, 0x9f, 0].repeat(STEP),
            vec![0xff, b'"'],
            vec![0; LIST_BYTES / 5],
        ];
        let items = values.map(|value| KeyValue {
            // The key imitates the field that the encoder searches for.
            key: (*br#""value":""#).into(),
            value: value.into(),
            create_revision: 2,
            mod_revision: 2,
            version: 1,
            lease: 7,
        });
        let page = Page {
            items: items.into(),
            more: false,
            revision: 9,
        };
        for binary in [Binary::WithText, Binary::Base64Only] {
            let range = "users".to_string();
            let revisions = vec![RangeRevision { range, revision: 3 }];
            let expected = ListPage {
                items: Vec::from_iter(page.items[..5].iter().map(|kv| item_as(kv, binary))),
                revisions: revisions.clone(),
                ..without_items(&page, 5)
            };
            let (length, parts) = encode(page.clone(), revisions, binary);
            let parts: Vec<Bytes> = parts.collect();
            // Escaping expands a byte to at most six.
            assert!(parts.iter().all(|part| part.len() <= 6 * STEP));
            assert!(expected.more && parts.concat() == json(&expected));
            assert_eq!(length, json(&expected).len());
        }
    }
}
