//! A noisy-neighbor benchmark. It measures a well-behaved client, first alone and then
//! alongside abusive ones. All clients use every node and every API.

mod client;
mod link;
mod workloads;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::{join_all, try_join_all};
use serde_json::{Value, json};
use tokio::time::{sleep_until, timeout};

use crate::latencies::report;
use crate::secure;
use client::{Api, Client, Operation};
use workloads::{Counts, Workload};

/// The well-behaved client's request interval. It does not wait for responses, because a long stall
/// would then delay only one request and not show in the p99.
const WELL_BEHAVED_PERIOD: Duration = Duration::from_millis(5);

/// A well-behaved request that takes longer counts as an error.
const WELL_BEHAVED_TIMEOUT: Duration = Duration::from_secs(5);

/// The nodes, the APIs to use, and a root token.
#[derive(Clone)]
struct Cluster {
    nodes: Vec<SocketAddr>,
    apis: Vec<Api>,
    token: String,
}

impl Cluster {
    /// The node and API for a client number. Consecutive numbers cycle through all combinations.
    fn node_and_api(&self, number: usize) -> (SocketAddr, Api) {
        let api = self.apis[number / self.nodes.len() % self.apis.len()];
        (self.nodes[number % self.nodes.len()], api)
    }

    async fn client(&self, number: usize) -> Result<Client> {
        let (node, api) = self.node_and_api(number);
        Client::new(node, api, &self.token).await
    }
}

/// Runs the benchmark. It needs a new cluster, on which it enables authentication.
pub async fn run(
    nodes: &[SocketAddr],
    workloads: &str,
    apis: &str,
    time: Duration,
) -> Result<Value> {
    let workloads = workloads.split(',').map(Workload::named);
    let workloads: Vec<Workload> = workloads.collect::<Result<_>>()?;
    let cluster = Cluster {
        nodes: nodes.to_vec(),
        apis: apis.split(',').map(Api::named).collect::<Result<_>>()?,
        token: secure::enable_authentication(secure::connect(nodes[0]).await?, "root").await?,
    };
    workloads::store_list(&cluster.client(0).await?).await?;
    // One well-behaved client per combination of node and API.
    let pairs = 0..nodes.len() * cluster.apis.len();
    let well_behaved = try_join_all(pairs.map(|number| cluster.client(number))).await?;
    // Warm up while the nodes finish storing the list.
    run_well_behaved(&well_behaved, time / 10).await?;
    let alone = run_well_behaved(&well_behaved, time / 2).await?;
    ensure!(
        alone["errors"] == 0,
        "errors without abusive clients: {alone}"
    );

    // The abusive clients get their own thread, so that they cannot delay the well-behaved client's
    // tasks. It ends with the process.
    let counts = Counts::default();
    let shared = counts.clone();
    let abusive =
        std::thread::spawn(|| crate::on_this_thread(workloads::run(workloads, cluster, shared)));
    let under_load = run_well_behaved(&well_behaved, time).await?;
    // The abusive clients run forever, so a finished thread means an error.
    if abusive.is_finished() {
        abusive
            .join()
            .ok()
            .context("an abusive client has panicked")??;
    }
    // `alone` and `beside` are the well-behaved client's results without and with the abusive
    // clients. `rude` counts the abusive clients' requests. Scripts read these field names.
    Ok(json!({"alone": alone, "beside": under_load, "rude": counts.report()}))
}

/// Alternates between writing and reading a key through each client, at a fixed rate.
async fn run_well_behaved(clients: &[Client], time: Duration) -> Result<Value> {
    let started_at = Instant::now();
    let count = time.div_duration_f64(WELL_BEHAVED_PERIOD) as usize;
    let requests = (0..count).map(async |number| {
        sleep_until((started_at + WELL_BEHAVED_PERIOD * number as u32).into()).await;
        // Requests go to the clients in turn: one pass of writes, and then one pass of reads.
        let operation = match number / clients.len() % 2 {
            0 => Operation::Put("normal", 256),
            _ => Operation::List("normal"),
        };
        let sent = Instant::now();
        let outcome = timeout(
            WELL_BEHAVED_TIMEOUT,
            clients[number % clients.len()].send(operation),
        )
        .await;
        let outcome = outcome.context("timed out").flatten();
        (sent.elapsed(), outcome.err())
    });
    let (latencies, errors): (Vec<_>, Vec<_>) = join_all(requests).await.into_iter().unzip();
    let errors = Vec::from_iter(errors.into_iter().flatten());
    let mut result = report(latencies, time)?;
    result["errors"] = errors.len().into();
    result["first_error"] = errors.first().map(|error| format!("{error:#}")).into();
    Ok(result)
}
