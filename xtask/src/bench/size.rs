//! `cargo xtask bench size`: what a node costs with ten million keys, beside one with 100,000.

mod nodes;

use std::iter::zip;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;

use super::clients::{Clients, drive};
use super::{Run, rude};
use crate::chart::grouped;
use crate::page::Table;
use nodes::{Node, Nodes, Order, PATIENCE};

/// Time between two looks at a node.
const LOOK: Duration = Duration::from_millis(100);

/// Writes are counted for at least this long.
const SHORTEST: Duration = Duration::from_secs(20);

const MIB: f64 = (1 << 20) as f64;

/// The cells of a column, each behind the name of its row.
type Column = Vec<(&'static str, String)>;

/// Measures some rows, at a cluster with this many keys.
type Step<'a> = dyn Fn(&mut Nodes, f64) -> Result<Column> + 'a;

pub fn run(run: &Run) -> Result<()> {
    let clients = Clients::build(run)?;
    let small = measure(run, &clients, 100_000)?;
    let large = measure(run, &clients, if run.quick { 200_000 } else { 10_000_000 })?;
    let mut table = Table::new(small[0].0, &[&small[0].1, &large[0].1]);
    let mut rows = json!({});
    for (at, ((name, small), (_, large))) in zip(small, large).enumerate() {
        rows[name] = json!([small, large]);
        if at > 0 {
            table.row(name, &[small, large]);
        }
    }
    let text = format!("\n\n{table}");
    run.publish("## Large stores", &text, json!({ "rows": rows }))
}

fn measure(run: &Run, clients: &Clients, keys: u64) -> Result<Column> {
    let mut column = vec![("keys", grouped(keys))];
    let rude = |nodes: &mut Nodes, _| be_rude(nodes, clients);
    let clusters: [(Order, &[&Step]); 2] = [
        (
            Order::Ascending,
            &[&overwrite, &restart, &catch_up, &fall_behind, &rude],
        ),
        (
            Order::Scattered,
            &[&restart_after_bulk_load, &restart_with_longest_log],
        ),
    ];
    for (order, steps) in clusters {
        let mut nodes = Nodes::start(run)?;
        nodes.fill(keys, order)?;
        for step in steps {
            let cells = step(&mut nodes, keys as f64)?;
            for (name, cell) in &cells {
                eprintln!("{} keys: {name}: {cell}", grouped(keys));
            }
            column.extend(cells);
        }
    }
    Ok(column)
}

fn whole(number: f64) -> String {
    grouped(number.round() as u64)
}

fn ratio(one: f64, other: f64) -> String {
    format!("{:.2}", one / other)
}

/// The counters of a node at the end of a snapshot.
struct Mark {
    at: Instant,
    writes: f64,
    disk_bytes: f64,
}

/// Looks at a node until it has finished a snapshot. Adds its resident memory at each look.
fn next_snapshot(node: &Node, resident: &mut Vec<f64>) -> Result<Mark> {
    let before = node.metric("snapshots_taken_total")?;
    while node.metric("snapshots_taken_total")? == before {
        resident.push(node.memory("VmRSS:")?);
        sleep(LOOK);
    }
    Ok(Mark {
        at: Instant::now(),
        writes: node.metric("proposals_total")?,
        disk_bytes: node.disk_bytes()?,
    })
}

fn overwrite(nodes: &mut Nodes, keys: f64) -> Result<Column> {
    let (load, node) = (nodes.load(None)?, &nodes.all[0]);
    // From the end of one snapshot to the end of another, so that rare ones count fully.
    let (first, mut samples) = (next_snapshot(node, &mut Vec::new())?, Vec::new());
    let mut last = next_snapshot(node, &mut samples)?;
    while last.at - first.at < SHORTEST {
        last = next_snapshot(node, &mut samples)?;
    }
    // The log that the snapshot covers is freed afterwards.
    sleep(Duration::from_secs(3));
    let pause = load.longest_pause()?;
    samples.sort_by(f64::total_cmp);
    let (resident, peak) = (samples[samples.len() / 2], node.memory("VmHWM:")?);
    let (writes, seconds) = (
        last.writes - first.writes,
        (last.at - first.at).as_secs_f64(),
    );
    let disk_bytes = last.disk_bytes - first.disk_bytes;
    let history = node.metric("store_history_bytes")?;
    Ok(vec![
        ("writes/s", whole(writes / seconds)),
        ("disk bytes per write", whole(disk_bytes / writes)),
        ("longest pause, ms", pause.as_millis().to_string()),
        ("resident memory, MiB", whole(resident / MIB)),
        ("history (accounted size), MiB", whole(history / MIB)),
        ("resident bytes per key", whole(resident / keys)),
        ("peak / resident memory", ratio(peak, resident)),
    ])
}

fn restart(nodes: &mut Nodes, keys: f64) -> Result<Column> {
    let rows = [
        "restart: time to the first read, s",
        "restart: entries after the snapshot",
        "restart: resident bytes per key",
        "restart: peak / resident memory",
    ];
    Ok(zip(rows, measure_restart(nodes, keys)?).collect())
}

fn restart_after_bulk_load(nodes: &mut Nodes, keys: f64) -> Result<Column> {
    let rows = [
        "restart after a bulk load: time to the first read, s",
        "restart after a bulk load: transactions after the snapshot",
    ];
    Ok(zip(rows, measure_restart(nodes, keys)?).collect())
}

/// Kills the node under load, just before a snapshot would let it trim its log.
fn restart_with_longest_log(nodes: &mut Nodes, keys: f64) -> Result<Column> {
    let (load, began) = (nodes.load(None)?, Instant::now());
    next_snapshot(&nodes.all[0], &mut Vec::new())?;
    while !nodes.is_finishing_snapshot()? {
        ensure!(began.elapsed() < 2 * PATIENCE, "the node takes no snapshot");
        sleep(Duration::from_millis(5));
    }
    drop(load);
    let rows = [
        "restart before a snapshot: time to the first read, s",
        "restart before a snapshot: entries after the previous one",
        "restart before a snapshot: resident bytes per key",
        "restart before a snapshot: peak / resident memory",
    ];
    Ok(zip(rows, measure_restart(nodes, keys)?).collect())
}

/// Returns the seconds taken, the entries replayed, the resident bytes per key and the peak ratio.
fn measure_restart(nodes: &mut Nodes, keys: f64) -> Result<[String; 4]> {
    let node = &nodes.all[0];
    let entries = node.metric("log_last_index")? - node.metric("snapshot_index")?;
    let seconds = nodes.restart()?.as_secs_f64();
    let node = &nodes.all[0];
    let (resident, peak) = (node.memory("VmRSS:")?, node.memory("VmHWM:")?);
    Ok([
        format!("{seconds:.1}"),
        whole(entries),
        whole(resident / keys),
        ratio(peak, resident),
    ])
}

fn catch_up(nodes: &mut Nodes, _: f64) -> Result<Column> {
    let (load, began) = (nodes.load(Some(5_000))?, Instant::now());
    nodes.join();
    let (old, new) = (&nodes.all[0], &nodes.all[1]);
    let (term, resident) = (old.metric("term")?, old.memory("VmRSS:")?);
    let mut committed = old.metric("commit_index")?;
    // It has caught up when it has applied what was committed one look before.
    while !new
        .metric("applied_index")
        .is_ok_and(|applied| applied >= committed)
    {
        ensure!(began.elapsed() < PATIENCE, "the new node does not catch up");
        committed = old.metric("commit_index")?;
        sleep(LOOK);
    }
    let (seconds, pause) = (began.elapsed().as_secs_f64(), load.longest_pause()?);
    let loaded = ratio(new.memory("VmHWM:")?, new.memory("VmRSS:")?);
    Ok(vec![
        ("new node: time to catch up, s", format!("{seconds:.1}")),
        (
            "new node: longest write pause, ms",
            pause.as_millis().to_string(),
        ),
        ("new node: elections", whole(old.metric("term")? - term)),
        ("new node: peak / resident memory", loaded),
        (
            "new node: leader's peak / prior memory",
            ratio(old.memory("VmHWM:")?, resident),
        ),
    ])
}

/// The new node stands still until the leader's log has left it behind, and then gets a snapshot.
fn fall_behind(nodes: &mut Nodes, _: f64) -> Result<Column> {
    let (leader, learner) = (&nodes.all[0], &nodes.all[1]);
    let installed = learner.metric("snapshots_installed_total")?;
    let (resident, applied) = (learner.memory("VmRSS:")?, learner.metric("applied_index")?);
    learner.signal("STOP")?;
    let (load, began) = (nodes.load(None)?, Instant::now());
    // The buffers of its sockets hold some entries, and the log keeps some from before a snapshot.
    while leader.metric("snapshot_index")? < applied + 200_000.0 {
        ensure!(began.elapsed() < PATIENCE, "the log is not trimmed");
        sleep(LOOK);
    }
    drop(load);
    learner.signal("CONT")?;
    while !learner
        .metric("snapshots_installed_total")
        .is_ok_and(|now| now > installed)
    {
        ensure!(began.elapsed() < PATIENCE, "the node gets no snapshot");
        sleep(LOOK);
    }
    let peak = ratio(learner.memory("VmHWM:")?, resident);
    Ok(vec![("lagging node: peak / prior memory", peak)])
}

/// This comes last, since it enables users.
fn be_rude(nodes: &mut Nodes, clients: &Clients) -> Result<Column> {
    nodes.kill_last();
    let load = format!("rude {},crowd grpc,gateway,http 8", rude::ALL);
    let result = drive(clients.command(&nodes.all[0].address.to_string(), &load))?;
    let rows = [
        ("overload: baseline p99, ms", "/alone/p99_ms"),
        ("overload: p50, ms", "/beside/p50_ms"),
        ("overload: p99, ms", "/beside/p99_ms"),
        ("overload: errors", "/beside/errors"),
    ];
    let cell = |(name, place)| Ok((name, rude::cell(&result, place)?));
    rows.into_iter().map(cell).collect()
}
