//! The server against the client of the `h2` crate, and against any bytes.

use super::frames::{END_HEADERS, HEADERS, PREFACE};
use super::*;
use crate::limits::{GRPC_MESSAGE_BYTES, GRPC_WINDOW_BYTES};
use futures_util::future::join_all;
use futures_util::stream;
use h2::client::SendRequest;
use hyper::http::{HeaderMap, Request};
use proptest::collection::vec;
use proptest::prelude::*;
use tokio::sync::{mpsc, oneshot};

/// Returns the token of a call, and then its requests. Reports whether it is busy.
struct Echo(mpsc::UnboundedSender<bool>);

impl Service for Echo {
    fn call(&self, head: Head, requests: Messages) -> Messages {
        stream::iter([Ok(head.token)]).chain(requests).boxed()
    }

    fn set_busy(&self, busy: bool) {
        let _ = self.0.send(busy);
    }
}

struct Client {
    sender: SendRequest<Bytes>,
    busy: mpsc::UnboundedReceiver<bool>,
    close: oneshot::Sender<()>,
}

impl Client {
    async fn new() -> Client {
        let (near, far) = tokio::io::duplex(50_000);
        let ((report, busy), (close, closed)) = (mpsc::unbounded_channel(), oneshot::channel());
        let closing = async { closed.await.unwrap_or_default() };
        tokio::spawn(serve(far, BytesMut::new(), Echo(report), closing));
        let (sender, driver) = h2::client::handshake(near).await.unwrap();
        tokio::spawn(driver);
        Client {
            sender,
            busy,
            close,
        }
    }

    async fn call(&self, token: &str, body: Vec<u8>) -> (Vec<u8>, HeaderMap) {
        let mut sender = self.sender.clone().ready().await.unwrap();
        let (response, mut stream) = sender.send_request(request(token), false).unwrap();
        stream.send_data(body.into(), true).unwrap();
        whole(response.await.unwrap().into_body()).await
    }
}

fn request(token: &str) -> Request<()> {
    let request = Request::post("http://node/echo").header("token", token);
    let request = request.header("content-type", "application/grpc");
    request.body(()).unwrap()
}

async fn whole(mut body: h2::RecvStream) -> (Vec<u8>, HeaderMap) {
    let mut all = Vec::new();
    while let Some(piece) = body.data().await {
        let piece = piece.unwrap();
        body.flow_control().release_capacity(piece.len()).unwrap();
        all.extend_from_slice(&piece);
    }
    (all, body.trailers().await.unwrap().unwrap())
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&(message.len() as u64).to_be_bytes()[3..], message].concat()
}

#[tokio::test]
async fn many_calls_of_all_sizes_share_a_connection_beyond_every_window() {
    let client = &Client::new().await;
    for _ in 0..=GRPC_WINDOW_BYTES / GRPC_MESSAGE_BYTES {
        let sizes = [
            0,
            1,
            300,
            16_379,
            16_384,
            16_385,
            70_000,
            GRPC_MESSAGE_BYTES,
        ];
        let calls = sizes.map(|size| async move {
            // Some are longer than the dynamic table, or than a frame.
            let token: String = ('!'..='~').cycle().take(size % 40_000).collect();
            let body = [framed(&vec![size as u8; size]), framed(b"next")].concat();
            let (echo, trailers) = client.call(&token, body.clone()).await;
            assert_eq!(trailers["grpc-status"], "0", "{trailers:?}");
            assert!(echo == [framed(token.as_bytes()), body].concat(), "{size}");
        });
        join_all(calls).await;
    }
}

#[tokio::test]
async fn headers_stay_right_while_the_table_turns_over() {
    let client = Client::new().await;
    for number in 0..600_usize {
        let token = format!("{:x>1$}", number * number % 97, number % 5 * 30);
        assert_eq!(
            client.call(&token, vec![]).await.0,
            framed(token.as_bytes())
        );
    }
}

#[tokio::test]
async fn a_bad_message_ends_only_its_call() {
    let client = Client::new().await;
    for (body, code) in [
        (vec![0, 0, 0x20, 0, 1], "8"),
        (vec![1, 0, 0, 0, 0], "12"),
        (vec![0, 0, 0], "13"),
        (vec![0, 0, 0, 0, 2, 7], "13"),
        (vec![0, 0, 1, 0, 0, 7], "13"),
        (framed(b"good"), "0"),
    ] {
        assert_eq!(client.call("", body).await.1["grpc-status"], code);
    }
}

#[tokio::test]
async fn a_cancelled_call_ends_and_an_open_one_outlasts_the_closing() {
    let mut client = Client::new().await;
    let (_response, mut stream) = client.sender.send_request(request(""), false).unwrap();
    assert_eq!(client.busy.recv().await, Some(true));
    stream.send_reset(h2::Reason::CANCEL);
    assert_eq!(client.busy.recv().await, Some(false));
    let (response, mut stream) = client.sender.send_request(request(""), false).unwrap();
    let body = response.await.unwrap().into_body();
    client.close.send(()).unwrap();
    stream.send_data(framed(b"last").into(), true).unwrap();
    assert!(whole(body).await.0.ends_with(b"last"));
    while client.busy.recv().await.is_some() {}
}

#[tokio::test]
async fn what_is_not_a_call_gets_an_http_error() {
    let client = Client::new().await;
    for (method, form, status) in [
        ("PUT", "text/plain", 415),
        ("GET", "", 415),
        ("HEAD", "", 415),
        ("POST", "application/json", 415),
        ("POST", "application/grpc-web", 415),
        ("PUT", "application/grpc", 405),
        ("GET", "application/grpc", 405),
        ("POST", "application/grpc+proto", 200),
    ] {
        let request = Request::builder().method(method).uri("http://node/v1/kv/a");
        let request = request.header("content-type", form).body(()).unwrap();
        let mut sender = client.sender.clone().ready().await.unwrap();
        let (response, mut stream) = sender.send_request(request, false).unwrap();
        stream.send_data(vec![0; 100_000].into(), true).unwrap();
        let response = response.await.unwrap();
        assert_eq!(response.status(), status, "{method} {form}");
        let text = response.into_body().data().await.transpose().unwrap();
        let explains = String::from_utf8_lossy(&text.unwrap_or_default()).contains("use HTTP/1.1");
        assert_eq!(explains, status != 200 && method != "HEAD");
    }
}

#[tokio::test]
async fn a_call_whose_client_does_not_read_ends_at_its_deadline() {
    let mut client = Client::new().await;
    let mut request = request("");
    let timeout = "50m".parse().unwrap();
    request.headers_mut().insert(deadline::HEADER, timeout);
    let (_response, mut stream) = client.sender.send_request(request, false).unwrap();
    let beyond_window = framed(&[0; 10_000]).repeat(10);
    stream.send_data(beyond_window.into(), false).unwrap();
    let reset = poll_fn(|context| stream.poll_reset(context)).await;
    assert_eq!(reset.unwrap(), h2::Reason::CANCEL);
}

#[test]
fn an_authority_may_be_a_url() {
    let (mut block, mut client) = (Vec::new(), streams::Streams::default());
    hpack::encode(&mut block, ":authority", "http://127.0.0.1:2379");
    hpack::encode(&mut block, ":path", &"/long".repeat(99));
    client.output.extend_from_slice(PREFACE);
    client.frame(HEADERS, END_HEADERS, 1, &block);
    let call = Reader::default().next_call(
        &mut client.output,
        &mut SharedStreams::new(crate::limits::GRPC_STREAMS).lock(),
    );
    assert_eq!(call.unwrap().unwrap().1.path, "/long".repeat(99));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(5_000))]

    #[test]
    fn any_frames_keep_the_count_of_unread_bytes(
        frames in vec((0..10_u8, any::<u8>(), 0..4_u32, vec(0..3_u8, 0..13)), 0..12),
    ) {
        let mut client = streams::Streams::default();
        client.output.extend_from_slice(PREFACE);
        client.frame(HEADERS, END_HEADERS, 1, &[]);
        for (kind, flags, id, content) in frames {
            client.frame(kind, flags, id, &content);
        }
        let (mut reader, mut server) = (Reader::default(), streams::Streams::default());
        while let Ok(call) = reader.next_call(&mut client.output, &mut server) {
            let unread = server.open.values().map(|stream| stream.input.len());
            prop_assert_eq!(server.unread, unread.sum::<usize>());
            if call.is_none() {
                break;
            }
        }
    }

    #[test]
    fn any_headers_are_read_or_refused(text in vec(any::<u8>(), 0..40)) {
        let path = [&[4, 0x80 | text.len() as u8][..], &text].concat();
        for block in [path, text] {
            let head = hpack::Decoder::default().decode(&block).unwrap_or_default();
            prop_assert!(head.path.len() <= 2 * block.len());
        }
    }
}
