//! `/readyz`.

use crate::common::{Cluster, problem, wait_for};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_majority_is_alive_but_not_ready() {
    let get = async |cluster: &Cluster, node, path| cluster.client(node).get(path).await;
    let mut cluster = Cluster::started(2).await;
    for node in [1, 2] {
        let is_ready = async || get(&cluster, node, "/readyz").await.status == 200;
        wait_for("the node is ready", is_ready).await;
    }
    cluster.stop(2).await;
    assert_eq!(problem(&get(&cluster, 1, "/readyz").await).status, 503);
    assert_eq!(get(&cluster, 1, "/healthz").await.status, 200);
}
