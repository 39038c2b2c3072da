//! `/readyz`.

use crate::rig::{Rig, problem};
use crate::wait::wait_for;
use axum::http::Method;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_majority_is_alive_but_not_ready() {
    let get =
        async |rig: &Rig, node, path| rig.send(node, Method::GET, path, &[], b"").await.unwrap();
    let mut rig = Rig::started(2).await;
    for node in [1, 2] {
        let is_ready = async || get(&rig, node, "/readyz").await.status == 200;
        wait_for("the node is ready", is_ready).await;
    }
    rig.stop(2).await;
    assert_eq!(problem(&get(&rig, 1, "/readyz").await).status, 503);
    assert_eq!(get(&rig, 1, "/healthz").await.status, 200);
}
