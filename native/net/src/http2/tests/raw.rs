//! Tests with hand-built frames, for exact orderings and malformed input.

use super::super::frames::*;
use super::super::streams::INITIAL_WINDOW;
use super::*;
use crate::limits::{
    HTTP2_PING_RATE, HTTP2_RESET_RATE, HTTP2_UNREAD_BYTES_PER_CONNECTION, HTTP2_UNREAD_BYTES_SHARED,
};
use proptest::collection::vec;
use proptest::prelude::*;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, DuplexStream};

/// Matches a frame whatever its flags are.
const ANY_FLAGS: u8 = 0;

fn frame(kind: u8, flags: u8, id: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &id.to_be_bytes(), payload].concat()
}

/// A frame without flags that applies to the whole connection.
fn connection_frame(kind: u8, payload: &[u8]) -> Vec<u8> {
    frame(kind, NO_FLAGS, CONNECTION_ID, payload)
}

fn setting(name: u16, value: u32) -> Vec<u8> {
    let payload = [&name.to_be_bytes()[..], &value.to_be_bytes()[..]].concat();
    connection_frame(SETTINGS, &payload)
}

fn grow_connection_window(increment: u32) -> Vec<u8> {
    connection_frame(WINDOW_UPDATE, &increment.to_be_bytes())
}

fn reset(id: u32) -> Vec<u8> {
    frame(RST_STREAM, NO_FLAGS, id, &NO_ERROR.to_be_bytes())
}

fn headers(id: u32, fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in fields {
        hpack::encode(&mut block, name, value);
    }
    frame(HEADERS, END_HEADERS, id, &block)
}

/// A HEADERS frame that starts a call as etcd 3.4 clients do, with a URL as `:authority`.
fn call(id: u32, path: &str) -> Vec<u8> {
    let fields = [
        (":method", "POST"),
        (":authority", "http://127.0.0.1:2379"),
        (":path", path),
        ("content-type", "application/grpc"),
    ];
    headers(id, &fields)
}

fn data(id: u32, bytes: &[u8]) -> Vec<u8> {
    let frames = bytes.chunks(FRAME_BYTES);
    let frames = frames.map(|part| frame(DATA, NO_FLAGS, id, part));
    Vec::from_iter(frames).concat()
}

fn end(id: u32) -> Vec<u8> {
    frame(DATA, END_STREAM, id, &[])
}

/// A raw client, with receive windows so large that responses never block.
struct Raw(DuplexStream);

impl Raw {
    async fn new() -> Raw {
        let (client_io, server_io) = tokio::io::duplex(16 << 20);
        let echo = Echo(mpsc::unbounded_channel().0);
        tokio::spawn(serve(server_io, BytesMut::new(), echo, pending()));
        let mut raw = Raw(client_io);
        raw.send(PREFACE).await;
        raw.send(&setting(INITIAL_WINDOW_SIZE, 1 << 30)).await;
        raw.send(&grow_connection_window(1 << 30)).await;
        raw
    }

    async fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).await.unwrap();
    }

    /// Returns the payload of the next frame that has this type, these flags and this stream ID.
    async fn next(&mut self, kind: u8, flags: u8, id: u32) -> Vec<u8> {
        let search = async {
            loop {
                // A frame header has the length (3 bytes), type, flags and stream ID (4 bytes).
                let mut head = [0; 9];
                self.0.read_exact(&mut head).await.unwrap();
                let mut payload = vec![0; (&head[..]).get_uint(3) as usize];
                self.0.read_exact(&mut payload).await.unwrap();
                if head[3] == kind && head[4] & flags == flags && head[5..] == id.to_be_bytes() {
                    return payload;
                }
            }
        };
        timeout(Duration::from_secs(60), search).await.unwrap()
    }

    async fn window_update(&mut self, id: u32) -> usize {
        (&self.next(WINDOW_UPDATE, ANY_FLAGS, id).await[..]).get_u32() as usize
    }

    /// Returns a response header from the next HEADERS frame with these flags.
    async fn header(&mut self, flags: u8, id: u32, name: &str) -> Bytes {
        let block = self.next(HEADERS, flags, id).await;
        let mut fields = Vec::new();
        let decoded = hpack::Decoder::default().decode(&block, &mut fields);
        assert!(decoded.is_some());
        fields.into_iter().find(|field| field.0 == name).unwrap().1
    }

    async fn status(&mut self, id: u32) -> Bytes {
        self.header(END_STREAM, id, "grpc-status").await
    }
}

/// The GOAWAY error code that these frames cause, if any.
fn goaway_code(frames: &[u8]) -> Option<u32> {
    let mut input = BytesMut::from(&[PREFACE, frames].concat()[..]);
    let mut reader = Reader::default();
    let max_streams = 10;
    let streams = SharedStreams::new(max_streams);
    loop {
        match reader.next_request(&mut input, &mut streams.lock()) {
            Ok(Some(_)) => {}
            end => return end.err(),
        }
    }
}

/// Sends more incomplete messages than fit in the connection window, and only then completes them.
#[tokio::test]
async fn partial_messages_do_not_exhaust_connection_window() {
    let _guard = UNREAD_LOCK.lock().await;
    let mut raw = Raw::new().await;
    let mut window = INITIAL_WINDOW;
    let message = framed(&[7; FRAME_BYTES]);
    let (first, rest) = message.split_at(FRAME_BYTES);
    let count = HTTP2_WINDOW_BYTES / FRAME_BYTES + 8;
    let ids = (1..).step_by(2).take(count);
    for id in ids.clone() {
        while window < first.len() {
            window += raw.window_update(CONNECTION_ID).await;
        }
        window -= first.len();
        raw.send(&[call(id, "/echo"), data(id, first)].concat())
            .await;
    }
    for id in ids {
        raw.send(&frame(DATA, END_STREAM, id, rest)).await;
        assert_eq!(raw.status(id).await, GRPC_OK);
    }
}

#[tokio::test]
async fn large_request_gets_window_for_whole_body() {
    let mut raw = Raw::new().await;
    let message = framed(&vec![7; 1_500_000]);
    let length = message.len().to_string();
    let put = headers(3, &[&PUT[..], &[("content-length", &length)]].concat());
    // Stream 1 is a gRPC call, and stream 3 is a plain HTTP request.
    for (id, head) in [(1, call(1, "/echo")), (3, put)] {
        let (first, rest) = message.split_at(INITIAL_WINDOW);
        raw.send(&[head, data(id, first)].concat()).await;
        let mut window = 0;
        while window < rest.len() {
            window += raw.window_update(id).await;
        }
        raw.send(&[data(id, rest), end(id)].concat()).await;
        match id {
            1 => assert_eq!(raw.status(id).await, GRPC_OK),
            _ => assert_eq!(raw.header(ANY_FLAGS, id, ":status").await, "200"),
        }
    }
}

#[tokio::test]
async fn blocked_calls_do_not_delay_others() {
    let _guard = UNREAD_LOCK.lock().await;
    let mut raw = Raw::new().await;
    // Three calls fill their windows with input that the server never reads.
    for id in [1, 3, 5] {
        raw.send(&[call(id, "/wait"), data(id, &[0; INITIAL_WINDOW])].concat())
            .await;
    }
    raw.send(&[call(7, "/echo"), data(7, &framed(b"x")), end(7)].concat())
        .await;
    assert_eq!(raw.status(7).await, GRPC_OK);
}

/// Three connections each try to buffer as much unread input as the whole process may. Each gets
/// less than the one before, and loses the input of its newest streams.
#[test]
fn unread_input_limit_drops_newest_streams() {
    let window = vec![0; INITIAL_WINDOW];
    let ids = (1..)
        .step_by(2)
        .take(HTTP2_UNREAD_BYTES_SHARED / INITIAL_WINDOW);
    // Opens a connection, and fills the window of each stream without reading any of it. Clients
    // use odd stream IDs.
    let fill = || {
        let shared = SharedStreams::new(usize::MAX);
        for id in ids.clone() {
            let mut streams = shared.lock();
            streams.open_stream(id, MORE_FOLLOWS);
            streams
                .receive(id, &window, window.len(), MORE_FOLLOWS)
                .unwrap();
        }
        shared.lock().limit_unread();
        shared
    };
    // Returns how many bytes of a connection's input survived, counting from its oldest stream.
    let kept = |shared: &SharedStreams| {
        let first_byte = |id| {
            shared
                .lock()
                .take_input(id, 1..=1, std::task::Waker::noop())
        };
        let is_kept = |id: &u32| matches!(first_byte(*id), Poll::Ready(Some(_)));
        ids.clone().take_while(is_kept).count() * INITIAL_WINDOW
    };
    let _guard = UNREAD_LOCK.blocking_lock();
    let connections = [fill(), fill(), fill()];
    let [first, second, third] = connections.each_ref().map(kept);
    assert!(first > second && second > third && third > HTTP2_UNREAD_BYTES_PER_CONNECTION);
    assert!(first + second + third <= HTTP2_UNREAD_BYTES_SHARED);
    drop(connections);
    assert!(
        kept(&fill()) > HTTP2_UNREAD_BYTES_SHARED / 2,
        "the memory should be released"
    );
}

const PUT: [(&str, &str); 4] = [
    (":method", "PUT"),
    (":scheme", "http"),
    (":authority", "node"),
    (":path", "/"),
];

#[tokio::test]
async fn malformed_request_fails_only_its_stream() {
    let mut raw = Raw::new().await;
    let with = |field| [&PUT[..], &[field]].concat();
    let without = |index| [&PUT[..index], &PUT[index + 1..]].concat();
    let added = [
        (":path", "/twice"),
        (":status", "200"),
        ("Upper", "case"),
        ("line", "a\r\nb"),
        ("upgrade", "raftwerk-propose"),
        ("content-length", "x"),
        // Every request is sent with a body of four bytes.
        ("content-length", "3"),
        ("content-length", "5"),
    ];
    // Each request has one invalid extra header, or lacks one of the four pseudo-headers.
    let malformed = added.map(with).into_iter().chain((0..4).map(without));
    let requests = malformed.map(|fields| (fields, "400"));
    // A valid request then still succeeds on the same connection.
    let requests = requests.chain([(with(("content-length", "4")), "200")]);
    for (id, (fields, status)) in (1..).step_by(2).zip(requests) {
        raw.send(&[headers(id, &fields), data(id, b"body"), end(id)].concat())
            .await;
        assert_eq!(
            raw.header(ANY_FLAGS, id, ":status").await,
            status,
            "{fields:?}"
        );
    }
}

#[tokio::test]
async fn expect_header_gets_100_continue() {
    let mut raw = Raw::new().await;
    let fields = [&PUT[..], &[("expect", "100-Continue")]].concat();
    raw.send(&headers(1, &fields)).await;
    assert_eq!(raw.header(ANY_FLAGS, 1, ":status").await, "100");
    raw.send(&[data(1, b"body"), end(1)].concat()).await;
    assert_eq!(raw.header(ANY_FLAGS, 1, ":status").await, "200");
}

/// The newest stream's body is dropped at the limit on unread input, which is reported as overload.
#[tokio::test]
async fn body_dropped_for_memory_returns_503() {
    let _guard = UNREAD_LOCK.lock().await;
    let shared = SharedStreams::new(usize::MAX);
    let window = vec![0; INITIAL_WINDOW];
    // Fill the window of so many streams that the connection exceeds its part of the limit.
    let newest = (HTTP2_UNREAD_BYTES_SHARED / INITIAL_WINDOW) as u32;
    for id in 1..=newest {
        let mut streams = shared.lock();
        streams.open_stream(id, MORE_FOLLOWS);
        streams
            .receive(id, &window, window.len(), MORE_FOLLOWS)
            .unwrap();
    }
    shared.lock().limit_unread();
    let fields = PUT.map(|(name, value)| (name.into(), value.into()));
    let body = exchange::request(&shared, newest, &fields)
        .unwrap()
        .into_body();
    let error = crate::request_body::read_limited(body, 10)
        .await
        .unwrap_err();
    assert_eq!(error.into_response().status(), 503);
}

/// Three responses wait for the connection's send window, which then opens six times by one byte.
/// Each response must get two bytes, although they are always polled in the same order.
#[test]
fn responses_take_turns_regardless_of_poll_order() {
    let shared = SharedStreams::new(3);
    let mut streams = shared.lock();
    let long = [0; INITIAL_WINDOW];
    let mut responses = [1, 3, 5].map(|id| (id, &long[..]));
    for (id, _) in responses {
        streams.open_stream(id, REQUEST_ENDED);
    }
    // The first round has no window, and only puts the three responses in the queue.
    for window in [0, 1, 1, 1, 1, 1, 1] {
        streams.send_window = window;
        for (id, rest) in &mut responses {
            assert!(
                streams
                    .send(*id, rest, std::task::Waker::noop())
                    .is_pending()
            );
        }
    }
    assert_eq!(responses.map(|(_, rest)| long.len() - rest.len()), [2; 3]);
}

/// A `/v1/` handler runs to its end even if the client resets its stream or disconnects.
#[tokio::test]
async fn api_handler_survives_reset_and_disconnect() {
    for resets in [true, false] {
        let (client_io, server_io) = tokio::io::duplex(50_000);
        let (report, mut busy) = mpsc::unbounded_channel();
        tokio::spawn(serve(server_io, BytesMut::new(), Echo(report), pending()));
        let mut raw = Raw(client_io);
        let [method, scheme, authority, _path] = PUT;
        let fields = [method, scheme, authority, (":path", "/v1/steps")];
        // The handler of `/v1/steps` waits for a body that is never sent. When that read fails, it
        // adds a permit to `API_HANDLER_FINISHED`, unless the server has dropped the handler.
        raw.send(&[PREFACE, &headers(1, &fields)].concat()).await;
        assert_eq!(busy.recv().await, Some(true));
        if resets {
            raw.send(&reset(1)).await;
        } else {
            drop(raw);
        }
        let finished = timeout(Duration::from_secs(60), API_HANDLER_FINISHED.acquire());
        finished.await.unwrap().unwrap().forget();
    }
}

#[tokio::test]
async fn trailers_end_request() {
    let mut raw = Raw::new().await;
    // The payload is the HPACK encoding of the field `a: b`.
    let trailers = frame(HEADERS, END_HEADERS | END_STREAM, 1, b"\0\x01a\x01b");
    raw.send(&[call(1, "/echo"), data(1, &framed(b"x")), trailers].concat())
        .await;
    assert_eq!(raw.status(1).await, GRPC_OK);
}

#[test]
fn malformed_frame_closes_connection() {
    // An HPACK bomb: one large table entry, followed by many references to it.
    let mut bomb = Vec::new();
    hpack::encode(&mut bomb, "a", "b".repeat(4_000));
    // 0x40 adds the field to the dynamic table, and 0xbe refers to that entry.
    bomb[0] = 0x40;
    bomb.extend([0xbe; 20]);
    for (frames, code) in [
        // A PING must have eight bytes. PING and SETTINGS must not name a stream.
        (connection_frame(PING, &[0; 7]), FRAME_SIZE_ERROR),
        (frame(PING, NO_FLAGS, 1, &[0; 8]), PROTOCOL_ERROR),
        (frame(SETTINGS, NO_FLAGS, 1, &[]), PROTOCOL_ERROR),
        // An acknowledgment must have no payload.
        (
            frame(SETTINGS, ACK, CONNECTION_ID, &[0; 6]),
            FRAME_SIZE_ERROR,
        ),
        // These values are out of range.
        (setting(ENABLE_PUSH, 2), PROTOCOL_ERROR),
        (setting(INITIAL_WINDOW_SIZE, 1 << 31), FLOW_CONTROL_ERROR),
        (setting(MAX_FRAME_SIZE, 1), PROTOCOL_ERROR),
        (grow_connection_window(0), PROTOCOL_ERROR),
        (grow_connection_window(u32::MAX), FLOW_CONTROL_ERROR),
        // An increment must have four bytes.
        (connection_frame(WINDOW_UPDATE, &[1; 5]), FRAME_SIZE_ERROR),
        // Stream 3 was never opened, and stream 1 has no header block to continue.
        (reset(3), PROTOCOL_ERROR),
        (frame(CONTINUATION, NO_FLAGS, 1, &[]), PROTOCOL_ERROR),
        (frame(HEADERS, END_HEADERS, 3, &bomb), COMPRESSION_ERROR),
        // Stream 1 is already open, and a client must use odd stream IDs.
        (call(1, "/again"), PROTOCOL_ERROR),
        (call(2, "/even"), PROTOCOL_ERROR),
        (data(CONNECTION_ID, b"x"), PROTOCOL_ERROR),
        (data(1, &[0; INITIAL_WINDOW + 1]), FLOW_CONTROL_ERROR),
    ] {
        // Each case follows a valid call that opens stream 1.
        let all = [&call(1, "/echo")[..], &frames].concat();
        assert_eq!(goaway_code(&all), Some(code), "{:?}", &frames[..9]);
    }
}

#[test]
fn control_frame_flood_closes_connection() {
    // A client may send `burst` of these frames at once, but not three times as many. `build_frame`
    // is given a new stream ID each time.
    let check = |burst: u32, build_frame: fn(u32) -> Vec<u8>| {
        let flood = |count| Vec::from_iter((1..).step_by(2).take(count).map(build_frame)).concat();
        assert_eq!(goaway_code(&flood(burst as usize)), None);
        assert_eq!(
            goaway_code(&flood(3 * burst as usize)),
            Some(ENHANCE_YOUR_CALM)
        );
    };
    check(HTTP2_PING_RATE.burst, |_| connection_frame(PING, &[0; 8]));
    check(HTTP2_PING_RATE.burst, |_| connection_frame(SETTINGS, &[]));
    // Streams beyond the limit on open streams are refused, which counts like a cancellation.
    check(HTTP2_RESET_RATE.burst, |id| headers(id, &[]));
    check(HTTP2_RESET_RATE.burst, |id| {
        [headers(id, &[]), reset(id)].concat()
    });
}

#[tokio::test]
async fn ping_after_each_response_is_not_a_flood() {
    let mut raw = Raw::new().await;
    for id in (1..).step_by(2).take(3 * HTTP2_PING_RATE.burst as usize) {
        let ping = connection_frame(PING, &[0; 8]);
        raw.send(&[ping, call(id, "/echo"), end(id)].concat()).await;
        assert_eq!(raw.status(id).await, GRPC_OK);
    }
}

#[tokio::test]
async fn plain_request_is_told_from_grpc_call() {
    for (first, is_plain) in [(call(1, "/echo"), false), (headers(1, &PUT), true)] {
        let all = [PREFACE, &first].concat();
        // The preface and part of the first frame are buffered, and the rest is still unread.
        let mut input = BytesMut::from(&all[..30]);
        let mut socket = &all[30..];
        assert_eq!(
            starts_with_plain_request(&mut socket, &mut input).await,
            is_plain
        );
        assert_eq!(input, all);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(5_000))]

    #[test]
    fn hpack_output_is_bounded_for_any_input(text in vec(any::<u8>(), 0..40)) {
        // A `:path` field (static table index 4) whose value is marked as Huffman-coded (0x80).
        let path = [&[4, 0x80 | text.len() as u8][..], &text].concat();
        for block in [path, text] {
            let mut fields = Vec::new();
            hpack::Decoder::default().decode(&block, &mut fields);
            // Static table values have at most 13 bytes, and Huffman decoding less than doubles a
            // text.
            prop_assert!(fields.iter().all(|(_, value)| value.len() <= 13 + 2 * block.len()));
        }
    }
}
