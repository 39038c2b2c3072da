//! `cargo xtask bench interfaces`: measures the CPU time and disk writes of the CLI, the HTTP API,
//! the JSON gateway, DNS and light loads, on a small and a large store.

mod operations;
mod store;

use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;

use super::clients::run_load_generator;
use super::cluster::{Servers, System, children_cpu_micros};
use super::server::bench;
use super::spread::rounded;
use super::{Run, number};
use crate::chart::grouped;
use crate::report::Table;
use crate::setup::{self, EtcdProgram};
use operations::{Kind, OPERATIONS};
use store::{PUTS_PER_TXN, Store};

/// The label of each light load, its requests per second, and its percentage of reads.
const LIGHT_LOADS: [(&str, u32, u32); 6] = [
    ("idle", 0, 0),
    ("1 write/s", 1, 0),
    ("10 writes/s", 10, 0),
    ("100 writes/s", 100, 0),
    ("100 reads/s", 100, 100),
    ("1,000 requests/s, 80% reads", 1_000, 80),
];

/// etcd commits to its database up to 100 ms after it has responded to a write.
const DEFERRED_WRITES: Duration = Duration::from_millis(150);

/// CPU time in milliseconds, and kilobytes written to disk.
type Cost = [f64; 2];

/// A label, and the costs of Raftwerk and of etcd, if it has the interface.
type Row = (String, Vec<Cost>);

pub fn run(run: &Run) -> Result<()> {
    setup::require(run.workspace, &[setup::LINUX, setup::ETCD, setup::DIG])?;
    let etcdctl = EtcdProgram::etcdctl(run.workspace)?;
    let servers = Servers::with_etcd(run)?;
    let (sizes, repeat_for, load_seconds) = match run.quick {
        true => ([1_000, 10_000], Duration::from_millis(200), 1),
        false => ([10_000, 100_000], Duration::from_secs(1), 10),
    };
    let mut headings = Vec::new();
    let mut results = Vec::new();
    for keys in sizes {
        let stores = |nodes| {
            let start = |system| Store::start(&etcdctl.path, &servers, system, nodes, keys);
            anyhow::Ok([start(System::Raftwerk)?, start(System::Etcd)?])
        };
        let single_nodes = stores(1)?;
        let mut rows = measure_operations(&single_nodes, repeat_for)?;
        rows.push(measure_many_users(single_nodes, run.quick, repeat_for)?);
        rows.extend(measure_light_loads(&servers, &stores(3)?, load_seconds)?);
        results.push(rows);
        let cpu_heading = format!("{} keys: CPU, ms", grouped(keys as u64));
        headings.extend([cpu_heading, "ratio".into(), "disk, kB".into()]);
    }
    let etcd = &servers.etcd().version;
    let mut table = Table::new("Raftwerk / etcd", &headings);
    for ((label, small), (_, large)) in results[0].iter().zip(&results[1]) {
        table.row(label, &[cells(small), cells(large)].concat());
    }
    let columns = ["cpu_ms", "disk_kb"];
    let result = json!({
        "etcd": etcd,
        "etcdctl": etcdctl.version,
        "keys": sizes,
        "columns": columns,
        "results": results,
    });
    run.publish(
        "## Interfaces",
        &format!(" etcd {etcd}, etcdctl {}.\n\n{table}", etcdctl.version),
        result,
    )
}

fn measure_operations(stores: &[Store; 2], repeat_for: Duration) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for (label, kind, operation) in OPERATIONS {
        let systems = if kind == Kind::Dns { 1 } else { 2 };
        let costs = stores[..systems].iter().map(|store| {
            measure_operation(store, kind, operation, repeat_for)
                .map_err(|err| err.context(format!("{label} failed on {:?}", store.system)))
        });
        rows.push(report(label.to_owned(), costs.collect::<Result<_>>()?));
    }
    Ok(rows)
}

/// The cost of a transaction whose every put is checked against many permissions.
fn measure_many_users(stores: [Store; 2], quick: bool, repeat_for: Duration) -> Result<Row> {
    let [users, permissions] = if quick { [300, 100] } else { [3_000, 1_000] };
    let mut costs = Vec::new();
    for mut store in stores {
        let prefix = store.log_in_among(users, permissions)?;
        let key = |index| format!("{prefix}{index}");
        let txn = |store: &Store| store.put_all(PUTS_PER_TXN, key, &store.text.value);
        costs.push(measure_operation(&store, Kind::Http, txn, repeat_for)?);
    }
    let [users, permissions] = [users, permissions].map(|count| grouped(count as u64));
    let label =
        format!("gateway: {PUTS_PER_TXN} puts, with {users} users and {permissions} permissions");
    Ok(report(label, costs))
}

/// The mean cost of an operation, which is repeated until `repeat_for` has passed.
fn measure_operation(
    store: &Store,
    kind: Kind,
    operation: impl Fn(&Store) -> Result<()>,
    repeat_for: Duration,
) -> Result<Cost> {
    let client_before = children_cpu_micros()?;
    let before = usage(store)?;
    let started = Instant::now();
    let mut count = 0.0;
    while count == 0.0 || (kind != Kind::CliOnce && started.elapsed() < repeat_for) {
        operation(store)?;
        count += 1.0;
    }
    sleep(DEFERRED_WRITES);
    let mut after = usage(store)?;
    if matches!(kind, Kind::Cli | Kind::CliOnce) {
        after[0] += (children_cpu_micros()? - client_before) / 1e3;
    }
    Ok(growth(before, after, count))
}

/// The cost per second of each light load. Both clusters mostly wait, so they run side by side.
fn measure_light_loads(servers: &Servers, stores: &[Store; 2], seconds: u32) -> Result<Vec<Row>> {
    let send = |store: &Store, flags: &str, requests: u32| {
        let flags = format!("--clients 12 --keys 1000 --seconds 60 --requests {requests} {flags}");
        let report = run_load_generator(bench(servers, &store.cluster.endpoints(), &flags))?;
        let answered = number(&report["answered"])?;
        ensure!(answered == f64::from(requests), "requests failed: {report}");
        Ok(())
    };
    for store in stores {
        // Create the keys that the loads read and overwrite.
        send(store, "", 1_000)?;
        store.wait_until_quiet()?;
    }
    let duration = Duration::from_secs(seconds.into());
    let mut rows = Vec::new();
    for (label, rate, reads) in LIGHT_LOADS {
        let measure = |store| {
            let before = usage(store)?;
            let started = Instant::now();
            if rate > 0 {
                let flags = format!("--rate {rate} --reads {reads}");
                send(store, &flags, rate * seconds)?;
            }
            sleep(duration.saturating_sub(started.elapsed()));
            // If a cluster has fallen behind, the additional time counts against it.
            anyhow::Ok(growth(before, usage(store)?, seconds.into()))
        };
        let costs = thread::scope(|scope| {
            let threads = stores
                .each_ref()
                .map(|store| scope.spawn(move || measure(store)));
            Result::from_iter(threads.map(|thread| thread.join().expect("a load panicked")))
        });
        rows.push(report(format!("three nodes: {label}"), costs?));
    }
    Ok(rows)
}

/// What the nodes have used since they started.
fn usage(store: &Store) -> Result<Cost> {
    let cluster = &store.cluster;
    Ok([cluster.cpu_micros()? / 1e3, cluster.disk_bytes()? / 1e3])
}

fn growth(before: Cost, after: Cost, divisor: f64) -> Cost {
    [0, 1].map(|index| (after[index] - before[index]) / divisor)
}

/// Prints a row as progress, and returns it.
fn report(label: String, costs: Vec<Cost>) -> Row {
    eprintln!("{label}: {:?}", cells(&costs));
    (label, costs)
}

/// Formats the CPU times, their ratio, and the disk writes.
fn cells(costs: &[Cost]) -> [String; 3] {
    let column = |index: usize| Vec::from_iter(costs.iter().map(|cost| rounded(cost[index])));
    let ratio = match costs {
        [[ours, _], [theirs, _]] if *theirs > 0.0 => rounded(ours / theirs),
        _ => String::new(),
    };
    [column(0).join(" / "), ratio, column(1).join(" / ")]
}
