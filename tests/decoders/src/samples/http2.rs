//! What clients send over HTTP/2, after the preface.

use super::Samples;

/// `POST /e` with a timeout and the gRPC content type, which is added to the HPACK dynamic table.
const CALL: &[u8] = b"\x83\x86\x04\x02/e\x5f\x10application/grpc\0\x0cgrpc-timeout\x021H";

/// The same call, with the content type referenced from the dynamic table.
const CALL_AGAIN: &[u8] = b"\x83\x86\x04\x02/e\xbe";

/// `GET http://www.example.com/`, Huffman-coded (RFC 7541, appendix C.4.1).
const GET: &[u8] = b"\x82\x86\x84\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff";

/// A dynamic table size update, then `PUT http://n/a?b` with a four-byte body.
const PUT: &[u8] = b"\x3f\x45\x02\x03PUT\x86\x04\x04/a?b\x01\x01n\x0f\x0d\x014";

/// A gRPC message: a compression flag, a 4-byte length and the content.
const MESSAGE: &[u8] = b"\0\0\0\0\x05hello";

/// Encodes frames given as `(type, flags, stream ID, payload)`.
fn frames(frames: &[(u8, u8, u8, &[u8])]) -> Vec<u8> {
    let frame = |&(kind, flags, id, content): &(u8, u8, u8, &[u8])| {
        let head = [0, 0, content.len() as u8, kind, flags, 0, 0, 0, id];
        [&head, content].concat()
    };
    frames.iter().flat_map(frame).collect()
}

// The frame types of RFC 9113.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const PRIORITY: u8 = 2;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;

// Frame flags.
const NO_FLAGS: u8 = 0;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const HAS_PRIORITY: u8 = 0x20;

/// The stream ID of frames that concern the whole connection.
const CONNECTION: u8 = 0;

// Parts of frame payloads. A setting is a 2-byte ID and a 4-byte value.
const ERROR_CANCEL: &[u8] = b"\0\0\0\x08";
const NO_DEPENDENCY_AND_WEIGHT: &[u8] = b"\0\0\0\0\x10";
const INITIAL_WINDOW_3: &[u8] = b"\0\x04\0\0\0\x03";
const INITIAL_WINDOW_256: &[u8] = b"\0\x04\0\0\x01\0";
const MAX_FRAME_16_KIB: &[u8] = b"\0\x05\0\0\x40\0";

/// Three connections: gRPC calls, plain HTTP requests, and control frames.
#[must_use]
pub fn connections() -> Samples {
    // Each tuple is (type, flags, stream, payload).
    // Two calls interleave, and the second is reset in mid-message.
    let calls = frames(&[
        (SETTINGS, NO_FLAGS, CONNECTION, b""),
        (HEADERS, END_HEADERS, 1, CALL),
        (DATA, NO_FLAGS, 1, MESSAGE),
        (HEADERS, END_HEADERS, 3, CALL_AGAIN),
        (DATA, NO_FLAGS, 3, b"\0\0\0\x41\0the start of a large one"),
        (DATA, END_STREAM, 1, MESSAGE),
        (RST_STREAM, NO_FLAGS, 3, ERROR_CANCEL),
    ]);
    // A GET split by CONTINUATION, then a padded PUT with a priority, a body and trailers. A
    // padded payload starts with the padding's length, and ends in that many zeros.
    let requests = frames(&[
        (SETTINGS, NO_FLAGS, CONNECTION, b""),
        (HEADERS, END_STREAM, 1, &GET[..7]),
        (CONTINUATION, END_HEADERS, 1, &GET[7..]),
        (
            HEADERS,
            END_HEADERS | PADDED | HAS_PRIORITY,
            3,
            &[&[1][..], NO_DEPENDENCY_AND_WEIGHT, PUT, &[0]].concat(),
        ),
        (DATA, PADDED, 3, b"\x02body\0\0"),
        (HEADERS, END_HEADERS | END_STREAM, 3, b"\0\x01a\x01b"),
    ]);
    // A call whose response must wait for a 3-byte flow-control window to grow, then GOAWAY.
    let control = frames(&[
        (
            SETTINGS,
            NO_FLAGS,
            CONNECTION,
            &[INITIAL_WINDOW_3, MAX_FRAME_16_KIB].concat(),
        ),
        (HEADERS, END_HEADERS, 1, CALL),
        (DATA, END_STREAM, 1, MESSAGE),
        (PING, NO_FLAGS, CONNECTION, b"12345678"),
        (PRIORITY, NO_FLAGS, 1, NO_DEPENDENCY_AND_WEIGHT),
        // Stream 1 may receive 2 more bytes, and the connection 64 KiB more.
        (WINDOW_UPDATE, NO_FLAGS, 1, b"\0\0\0\x02"),
        (WINDOW_UPDATE, NO_FLAGS, CONNECTION, b"\0\x01\0\0"),
        (SETTINGS, NO_FLAGS, CONNECTION, INITIAL_WINDOW_256),
        (GOAWAY, NO_FLAGS, CONNECTION, &[0; 8]),
    ]);
    vec![
        ("calls", calls),
        ("requests", requests),
        ("control", control),
    ]
}
