//! Runs the gRPC server that does nothing, from `tests/bench/clients`.

use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, bail};
use raftwerk_launcher::{Port, Process};
use serde_json::Value;

use super::measure_costs;
use crate::bench::clients::Clients;
use crate::bench::cluster::process_cpu_micros;

/// The running server. Dropping it stops the process.
pub struct Floor {
    pub endpoint: String,
    process: Process,
    _port: Port,
}

impl Floor {
    pub fn start(clients: &Clients, log_dir: &Path) -> Result<Floor> {
        let port = Port::for_node();
        let endpoint = format!("127.0.0.1:{}", port.number);
        let mut command = Command::new(clients.floor_program());
        command.arg(&endpoint);
        let mut process = Process::start(command, &log_dir.join("floor.log"))?;
        for _ in 0..100 {
            if TcpStream::connect(&endpoint).is_ok() {
                return Ok(Floor {
                    endpoint,
                    process,
                    _port: port,
                });
            }
            process.ensure_running()?;
            sleep(Duration::from_millis(100));
        }
        bail!("the do-nothing server does not listen after ten seconds")
    }

    /// Runs a load generator, and adds the CPU time per request to its report.
    pub fn measure(&self, generator: Command) -> Result<Value> {
        let costs = || Ok(vec![("server_us", process_cpu_micros(self.process.id())?)]);
        measure_costs(costs, generator)
    }
}
