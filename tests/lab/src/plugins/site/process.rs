//! Runs a host's [`Lifecycle`], and stands in for its files.
//!
//! The lifecycle is a future that outlives each step, but needs the site whenever it runs. So the site
//! lends itself: it moves into a shared cell for the duration of a poll.

use super::Site;
use super::host::{Host, Process};
use super::modes;
use super::proofs::Protection;
use super::server::Server;
use super::tls::Tls;
use futures_util::future::{Either, select};
use raftwerk_core::Time;
use raftwerk_node::admission::joining::{Discovery, JoinState};
use raftwerk_node::admission::lifecycle::driver::{Directory, Running, Starting};
use raftwerk_node::admission::lifecycle::{Exit, Lifecycle, Start, Stored};
use raftwerk_node::admission::node_key::Keyring;
use raftwerk_node::admission::{Introduction, Locations, join_request};
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::ids::NodeId;
use std::cell::{RefCell, RefMut};
use std::collections::BTreeSet;
use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// A process, from its start until it exits.
pub type Task = Pin<Box<dyn Future<Output = Exit>>>;

/// A process's access to the site, which is valid only while its task is polled.
pub struct Driver {
    site: Rc<RefCell<Site>>,
    pub index: usize,
}

impl Site {
    /// Runs a host's lifecycle until it waits.
    pub(super) fn poll_lifecycle(&mut self, index: usize) {
        let cell = Rc::clone(self.cell.as_ref().expect("the site is not lent"));
        let mut task = self.hosts[index].task.take().unwrap_or_else(|| {
            let site = Rc::clone(&cell);
            Box::pin(Driver { site, index }.run())
        });
        std::mem::swap(self, &mut cell.borrow_mut());
        let result = task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        std::mem::swap(self, &mut cell.borrow_mut());
        let host = &mut self.hosts[index];
        let Poll::Ready(exit) = result else {
            host.task = Some(task);
            return;
        };
        host.stop();
        host.message = Some(exit.to_string());
        match exit {
            // The service manager tries again.
            Exit::Timeout(_) => host.process = Process::Starting,
            Exit::Copy(_) => self.counters.add("site.copies_stopped", 1),
            Exit::Flags(_) | Exit::Data(_) => {}
        }
    }
}

impl Driver {
    pub fn site(&self) -> RefMut<'_, Site> {
        self.site.borrow_mut()
    }

    pub fn host(&self) -> RefMut<'_, Host> {
        RefMut::map(self.site(), |site| &mut site.hosts[self.index])
    }

    fn server(&self) -> RefMut<'_, Server> {
        RefMut::map(self.host(), |host| {
            host.server_mut().expect("the node runs")
        })
    }

    /// Checks the condition in each step.
    pub async fn wait_until(&self, mut condition: impl FnMut() -> bool) {
        poll_fn(|cx| {
            if condition() {
                return Poll::Ready(());
            }
            cx.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }

    async fn run(self) -> Exit {
        loop {
            if let Err(exit) = self.run_until_restart().await {
                return exit;
            }
            self.host().stop();
            self.host().process = Process::Starting;
        }
    }

    async fn run_until_restart(&self) -> Result<(), Exit> {
        let (lifecycle, stored) = self.read_directory();
        let start = lifecycle.start(stored, self).await?;
        if matches!(start, Start::Rejoin) {
            return Ok(());
        }
        self.boot(start);
        let (identity, request) = {
            let server = self.server();
            let request = join_request(server.raft(), server.dir.is_removed);
            ((server.hello.node, server.hello.cluster), request)
        };
        let join = async {
            if let Some(request) = request {
                lifecycle.join(identity, request, self, self).await?;
            }
            pending().await
        };
        let monitor = lifecycle.monitor(identity, self, self);
        match select(pin!(join), pin!(monitor)).await {
            Either::Left((result, _)) | Either::Right((result, _)) => result,
        }
    }

    /// Archives the data if that is due, and reads what is left.
    fn read_directory(&self) -> (Lifecycle, Option<Stored>) {
        let site = &mut *self.site();
        let host = &mut site.hosts[self.index];
        let flags = host.command.flags();
        let dir = &mut host.stored;
        let is_forced = dir.is_archive_scheduled && dir.locations.is_copy;
        if flags.must_archive(is_forced) && (dir.is_archive_scheduled || dir.is_removed) {
            // Nobody can tell a removed member's copy from a move of that member.
            if host.is_copy {
                let left = dir.locations.moved_from(&host.url);
                site.released.extend(left.map(str::to_string));
            }
            dir.archive(site.rng.bits());
            host.is_copy = false;
            site.counters.add("site.rejoins", 1);
        }
        let lifecycle = Lifecycle {
            flags,
            cluster_assigns_id: flags.cluster_assigns_id(),
            url: host.url.clone(),
            join: host.command.join(),
            expect: host.command.expect(),
            is_protected: site.security.protection == Protection::Certificates
                && host.tls != Tls::Only,
            waives_node_key: host.tls == Tls::Only,
            ..Lifecycle::default()
        };
        let stored = dir.identity.map(|identity| Stored {
            identity,
            locations: dir.locations.clone(),
            is_removed: dir.is_removed,
        });
        (lifecycle, stored)
    }

    fn boot(&self, start: Start) {
        let site = &mut *self.site();
        let host = &mut site.hosts[self.index];
        match (start, host.command.flags().id) {
            (Start::Initialize(assignment), _) => {
                host.stored.initialize(assignment, site.rng.bits())
            }
            (_, Some(id)) if host.stored.identity.is_none() => {
                let assignment = modes::initial_assignment(id, site.naming);
                host.stored.initialize(assignment, site.rng.bits());
            }
            _ => {
                let has_moved = host.last_url.as_ref().is_some_and(|url| *url != host.url);
                site.counters.add("site.moves", has_moved.into());
            }
        }
        host.discovery = None;
        host.message = None;
        site.hosts[self.index].process = Process::Running(Server::boot(site, self.index));
    }
}

impl Directory for Driver {
    type Error = Exit;

    fn stored_urls(&self) -> Vec<String> {
        self.host().directory().stored_urls()
    }

    fn keyring(&self) -> Option<Keyring> {
        self.host().directory().keyring.clone()
    }

    fn join_state(&self) -> Result<Option<JoinState>, Exit> {
        Ok(self.host().directory().join_state.clone())
    }

    fn store_join_state(&self, state: &JoinState) -> Result<(), Exit> {
        self.host().directory_mut().join_state = Some(state.clone());
        Ok(())
    }

    fn schedule_archive(&self) -> Result<(), Exit> {
        self.host().directory_mut().is_archive_scheduled = true;
        Ok(())
    }
}

impl Starting for Driver {
    type Network = Driver;

    fn clocks(&self) -> (Time, u64) {
        let now = self.site().now;
        (now, now.0 / 1_000)
    }

    fn random(&self) -> Result<u64, Exit> {
        Ok(self.site().rng.bits())
    }

    fn store_locations(&self, locations: &Locations) -> Result<(), Exit> {
        self.host().stored.locations = locations.clone();
        Ok(())
    }

    async fn search<T>(
        &self,
        search: impl AsyncFnOnce(&Driver) -> Result<T, Exit>,
    ) -> Result<T, Exit> {
        search(self).await
    }

    fn publish(&self, discovery: &Discovery) {
        self.host().discovery = Some(discovery.clone());
    }

    fn claim(&self) -> Option<Introduction> {
        self.host().discovery.as_ref()?.claim.clone()
    }

    fn notify_ready(&self) {}

    fn notify_waiting(&self, _: &str) {}
}

impl Running for Driver {
    async fn status(&self) -> Option<Status> {
        Some(self.server().status())
    }

    fn known_addresses(&self) -> Vec<String> {
        let now = self.site().now;
        self.server().known_addresses(now)
    }

    fn members(&self) -> Option<BTreeSet<NodeId>> {
        self.server().members.clone()
    }

    fn has_seen_leader(&self) -> bool {
        self.server().has_seen_leader
    }

    fn exclusion(&self) -> Option<String> {
        self.server().exclusion().map(|reason| reason.to_string())
    }

    fn has_lost_data(&self) -> bool {
        self.server().node.admission().has_lost_data()
    }

    fn believes_removal(&self) -> bool {
        let now = self.site().now;
        let server = self.server();
        server.tls == Tls::Only || server.keys.believes_removal(server.situation(now))
    }

    async fn copy_detected(&self) -> bool {
        self.wait_until(|| self.server().dir.locations.is_copy)
            .await;
        let server = self.server();
        server.dir.locations.is_original_address(&server.hello.url)
    }

    fn report(&self, problem: Option<HealthProblem>) {
        self.server().problem = problem;
    }
}
