//! Requests that are not gRPC calls.

use super::*;
use crate::limits::HTTP2_REQUESTS_OF_CONNECTION;
use axum::http::request::Builder;

async fn send(client: &Client, request: Builder, body: &[u8]) -> Response<Vec<u8>> {
    let mut sender = client.sender.clone().ready().await.unwrap();
    let request = request.body(()).unwrap();
    let (response, mut stream) = sender.send_request(request, body.is_empty()).unwrap();
    if !body.is_empty() {
        stream
            .send_data(body.to_vec().into(), REQUEST_ENDED)
            .unwrap();
    }
    let (head, mut body) = response.await.unwrap().into_parts();
    let mut all = Vec::new();
    read(&mut body, &mut all).await;
    Response::from_parts(head, all)
}

#[tokio::test]
async fn plain_requests_reach_routes_intact() {
    let client = Client::new().await;
    // This header is larger than a frame, and is echoed back.
    let long = "~".repeat(20_000);
    for (method, content_type, path, size) in [
        ("PUT", "text/plain", "/v1/kv/a?b=c", GRPC_MESSAGE_BYTES),
        ("GET", "", "/", 0),
        ("HEAD", "", "/index.html", 0),
        ("POST", "application/json", "/v3/kv/put", 7),
        // These two only resemble a gRPC call, which needs both `POST` and gRPC's content type.
        ("POST", "application/grpc-web", "/echo", 7),
        ("PUT", "application/grpc", "/echo", 7),
    ] {
        let request = Request::builder().method(method);
        let request = request.uri(format!("http://node:7{path}"));
        let request = request
            .header("content-type", content_type)
            .header("long", &long);
        let body = vec![7; size];
        let response = send(&client, request.header("host", "other"), &body).await;
        // The server echoes the request as its route saw it, with the method and path in `target`.
        // The URL's authority has replaced the `host` header that was sent.
        let headers = response.headers();
        assert_eq!(headers["target"], format!("{method} {path}"));
        assert_eq!(headers["host"], "node:7");
        assert_eq!(headers["long"], long);
        // The route adds a `connection` header, which HTTP/2 forbids, so the server removes it.
        assert!(headers.contains_key("date") && !headers.contains_key("connection"));
        assert!(*response.body() == body, "{method} {content_type}");
    }
}

#[tokio::test]
async fn oversized_body_returns_413() {
    let client = Client::new().await;
    let body = vec![7; 2 * GRPC_MESSAGE_BYTES];
    let response = send(&client, Request::put("http://node/"), &body).await;
    assert_eq!(response.status(), 413);
}

#[tokio::test]
async fn excess_requests_queue_without_blocking_calls() {
    let mut client = Client::new().await;
    let mut responses = Vec::new();
    // Fill the connection's limit with requests that never finish.
    for _ in 0..HTTP2_REQUESTS_OF_CONNECTION {
        let request = Request::get("http://node/wait").body(()).unwrap();
        poll_fn(|context| client.sender.poll_ready(context))
            .await
            .unwrap();
        let (response, _) = client.sender.send_request(request, REQUEST_ENDED).unwrap();
        responses.push(response);
    }
    // The next request has to wait, but gRPC calls still succeed.
    let mut queued = pin!(send(&client, Request::get("http://node/"), b""));
    for _ in 0..2 {
        assert!(queued.as_mut().now_or_never().is_none());
        let (_, trailers) = client.call(NO_TOKEN, vec![]).await;
        assert_eq!(trailers["grpc-status"], GRPC_OK);
    }
    // Cancelling one of the first requests lets the queued one run.
    drop(responses.pop());
    assert_eq!(queued.await.status(), 200);
}
