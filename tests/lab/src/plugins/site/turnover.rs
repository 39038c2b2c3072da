//! Makes a cluster old: nodes join and are removed, until the permanent nodes' tables have
//! overflowed. The tables have the limits that ship.

use super::Site;
use super::host::{Command, Host};
use crate::runner::CheckError;
use raftwerk_core::Span;
use raftwerk_node::admission::{MAX_KNOWN_PEERS, MAX_LOCATIONS};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::NodeId;

/// Far above the IDs that a run assigns.
const FIRST_UNUSED_ID: u64 = 1_000_000;

const FIRST_SCATTERED_ID: u64 = 2 * FIRST_UNUSED_ID;

/// More than a directory has intervals.
const SCATTERED_IDS: usize = 1_100;

const REMOVAL_ATTEMPTS: u64 = 100;

impl Site {
    pub(super) fn turn_over_members(&mut self) -> Result<(), CheckError> {
        self.fill_disk_id_tables()?;
        let visitors = MAX_LOCATIONS as u64 + self.rng.between(1, 8);
        self.log(&format!("{visitors} nodes join and are removed"));
        let history = self.history.len();
        let (first, first_url) = self.visit()?;
        for _ in 1..visitors {
            self.visit()?;
        }
        self.history.truncate(history);
        self.wait_until_steady()?;
        // Nothing refers to the visitors' hosts any more.
        self.hosts.truncate(self.neighbors().end);
        let unix_seconds = super::unix_seconds(self.now);
        for server in self.hosts.iter().filter_map(Host::server) {
            let location = server.dialer().introduce(first, &first_url).expected;
            let former = server.dir.locations.former_urls(unix_seconds);
            let disk_id = server.dir.peer_disks.get(&first);
            for (name, is_evicted) in [
                ("site.locations_evicted", location.is_none()),
                ("site.former_members_evicted", !former.contains(&first_url)),
                ("site.disk_ids_evicted", disk_id.is_none()),
            ] {
                self.counters.add(name, is_evicted.into());
            }
        }
        if visitors.is_multiple_of(2) {
            self.scatter_used_ids()?;
        }
        Ok(())
    }

    /// Gives each directory more intervals of used IDs than it keeps, as if an operator had assigned
    /// only every second ID. The next node must still get an unused one.
    fn scatter_used_ids(&mut self) -> Result<(), CheckError> {
        let ids = (FIRST_SCATTERED_ID..).step_by(2).take(SCATTERED_IDS);
        for host in &mut self.hosts[..self.size] {
            host.stop();
            host.stored.used_ids.add(ids.clone().map(|id| [id, id]));
        }
        self.start_all();
        self.wait_until_steady()?;
        let (NodeId(id), _) = self.visit()?;
        if ids.clone().any(|used| used == id) {
            return Err(format!("EachIdOnce: an old cluster assigns {id} again").into());
        }
        // The lowest intervals were merged, so the first gap is no longer free.
        let is_merged = id > FIRST_SCATTERED_ID + 1;
        self.counters.add("site.used_ids_merged", is_merged.into());
        self.wait_until_steady()?;
        self.hosts.truncate(self.neighbors().end);
        Ok(())
    }

    /// A thousand visitors would take too long, so each directory gets their disk IDs directly.
    fn fill_disk_id_tables(&mut self) -> Result<(), CheckError> {
        for host in &mut self.hosts[..self.size] {
            host.stop();
            let disks = &mut host.stored.peer_disks;
            let ids = (FIRST_UNUSED_ID..).take(MAX_KNOWN_PEERS - disks.len());
            disks.extend(ids.map(|id| (NodeId(id), format!("{id:016x}"))));
        }
        self.start_all();
        self.wait_until_steady()
    }

    /// A node joins at a new address, stops and is removed. Returns its ID and address.
    fn visit(&mut self) -> Result<(NodeId, String), CheckError> {
        let host = self.neighbors().end;
        let url = self.new_url();
        let command = Command::Join(self.hosts[0].url.clone());
        self.hosts.truncate(host);
        self.hosts.push(Host::new(url.clone(), command));
        self.start(host);
        self.require(
            "GetsBackIn: a new node cannot join an old cluster",
            |site| site.is_member(host),
        )?;
        self.hosts[host].stop();
        let (id, _) = self.hosts[host].stored.identity.expect("it was a member");
        self.remove_member(id)?;
        self.counters.add("site.visitors", 1);
        Ok((id, url))
    }

    pub(super) fn remove_member(&mut self, id: NodeId) -> Result<(), CheckError> {
        let is_removed = |site: &Site| {
            let members = site.leader().and_then(|leader| leader.members.as_ref());
            members.is_some_and(|members| !members.contains(&id))
        };
        // The leader rejects a change while it makes one of its own.
        for _ in 0..REMOVAL_ATTEMPTS {
            self.request_change(MemberChange::Remove { id });
            if self.run_until(Span::millis(300), is_removed)? {
                return Ok(());
            }
        }
        Err(format!("GetsBackIn: node {id} cannot be removed").into())
    }
}
