//! `cargo xtask compose`: the life of a cluster in the containers of `compose.yaml`, as `docs/operate/containers.md`
//! tells it. One group is split, grows, is backed up, loses two nodes, is recovered and is merged again,
//! while a client writes.
//!
//! The check has a project and an image of its own, and removes both at the end.

mod client;
mod project;

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::image;
use crate::steps::Outcome;
use crate::workspace::Workspace;
use client::Client;
use project::{Project, until};

/// Each range holds the keys of the client that begin with its name.
const RANGES: [&str; 4] = ["apps", "jobs", "orders", "users"];

/// The step `compose`.
pub fn check(workspace: &Workspace) -> Result<Outcome> {
    if let Err(why) = project::find_docker(workspace) {
        return Ok(Outcome::Skipped(why.to_string()));
    }
    run(workspace, None).map(|()| Outcome::Passed)
}

/// Tells the story with this program, or with the static one of the image.
pub fn run(workspace: &Workspace, program: Option<&Path>) -> Result<()> {
    project::find_docker(workspace)?;
    let program = match program {
        Some(program) => std::path::absolute(program)?,
        None => image::program(workspace)?,
    };
    let project = Project::build(workspace, &program)?;
    let backup = workspace.target.join("xtask/compose.backup");
    let told = tell(&project, &program, &backup);
    if told.is_err() {
        project.show("logs --tail 30")?;
    }
    told
}

fn tell(project: &Project, program: &Path, backup: &Path) -> Result<()> {
    project.grow_to(3)?;
    let client = Client::start(program, project.endpoints()?);
    client.go_on(1_000)?;

    let splits = [
        "range add apps ..",
        "range split apps j --new jobs",
        "range split jobs o --new orders",
        "range split orders u --new users",
    ];
    hand_over(project, &client, &splits)?;

    project.grow_to(5)?;
    client.turn_to(project.endpoints()?);
    until("all five nodes hold replicas, and none moves", || {
        let ranges = ranges(project)?;
        let holders = BTreeSet::from_iter(ranges.iter().flat_map(nodes));
        let at_rest = ranges.iter().all(|range| range["moving"] == 0);
        Ok(holders.len() == 5 && at_rest)
    })?;
    project.raftwerk("range list")?;

    let saved = client.acknowledged();
    project.backup(backup)?;

    let at_risk = lose_and_recover(project, &client)?;
    client.go_on(100)?;

    let merges = [
        "range merge users orders",
        "range merge orders jobs",
        "range merge jobs apps",
        "range remove apps",
    ];
    hand_over(project, &client, &merges)?;
    project.raftwerk("status --check")?;

    let acknowledged = client.stop()?;
    let lost = missing(project, &acknowledged)?;
    let (count, all, risked) = (lost.len(), acknowledged.len(), at_risk.len());
    let unexcused = Vec::from_iter(lost.difference(&at_risk));
    ensure!(unexcused.is_empty(), "these writes are lost: {unexcused:?}");

    project.show("down --volumes --timeout 0")?;
    project.grow_to(3)?;
    project.restore(backup)?;
    let lacking = missing(project, &saved)?;
    ensure!(lacking.is_empty(), "the backup lacks {lacking:?}");
    ensure!(ranges(project)?.len() == RANGES.len(), "ranges are missing");
    println!(
        "{count} of {all} acknowledged writes are lost. The recovery was allowed to lose {risked}. \
         The backup restores all {} from before it.",
        saved.len()
    );
    Ok(())
}

/// Runs commands that move keys. The client has to get writes through meanwhile, and afterwards.
fn hand_over(project: &Project, client: &Client, lines: &[&str]) -> Result<()> {
    let before = client.acknowledged().len();
    for line in lines {
        project.raftwerk(line)?;
    }
    let writes = client.acknowledged().len() - before;
    println!("{writes} writes were acknowledged during these commands.");
    ensure!(writes >= lines.len(), "the client was held up by {lines:?}");
    client.go_on(100)
}

/// Destroys the leader of `orders` and one of its followers, and recovers each range that was on both.
/// Returns the acknowledged keys of those ranges that their survivors were not known to have.
fn lose_and_recover(project: &Project, client: &Client) -> Result<BTreeSet<String>> {
    let mut lost = Vec::new();
    let mut safe = BTreeSet::new();
    let mut stopped = Vec::new();
    let containers = project.containers()?;
    until("no replica moves while the survivors are asked", || {
        let before = ranges(project)?;
        let leader = leader(project, "orders")?;
        let orders = before.iter().find(|range| range["name"] == "orders");
        lost = nodes(orders.context("there is no range orders")?);
        lost.sort_by_key(|node| *node != leader);
        lost.truncate(2);
        (safe, stopped) = (client.acknowledged(), Vec::new());
        for range in &before {
            let mut left = nodes(range);
            left.retain(|node| !lost.contains(node));
            if let ([survivor], Some(name)) = (&left[..], range["name"].as_str()) {
                // A node answers this only when it has every write that was acknowledged before.
                let read = format!("list --range {name} --read follower --limit 1");
                project.ask_in(&containers[survivor], &read)?;
                stopped.push(name.to_string());
            }
        }
        Ok(before.iter().all(|range| range["moving"] == 0) && ranges(project)? == before)
    })?;
    client.excuse(&stopped);
    project.destroy(lost.iter().map(|node| &containers[node]))?;
    let mut at_risk = &client.acknowledged() - &safe;
    at_risk.retain(|key| stopped.iter().any(|range| key.starts_with(range)));

    until("`status` names the remedy", || {
        let said = project.status()?;
        let names = |range| said.contains(&format!("range recover {range}"));
        Ok(stopped.iter().all(names))
    })?;
    project.raftwerk("range list")?;
    // The other groups work meanwhile.
    project.raftwerk("put /skydns/local/story {}")?;
    for range in &stopped {
        project.raftwerk(&format!("range recover {range} --save-to /data --yes"))?;
    }
    client.excuse(&[]);
    for node in lost {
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

fn nodes(range: &Value) -> Vec<u64> {
    let replicas = range["replicas"].as_array().into_iter().flatten();
    Vec::from_iter(replicas.filter_map(|replica| replica["node"].as_u64()))
}

fn leader(project: &Project, name: &str) -> Result<u64> {
    let view = project.json("range list")?;
    let mut figures = view["figures"].as_array().into_iter().flatten();
    let range = figures.find(|range| range["name"] == name);
    let leader = range.and_then(|range| range["leader"].as_u64());
    let leader = leader.filter(|node| *node > 0);
    leader.with_context(|| format!("range {name} has no leader"))
}

/// Those of the keys that the cluster lacks. The value of each is the key itself.
fn missing(project: &Project, keys: &BTreeSet<String>) -> Result<BTreeSet<String>> {
    let (mut missing, mut line) = (keys.clone(), "list --limit 1000".to_string());
    loop {
        let page = project.json(&line)?;
        for item in page["items"].as_array().into_iter().flatten() {
            if item["key"] == item["value"] {
                missing.remove(item["key"].as_str().unwrap_or_default());
            }
        }
        match page["next"].as_str() {
            Some(next) => line = format!("list --limit 1000 --next {next}"),
            None => return Ok(missing),
        }
    }
}
