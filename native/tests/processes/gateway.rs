//! etcd's JSON gateway over HTTP/2.

use crate::rig::{BOUND, Fleet};
use hyper::Request;
use raftwerk_net::limits::HTTP2_REQUESTS_OF_CONNECTION;
use tokio::net::TcpStream;
use tokio::time::timeout;

#[tokio::test]
async fn one_connection_carries_many_watches_with_open_bodies() {
    let fleet = Fleet::start(1, &[]);
    fleet.leader_of(&[1]).await;
    let socket = TcpStream::connect(fleet.url(1).replace("http://", ""))
        .await
        .unwrap();
    socket.set_nodelay(true).unwrap();
    let (client, connection) = h2::client::handshake(socket).await.unwrap();
    tokio::spawn(connection);
    let mut open = Vec::new();
    for _ in 0..=HTTP2_REQUESTS_OF_CONNECTION {
        let request = Request::post(fleet.url(1) + "/v3/watch").body(()).unwrap();
        let mut client = client.clone().ready().await.unwrap();
        let (response, mut requests) = client.send_request(request, false).unwrap();
        let mut send = |json: &'static str| requests.send_data(json.into(), false).unwrap();
        send(r#"{"create_request":{"key":"aw=="}}"#);
        let mut responses = timeout(BOUND, response).await.unwrap().unwrap().into_body();
        send(r#"{"cancel_request":{}}"#);
        let mut text = String::new();
        while !text.contains("canceled") {
            let chunk = timeout(BOUND, responses.data())
                .await
                .unwrap()
                .unwrap()
                .unwrap();
            responses
                .flow_control()
                .release_capacity(chunk.len())
                .unwrap();
            text += &String::from_utf8_lossy(&chunk);
        }
        open.push((requests, responses));
    }
    let metrics = fleet
        .send(1, hyper::Method::GET, "/metrics", &[], "")
        .await
        .unwrap();
    let metrics = String::from_utf8_lossy(&metrics.body);
    let started = metrics
        .lines()
        .find(|line| line.starts_with("grpc_server_started_total"));
    assert!(started.unwrap().ends_with(&format!(" {}", open.len())));
}
