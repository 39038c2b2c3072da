//! Writes and deletes keys outside a range's bounds, as a client that addresses the range by name can.

use super::{STRAY_CLIENT, ledger::STRAY};
use crate::runner::{CheckError, Context, Phase, Plugin, Source, Streams};
use raftwerk_sim::{Op, Stream};

pub struct StrayWrites(Stream);

impl StrayWrites {
    pub fn new(streams: &mut Streams) -> StrayWrites {
        StrayWrites(streams.claim(Source::StrayWrites))
    }
}

impl Plugin for StrayWrites {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let rng = &mut self.0;
        let ranges = &cx.cluster.map().ranges;
        if cx.phase != Phase::Faults || ranges.is_empty() {
            return Ok(());
        }
        let range = &ranges[rng.below(ranges.len() as u64) as usize];
        let group = range.group;
        let replica = range.replicas[0].id;
        let key = format!("{STRAY}{group}");
        let value = cx.cluster.now().to_string();
        let op = match rng.below(64) {
            0 => Op::Put { key, value },
            1 | 2 => Op::Delete { key },
            _ => return Ok(()),
        };
        let is_sent = cx.cluster.send_request(group, STRAY_CLIENT, replica, op);
        cx.count("writes.out_of_bounds", is_sent.into());
        Ok(())
    }
}
