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

const MESSAGE: &[u8] = b"\0\0\0\0\x05hello";

/// Encodes frames given as `(type, flags, stream ID, payload)`. The types are those of RFC 9113: 0
/// DATA, 1 HEADERS, 2 PRIORITY, 3 RST_STREAM, 4 SETTINGS, 6 PING, 7 GOAWAY, 8 WINDOW_UPDATE and 9
/// CONTINUATION.
fn frames(frames: &[(u8, u8, u8, &[u8])]) -> Vec<u8> {
    let frame = |&(kind, flags, id, content): &(u8, u8, u8, &[u8])| {
        let head = [0, 0, content.len() as u8, kind, flags, 0, 0, 0, id];
        [&head, content].concat()
    };
    frames.iter().flat_map(frame).collect()
}

/// Three connections: gRPC calls, plain HTTP requests, and control frames.
#[must_use]
pub fn connections() -> Samples {
    // Each tuple is (type, flags, stream, payload). Flag 1 is END_STREAM, 4 END_HEADERS, 8 PADDED
    // and 0x20 PRIORITY. Two calls interleave, and the second is reset in mid-message.
    let calls = frames(&[
        (4, 0, 0, b""),
        (1, 4, 1, CALL),
        (0, 0, 1, MESSAGE),
        (1, 4, 3, CALL_AGAIN),
        (0, 0, 3, b"\0\0\0\x41\0the start of a large one"),
        (0, 1, 1, MESSAGE),
        (3, 0, 3, b"\0\0\0\x08"),
    ]);
    // A GET split by CONTINUATION, then a padded PUT with a priority, a body and trailers.
    let requests = frames(&[
        (4, 0, 0, b""),
        (1, 1, 1, &GET[..7]),
        (9, 4, 1, &GET[7..]),
        (1, 0x2c, 3, &[b"\x01\0\0\0\0\x10", PUT, b"\0"].concat()),
        (0, 8, 3, b"\x02body\0\0"),
        (1, 5, 3, b"\0\x01a\x01b"),
    ]);
    // A call whose response must wait for a 3-byte flow-control window to grow, then GOAWAY.
    let control = frames(&[
        (4, 0, 0, b"\0\x04\0\0\0\x03\0\x05\0\0\x40\0"),
        (1, 4, 1, CALL),
        (0, 1, 1, MESSAGE),
        (6, 0, 0, b"12345678"),
        (2, 0, 1, b"\0\0\0\0\x10"),
        (8, 0, 1, b"\0\0\0\x02"),
        (8, 0, 0, b"\0\x01\0\0"),
        (4, 0, 0, b"\0\x04\0\0\x01\0"),
        (7, 0, 0, &[0; 8]),
    ]);
    vec![
        ("calls", calls),
        ("requests", requests),
        ("control", control),
    ]
}
