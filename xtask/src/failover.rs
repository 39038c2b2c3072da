//! `cargo xtask failover`: records a real failover for the web UI to replay where there is no cluster.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use raftwerk_launcher::{Process, free_port};
use serde_json::{Value, json};

use crate::server;
use crate::workspace::Workspace;

const OUTPUT: &str = "static/failover.json";
const WRITES: [(&str, &str); 3] = [("x", "1"), ("y", "2"), ("x", "3")];
const TIMEOUT: Duration = Duration::from_secs(60);
/// The recording includes this much time before the crash and after the election.
const MARGIN: Duration = Duration::from_millis(150);

/// Kills the leader of five processes and saves what they recorded. `program` defaults to a release build.
pub fn run(workspace: &Workspace, program: Option<&Path>) -> Result<()> {
    let program = match program {
        Some(program) => program.to_path_buf(),
        None => server::release(workspace, None)?,
    };
    let directory = workspace.target.join("failover");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    fs::create_dir_all(&directory)?;
    let port = free_port()?;
    let mut play = workspace.command(program);
    play.args([
        "play",
        "--no-open",
        "--nodes",
        "5",
        "--port",
        &port.to_string(),
    ]);
    play.arg("--data").arg(directory.join("data"));
    let _cluster = Process::start(play, &directory.join("play.log"))?;

    for (key, value) in WRITES {
        retry(|| request(port, &format!("PUT /v1/kv/{key}"), value))?;
    }
    let old_leader = retry(|| leader(port))?;
    watch(port)?;
    // Let the writes settle, so that the recording starts with a quiet cluster.
    sleep(2 * MARGIN);
    let crashed_at = Instant::now();
    let crash = json!({"fault": "crash", "node": old_leader});
    request(port, "POST /v1/chaos", &crash.to_string())?;
    // Polling at once would compete with the election for the CPU.
    sleep(MARGIN);
    retry(|| {
        ensure!(
            leader(port)? != old_leader,
            "node {old_leader} is still the leader"
        );
        Ok(())
    })?;
    sleep(MARGIN);

    // Download the recording, from just before the crash until now.
    let age = crashed_at.elapsed() + MARGIN;
    let mut recording = request(
        port,
        &format!("GET /v1/past?max_age_ms={}", age.as_millis()),
        "",
    )?;
    // Tell the web UI that the replay is about a fault, and how far back it starts.
    recording["replay"] = json!({"subject": "fault", "age": age.as_micros()});
    fs::write(workspace.root.join(OUTPUT), format!("{recording}\n"))?;
    println!("{OUTPUT}");
    Ok(())
}

/// Opens the event stream and discards it, because nodes record their heartbeats only for a viewer.
fn watch(port: u16) -> Result<()> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.write_all(
        b"GET /v1/observe HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
          Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: 1\r\n\r\n",
    )?;
    std::thread::spawn(move || std::io::copy(&mut stream, &mut std::io::sink()));
    Ok(())
}

fn leader(port: u16) -> Result<u64> {
    let status = request(port, "GET /v1/cluster", "")?;
    status["leader"].as_u64().context("there is no leader")
}

fn retry<T>(attempt: impl Fn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(50)),
            result => return result,
        }
    }
}

/// Sends a request such as `GET /v1/cluster`, and returns the JSON of a successful response.
fn request(port: u16, line: &str, body: &str) -> Result<Value> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let length = body.len();
    let text =
        format!("{line} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{body}");
    stream.write_all(text.as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.split(' ').nth(1) == Some("200") => {
            Ok(serde_json::from_str(body)?)
        }
        _ => bail!("`{line}` failed: {response}"),
    }
}
