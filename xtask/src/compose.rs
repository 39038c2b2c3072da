//! `cargo xtask compose`: runs the tutorial in `docs/operate/containers.md` against `compose.yaml`.
//! While a client writes, the cluster is split into ranges, grows, is backed up, loses two nodes,
//! is recovered and is merged again.
//!
//! The test uses its own Compose project and image, and removes both at the end. It needs the ports
//! that `compose.yaml` publishes.

mod client;
mod project;

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::image;
use crate::steps::Outcome;
use crate::workspace::{Workspace, run_checked};
use client::Client;
use project::{Project, endpoints, wait_until};

/// The range names. Each is also the prefix of the keys that the client writes to that range.
const RANGES: [&str; 4] = ["apps", "jobs", "orders", "users"];

/// The `compose` test step, which is skipped without Docker.
pub fn check(workspace: &Workspace) -> Result<Outcome> {
    if let Err(err) = project::find_docker(workspace) {
        return Ok(Outcome::Skipped(err.to_string()));
    }
    run(workspace, None).map(|()| Outcome::Passed)
}

/// The `compose-sequences` test step, which runs `tests/containers` and the container guides. It is
/// skipped without Docker.
pub fn check_sequences(workspace: &Workspace) -> Result<Outcome> {
    const IMAGE: &str = "raftwerk-sequences";
    if let Err(err) = project::find_docker(workspace) {
        return Ok(Outcome::Skipped(err.to_string()));
    }
    let binary = image::static_binary(workspace)?;
    image::build(workspace, &binary, IMAGE)?;
    let mut python = workspace.command("python3");
    python.args(["-B", "tests/containers/run.py", "--image", IMAGE]);
    run_checked(&mut python)?;
    let mut guides = workspace.command("python3");
    guides.args(["-B", "tests/guides/containers.py", IMAGE]);
    run_checked(guides.arg(binary))?;
    Ok(Outcome::Passed)
}

/// Runs the scenario with the given binary, or builds the image's static binary.
pub fn run(workspace: &Workspace, binary: Option<&Path>) -> Result<()> {
    project::find_docker(workspace)?;
    let binary = match binary {
        Some(binary) => std::path::absolute(binary)?,
        None => image::static_binary(workspace)?,
    };
    let project = Project::build(workspace, &binary)?;
    let backup = workspace.target.join("xtask/compose.backup");
    let result = run_scenario(&project, &binary, &backup);
    if result.is_err() {
        project.run_verbose("logs --tail 30")?;
    }
    result
}

/// Runs the scenario, and checks that no acknowledged write is lost except by the forced recovery.
fn run_scenario(project: &Project, binary: &Path, backup: &Path) -> Result<()> {
    // Start three nodes and a client, and split the keys into four ranges.
    project.grow_to(3)?;
    let client = Client::start(binary, endpoints(3));
    client.wait_for_writes(1_000)?;

    let splits = [
        // `..` means all keys. Each split then moves the keys from a letter on to a new range.
        "range add apps ..",
        "range split apps j --new jobs",
        "range split jobs o --new orders",
        "range split orders u --new users",
    ];
    migrate_keys(project, &client, &splits)?;

    // Add two nodes, and wait until the replicas are rebalanced. Compose restarts the existing
    // containers for that, so writes may fail meanwhile.
    client.allow_failures_in(&RANGES.map(String::from));
    project.grow_to(5)?;
    client.allow_failures_in(&[]);
    client.set_endpoints(endpoints(5));
    wait_until("all five nodes hold replicas, and none moves", || {
        let ranges = ranges(project)?;
        let holders = BTreeSet::from_iter(ranges.iter().flat_map(replica_nodes));
        let is_stable = ranges.iter().all(|range| range["moving"] == 0);
        Ok(holders.len() == 5 && is_stable)
    })?;
    project.raftwerk("range list")?;

    // Take a backup, then destroy two nodes and recover the ranges that lost their quorum.
    let saved = client.acknowledged();
    project.backup(backup)?;

    let at_risk = lose_and_recover(project, &client)?;
    client.wait_for_writes(100)?;

    // Merge all ranges back into `main`, and look for lost writes.
    let merges = [
        "range merge users orders",
        "range merge orders jobs",
        "range merge jobs apps",
        "range remove apps",
    ];
    migrate_keys(project, &client, &merges)?;
    project.raftwerk("status --check")?;

    let acknowledged = client.stop()?;
    let lost = missing(project, &acknowledged)?;
    let count = lost.len();
    let total = acknowledged.len();
    let at_risk_count = at_risk.len();
    let unexpected = Vec::from_iter(lost.difference(&at_risk));
    ensure!(
        unexpected.is_empty(),
        "these writes are lost: {unexpected:?}"
    );

    // Restore the backup into a new cluster.
    project.run_verbose("down --volumes --timeout 0")?;
    project.grow_to(3)?;
    project.restore(backup)?;
    let not_restored = missing(project, &saved)?;
    ensure!(not_restored.is_empty(), "the backup lacks {not_restored:?}");
    ensure!(ranges(project)?.len() == RANGES.len(), "ranges are missing");
    println!(
        "{count} of {total} acknowledged writes are lost. The recovery was allowed to lose {at_risk_count}. \
         The backup restores all {} from before it.",
        saved.len()
    );
    Ok(())
}

/// Runs commands that migrate keys, and checks that the client makes progress during and after them.
fn migrate_keys(project: &Project, client: &Client, commands: &[&str]) -> Result<()> {
    let before = client.acknowledged().len();
    for command in commands {
        project.raftwerk(command)?;
    }
    let writes = client.acknowledged().len() - before;
    println!("{writes} writes were acknowledged during these commands.");
    ensure!(
        writes >= commands.len(),
        "the client was blocked by {commands:?}"
    );
    client.wait_for_writes(100)
}

/// Destroys the leader of `orders` and one of its followers, and recovers each range that lost its
/// quorum. Returns the acknowledged keys that the surviving replicas may not have received.
fn lose_and_recover(project: &Project, client: &Client) -> Result<BTreeSet<String>> {
    let mut victims = Vec::new();
    let mut safe_keys = BTreeSet::new();
    let mut ranges_without_quorum = Vec::new();
    let containers = project.containers()?;
    // Pick the nodes to destroy, and find the ranges that will have only one replica left. Start
    // over if the placement changes meanwhile.
    wait_until("no replica moves while the survivors are queried", || {
        let placement = ranges(project)?;
        let leader = leader(project, "orders")?;
        let orders = placement.iter().find(|range| range["name"] == "orders");
        victims = replica_nodes(orders.context("there is no range orders")?);
        // The victims are the leader, which sorts first, and one follower.
        victims.sort_by_key(|node| *node != leader);
        victims.truncate(2);
        safe_keys = client.acknowledged();
        ranges_without_quorum = Vec::new();
        for range in &placement {
            let mut survivors = replica_nodes(range);
            survivors.retain(|node| !victims.contains(node));
            if let ([survivor], Some(name)) = (&survivors[..], range["name"].as_str()) {
                // Read from the sole survivor. A follower read waits until the replica has all
                // writes that were acknowledged earlier, so none of `safe_keys` can be lost.
                let read = format!("list --range {name} --read follower --limit 1");
                project.exec_in(&containers[survivor], &read)?;
                ranges_without_quorum.push(name.to_string());
            }
        }
        Ok(placement.iter().all(|range| range["moving"] == 0) && ranges(project)? == placement)
    })?;
    client.allow_failures_in(&ranges_without_quorum);
    project.destroy(victims.iter().map(|node| &containers[node]))?;
    // The surviving replicas are known to have `safe_keys`. Any other acknowledged key may be lost,
    // but only if its range has lost its quorum. Each key starts with the name of its range.
    let mut at_risk = &client.acknowledged() - &safe_keys;
    at_risk.retain(|key| {
        ranges_without_quorum
            .iter()
            .any(|range| key.starts_with(range))
    });

    wait_until("`status` suggests the recovery command", || {
        let status = project.status()?;
        let suggests_recovery = |range| status.contains(&format!("range recover {range}"));
        Ok(ranges_without_quorum.iter().all(suggests_recovery))
    })?;
    project.raftwerk("range list")?;
    // Groups that kept their quorum still accept writes.
    project.raftwerk("put /skydns/local/story {}")?;
    for range in &ranges_without_quorum {
        project.raftwerk(&format!("range recover {range} --save-to /data --yes"))?;
    }
    client.allow_failures_in(&[]);
    for node in victims {
        project.raftwerk(&format!("drain {node}"))?;
        project.raftwerk(&format!("member remove {node}"))?;
    }
    Ok(at_risk)
}

fn ranges(project: &Project) -> Result<Vec<Value>> {
    let view = project.json("range list")?;
    let ranges = view["map"]["ranges"].as_array();
    ranges.cloned().context("`range list` has no ranges")
}

fn replica_nodes(range: &Value) -> Vec<u64> {
    let replicas = range["replicas"].as_array().into_iter().flatten();
    Vec::from_iter(replicas.filter_map(|replica| replica["node"].as_u64()))
}

fn leader(project: &Project, name: &str) -> Result<u64> {
    let view = project.json("range list")?;
    // `figures` has the statistics of each range. A leader of 0 means that there is none.
    let mut stats = view["figures"].as_array().into_iter().flatten();
    let range = stats.find(|range| range["name"] == name);
    let leader = range.and_then(|range| range["leader"].as_u64());
    let leader = leader.filter(|node| *node > 0);
    leader.with_context(|| format!("range {name} has no leader"))
}

/// Returns the subset of `keys` that the cluster lacks. Each key's expected value is the key itself.
fn missing(project: &Project, keys: &BTreeSet<String>) -> Result<BTreeSet<String>> {
    let mut missing = keys.clone();
    let mut command = "list --limit 1000".to_string();
    loop {
        let page = project.json(&command)?;
        for item in page["items"].as_array().into_iter().flatten() {
            if item["key"] == item["value"] {
                missing.remove(item["key"].as_str().unwrap_or_default());
            }
        }
        match page["next"].as_str() {
            Some(next) => command = format!("list --limit 1000 --next {next}"),
            None => return Ok(missing),
        }
    }
}
