//! What must hold whatever the operator does.
//!
//! | check        | requirement                                                                  |
//! |--------------|------------------------------------------------------------------------------|
//! | `OneStore`   | The cluster's hosts serve one store, and a directory never changes clusters. |
//! | `GetsBackIn` | Each running host becomes a member, or says what to do. No original yields.  |

use super::Site;
use super::server::Caller;
use crate::runner::CheckError;
use raftwerk_core::Span;
use raftwerk_kv::Command;
use raftwerk_node::node::MAIN;

/// Nobody can detect a second cluster while it is paused or the first is down. This is how long
/// it may serve afterward.
const DETECTION_TIME: Span = Span::millis(2_000);

const SETTLE_SECONDS: u64 = 90;

/// How often the operator reads the messages of the hosts that are not members.
const ADVICE_SECONDS: u64 = 5;

impl Site {
    /// Checks a host after each of its steps, and sometimes sends it a write.
    pub(super) fn check_host(&mut self, index: usize) -> Result<(), CheckError> {
        let host = &mut self.hosts[index];
        let Some((_, cluster)) = host.directory().identity else {
            return Ok(());
        };
        if *host.cluster.get_or_insert(cluster) != cluster {
            return Err(format!("OneStore: the directory of host {index} changed clusters").into());
        }
        if index >= self.size {
            return Ok(());
        }
        let is_first_cluster = Some(cluster) == self.cluster;
        let dir = host.directory();
        if is_first_cluster && (dir.locations.is_copy || !dir.reporters.is_empty()) {
            return Err(format!("GetsBackIn: the original on host {index} has yielded").into());
        }
        let Some(server) = host.server_mut() else {
            return Ok(());
        };
        for (revision, key) in server.acknowledged.drain(..) {
            self.counters.add("site.writes", 1);
            let is_split = match is_first_cluster {
                true => self.writes.insert(revision, key).is_some(),
                false => self.now.since(self.undetectable_at) > DETECTION_TIME,
            };
            if is_split {
                return Err(format!("OneStore: host {index} wrote to a second store").into());
            }
        }
        if !is_first_cluster || self.rng.below(60) == 0 {
            let key = self.rng.bits();
            server.write(
                self.now,
                Command::put(key.to_be_bytes(), ""),
                Caller::Client { key },
            );
        }
        Ok(())
    }

    /// A copy must have exited or become a new node, before it can form a quorum with other copies.
    pub(super) fn check_copies(&self, copies: &[usize]) -> Result<(), CheckError> {
        match copies
            .iter()
            .find(|host| self.hosts[**host].is_copy && self.server(**host).is_some())
        {
            Some(host) => Err(format!("OneStore: the copy on host {host} runs").into()),
            None => Ok(()),
        }
    }

    /// Whether a host's node follows the cluster's leader, and is in its committed membership.
    pub(super) fn is_member(&self, host: usize) -> bool {
        self.server(host)
            .zip(self.leader())
            .is_some_and(|(server, leader)| {
                self.leader_through(host) == Some(leader.id.host)
                    && leader
                        .members
                        .as_ref()
                        .is_some_and(|members| members.contains(&server.hello.node))
            })
    }

    /// Waits until each started host is a member, and has the writes that were acknowledged so far.
    pub(super) fn settle(&mut self) -> Result<(), CheckError> {
        let keys = Vec::from_iter(self.writes.values().map(|key| key.to_be_bytes()));
        let started =
            Vec::from_iter((0..self.size).filter(|host| self.hosts[*host].is_responsive()));
        let mut pending = Vec::new();
        for second in 1..=SETTLE_SECONDS {
            self.run_for(Span::millis(1_000))?;
            pending.clone_from(&started);
            pending.retain(|host| {
                let member = self.server(*host).filter(|_| self.is_member(*host));
                member.is_none_or(|server| {
                    keys.iter()
                        .any(|key| server.node[MAIN].store().get(key).is_none())
                })
            });
            if pending.is_empty() {
                return Ok(());
            }
            for &host in &pending {
                // A node that has its data and its peers' addresses must get back in by itself.
                let may_need_help = self.has_moved || self.hosts[host].cluster != self.cluster;
                if may_need_help && second.is_multiple_of(ADVICE_SECONDS) {
                    self.follow_advice(host);
                }
            }
        }
        Err(match pending.iter().all(|host| self.is_member(*host)) {
            true => format!("OneStore: hosts {pending:?} lack acknowledged writes"),
            false => format!("GetsBackIn: hosts {pending:?} stay out"),
        }
        .into())
    }
}
