//! A best-effort transport: JSON lines over TCP, for peers and clients alike.
//!
//! Each node listens on a free loopback port and publishes it in `DIR/ID.address`, which stands in
//! for service discovery. There is no authentication.

use crate::Result;
use crate::node::Counter;
use raftwerk_core::{Lane, Message, NodeId, SnapshotMeta};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;
use std::{fs, thread};

const QUEUE_CAPACITY: usize = 1_024;
const MAX_LINE_BYTES: u64 = 16 << 20;
const IO_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize)]
pub enum Packet {
    Raft(Message),
    Snapshot {
        lane: Lane,
        meta: SnapshotMeta,
        state: Counter,
    },
    Request(Request),
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Request {
    /// A retry reuses `id`, so that the amount is added only once.
    Add {
        id: u64,
        amount: u64,
    },
    Get,
    AddMember(NodeId),
}

/// The counter's value, or an error message.
pub type Response = std::result::Result<u64, String>;

/// A received packet. A client's request comes with the connection to respond on.
type Incoming = (Packet, Option<TcpStream>);

pub struct Network {
    dir: PathBuf,
    outboxes: BTreeMap<NodeId, SyncSender<Packet>>,
}

impl Network {
    /// Starts accepting connections, and returns the queue of received packets.
    pub fn listen(dir: &Path, id: NodeId) -> Result<(Network, Receiver<Incoming>)> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        fs::write(address_file(dir, id), listener.local_addr()?.to_string())?;
        let (sender, inbox) = sync_channel(QUEUE_CAPACITY);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let sender = sender.clone();
                thread::spawn(move || receive_packets(&stream, &sender).ok());
            }
        });
        let network = Network {
            dir: dir.to_owned(),
            outboxes: BTreeMap::new(),
        };
        Ok((network, inbox))
    }

    /// Queues a packet without blocking. It is dropped if the queue is full, and Raft retransmits.
    pub fn send(&mut self, to: NodeId, packet: Packet) {
        let outbox = self.outboxes.entry(to).or_insert_with(|| {
            let (outbox, packets) = sync_channel(QUEUE_CAPACITY);
            let dir = self.dir.clone();
            thread::spawn(move || send_packets(&dir, to, packets));
            outbox
        });
        let _ = outbox.try_send(packet);
    }
}

/// Runs until the connection closes or sends something invalid.
fn receive_packets(stream: &TcpStream, inbox: &SyncSender<Incoming>) -> Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let packet = read_line(&mut reader)?;
        let client = matches!(packet, Packet::Request(_)).then(|| stream.try_clone());
        inbox.send((packet, client.transpose()?))?;
    }
}

/// Writes packets to one peer, and reconnects after an error.
fn send_packets(dir: &Path, to: NodeId, packets: Receiver<Packet>) {
    let mut connection = None;
    for packet in packets {
        connection = connection.or_else(|| connect(dir, to).ok());
        // Send the packet. If that fails, drop the connection, so that the next packet reconnects.
        connection.take_if(|stream| write_line(stream, &packet).is_err());
    }
}

/// Sends a client request to one node, and waits for the response.
pub fn request(dir: &Path, to: NodeId, request: &Request) -> Result<Response> {
    let mut stream = connect(dir, to)?;
    write_line(&mut stream, &Packet::Request(request.clone()))?;
    read_line(&mut BufReader::new(stream))
}

/// The nodes that have published an address.
pub fn known_nodes(dir: &Path) -> Result<Vec<NodeId>> {
    let mut nodes = Vec::new();
    for entry in fs::read_dir(dir)? {
        if let Some(id) = entry?
            .file_name()
            .to_string_lossy()
            .strip_suffix(".address")
        {
            nodes.push(NodeId(id.parse()?));
        }
    }
    Ok(nodes)
}

pub fn address_file(dir: &Path, id: NodeId) -> PathBuf {
    dir.join(format!("{}.address", id.0))
}

fn connect(dir: &Path, to: NodeId) -> Result<TcpStream> {
    let address = fs::read_to_string(address_file(dir, to))?.parse()?;
    let stream = TcpStream::connect_timeout(&address, IO_TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    Ok(stream)
}

pub fn write_line(writer: &mut impl Write, value: &impl Serialize) -> Result<()> {
    let line = serde_json::to_string(value)? + "\n";
    Ok(writer.write_all(line.as_bytes())?)
}

fn read_line<T: DeserializeOwned>(reader: &mut impl BufRead) -> Result<T> {
    let mut line = String::new();
    reader.take(MAX_LINE_BYTES).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}
