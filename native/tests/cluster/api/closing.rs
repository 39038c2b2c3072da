//! A WebSocket replies to a Close frame with a Close frame (RFC 6455, section 5.5.1).

use crate::common::Cluster;
use futures_util::{SinkExt, StreamExt};
use std::time::Duration;
use tokio::time::timeout;
use tokio_tungstenite::connect_async;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn close_frame_is_echoed() {
    let cluster = Cluster::started(2).await;
    for path in ["/v1/observe", "/v1/observe?node=2"] {
        let url = format!("{}{path}", cluster.url(1).replace("http://", "ws://"));
        let (mut socket, _) = connect_async(url).await.expect("the socket should be open");
        let close = CloseFrame {
            code: CloseCode::Normal,
            reason: "seen enough".into(),
        };
        socket
            .send(Message::Close(Some(close.clone())))
            .await
            .expect("the send should succeed");
        let response = async {
            loop {
                match socket.next().await {
                    Some(Ok(Message::Close(response))) => return response,
                    Some(Ok(_)) => {}
                    other => panic!("{path}: {other:?}"),
                }
            }
        };
        let response = timeout(Duration::from_secs(10), response)
            .await
            .expect("timed out");
        assert_eq!(response, Some(close), "{path}");
    }
}
