//! `fleet [NODES GROUPS]`: simulates a very large partitioned store, and says which limit is nearest.

use raftwerk_lab::fleet::{Fleet, server};
use std::error::Error;
use std::process::ExitCode;
use std::time::Instant;

const USAGE: &str =
    "usage: fleet [NODES GROUPS]; 4 to 1000 nodes, 1 to 20000 groups (default 100 10000)";
/// Bytes a second of a link of 1 Gbit/s.
const LINK: f64 = 125e6;

fn main() -> ExitCode {
    let numbers: Result<Vec<u32>, _> = std::env::args().skip(1).map(|word| word.parse()).collect();
    let done = match numbers.as_deref() {
        Ok([]) => measure(100, 10_000),
        Ok(&[nodes @ 4..=1_000, groups @ 1..=20_000]) => measure(nodes.into(), groups),
        _ => Err(USAGE.into()),
    };
    ExitCode::from(u8::from(
        done.inspect_err(|why| eprintln!("{why}")).is_err(),
    ))
}

fn measure(nodes: u64, groups: u32) -> Result<(), Box<dyn Error>> {
    let mut fleet = Fleet::new(nodes, groups)?;
    println!("{nodes} nodes, {groups} empty groups");
    let (before, replicas) = (resident(), fleet.replicas());
    if let Some((before, after)) = before.zip(resident()) {
        let (count, size) = (
            replicas.len() as u64 / nodes,
            after.saturating_sub(before) / nodes,
        );
        println!("memory of a node: {size} KiB for the cores and stores of {count} replicas");
    }
    let (traffic, seconds) = timed(|| fleet.idle());
    println!(
        "sent by an idle node: {} messages a second, or {} shared frames to the nodes that share its ranges",
        traffic.messages / nodes,
        traffic.frames / nodes
    );
    let map = serde_json::to_vec(&fleet.view.map)?.len() as f64;
    let spread = map * (nodes - 1) as f64 / LINK;
    println!("the map: {map} bytes of JSON; {spread:.2} s to send it to all nodes at 1 Gbit/s");
    let (_, decision) = timed(|| fleet.view.place());
    println!("one round of placement: {:.1} ms", decision * 1e3);
    let leaders = fleet.kill(1)?;
    println!(
        "a node dies: its {} leaders are replaced after {} ms",
        leaders.groups,
        leaders.time / 1_000
    );
    let moves = fleet.evacuate(1)?;
    println!(
        "once it counts as dead: {} moves, one at a time, take {:.1} s, and {:.0} s more to send two maps for each",
        moves.groups,
        moves.time as f64 / 1e6,
        2.0 * spread * moves.groups as f64
    );
    let config = server();
    let mut limits = [
        (
            map / config.limits.command_bytes as f64,
            "the map, of the largest entry of a log",
        ),
        (
            spread * 1e6 / config.timing.election_min.0 as f64,
            "sending one map, of the election timeout of main",
        ),
        (
            decision * 1e6 / config.timing.heartbeat.0 as f64,
            "a round of placement, of a heartbeat interval",
        ),
        (
            seconds / nodes as f64,
            "heartbeats, of one processor core (with the simulator, without sockets)",
        ),
    ];
    limits.sort_by(|a, b| b.0.total_cmp(&a.0));
    println!("what breaks first:");
    for (share, what) in limits {
        println!("{:>7.1} %  {what}", share * 100.0);
    }
    Ok(())
}

/// The result, and the seconds that it took.
fn timed<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let begun = Instant::now();
    (work(), begun.elapsed().as_secs_f64())
}

/// The resident memory of this process in KiB, on Linux.
fn resident() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    status
        .split_once("VmRSS:")?
        .1
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}
