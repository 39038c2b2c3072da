//! What the operator does. It may stop a quorum, but it destroys only disks that the cluster can spare.

use super::host::{Advice, Command, Host, Process};
use super::modes::Mode;
use super::{FIRST_SPARE_PORT, Site};
use crate::runner::CheckError;
use raftwerk_core::Span;
use raftwerk_core::quorum::reached;
use raftwerk_node::admission::joining::has_removed;

const OPERATIONS: u64 = 12;

/// Values for `omitted`: hosts only stop, pause and start, or also lose their disks.
pub const ONLY_OUTAGES: u64 = !0b01;
pub const ONLY_OUTAGES_AND_DISKS: u64 = !0b11;

/// A cluster first gets old if `omitted` has none of these bits: in one of eight seeds.
const OLD_CLUSTER: u64 = 0b111 << 8;

/// A run ends with a migration to TLS if `omitted` has none of these bits.
const TLS_MIGRATION: u64 = 0b111 << 11;

/// The longest waits after an operation, in milliseconds. Only the last lets a removal finish.
const WAITS: [u64; 4] = [300, 1_500, 4_000, 8_000];

/// The numbers are indexes of hosts.
#[derive(Clone, Copy, Debug)]
enum Operation {
    Stop(usize),
    Pause(usize),
    /// Resumes a host, or restarts it with its usual command.
    Start(usize),
    ReplaceDisk(usize),
    /// Starts a host on a new disk with `--bootstrap`, whatever its usual command is.
    BootstrapByMistake(usize),
    ExchangeAddresses(usize, usize),
    /// Restarts each host at the next one's address.
    RotateAddresses,
    /// Waits until the node is back in, because nobody guards an address that it has never seen.
    MoveToNewAddress(usize),
    /// Moves a node. After a power cut, its old host comes up too, with the outdated directory.
    MoveAndReviveOldHost(usize),
    MoveAllHosts,
    /// Copies the members' directories to new hosts.
    CopyDirectories,
    StartCopies,
    /// Runs a copy of the stopped cluster, restarts the original beside it, and deletes the copy.
    CopyStoppedCluster,
    /// Stops the cluster, and runs another on the README's ports. Then restarts the cluster, except
    /// that the trial's node on this port keeps running.
    TrialCluster {
        stray_port: usize,
    },
    /// Restarts a host with its directory from an earlier moment.
    RollBack(usize),
    FollowAdvice(usize),
    EnableAuthentication,
    /// Requires the running hosts to get back in while the others stay down.
    Settle,
}

impl Site {
    /// Creates the cluster, performs random operations, and starts all hosts again.
    pub(super) fn operate(&mut self) -> Result<(), CheckError> {
        match self.mode {
            Mode::Expect => return self.operate_with_expect(),
            Mode::InitialCluster => return self.operate_with_ids(),
            Mode::Bootstrap => {}
        }
        if self.keeps_images {
            self.grow_slowly()?;
        }
        self.start_all();
        self.settle()?;
        self.run_for(Span::millis(2_000))?;
        self.wait_until_steady()?;
        // Each seed omits some kinds of operations, and so explores the others more deeply.
        let omitted = self.rng.bits();
        if omitted & OLD_CLUSTER == 0 {
            self.turn_over_members()?;
        }
        // A neighbor meets either a new cluster, or one with a history of addresses.
        let is_neighbor_first = self.rng.below(4) == 0;
        if is_neighbor_first {
            self.run_neighbor()?;
        }
        self.perform_randomly(omitted)?;
        if self.size > 3 && !self.keeps_size && self.rng.below(4) == 0 {
            let host = self.rng.between(1, self.size as u64 - 1) as usize;
            self.interrupt_rejoin(host)?;
        }
        if !is_neighbor_first {
            self.run_neighbor()?;
        }
        if omitted & TLS_MIGRATION == 0 {
            return self.migrate_to_tls();
        }
        self.shrink_to_one_voter()?;
        self.repeat_mistake()
    }

    /// Wipes a host again just after it has rejected its former peers, while they wait to redial.
    fn repeat_mistake(&mut self) -> Result<(), CheckError> {
        if !self.is_member(0) || !self.can_spare(0) {
            return Ok(());
        }
        self.log("host 0 bootstraps by mistake twice");
        for wait in [200, 1_000] {
            self.perform(Operation::BootstrapByMistake(0))?;
            self.run_for(Span::millis(wait))?;
        }
        Ok(())
    }

    pub(super) fn perform_randomly(&mut self, omitted: u64) -> Result<(), CheckError> {
        for _ in 0..OPERATIONS {
            let operation = self.choose(omitted);
            self.log(&format!("{operation:?}"));
            self.perform(operation)?;
            let longest = WAITS[self.rng.below(WAITS.len() as u64) as usize];
            let wait = self.rng.between(50, longest);
            self.run_for(Span::millis(wait))?;
        }
        if self.is_possible(Operation::Settle) {
            self.settle()?;
        }
        self.log("all hosts start");
        self.start_all();
        self.settle()
    }

    /// Stops the cluster just when a removed node has archived its data, and runs another cluster at
    /// its `--join` address. Random operations almost never hit that moment.
    fn interrupt_rejoin(&mut self, host: usize) -> Result<(), CheckError> {
        if self.hosts[host].url == self.naming.url(0) || !self.can_spare(host) {
            return Ok(());
        }
        self.log(&format!(
            "host {host} is removed, and its rejoin is interrupted"
        ));
        self.hosts[host].stop();
        self.run_for(Span::millis(6_000))?;
        self.start(host);
        self.run_until(Span::millis(3_000), |site| {
            site.hosts[host].directory().identity.is_none()
        })?;
        let trial = self.hosts.len();
        let others = Vec::from_iter(
            (0..trial).filter(|other| *other != host && self.hosts[*other].is_responsive()),
        );
        others.iter().for_each(|other| self.hosts[*other].stop());
        self.hosts.push(Host::as_in_readme(0, self.naming));
        self.start(trial);
        self.run_for(Span::millis(3_000))?;
        self.hosts[trial].stop();
        others.iter().for_each(|other| self.start(*other));
        self.settle()
    }

    /// `omitted` has a bit for each optional kind of operation.
    fn choose(&mut self, omitted: u64) -> Operation {
        loop {
            // The first host is picked twice as often as the others.
            let host = self.rng.below(self.size as u64 + 1) as usize % self.size;
            let other = self.rng.below(self.size as u64) as usize;
            let stray_port = self.rng.between(1, 2) as usize;
            let is_up = self.hosts[host].is_responsive();
            let stop_weight = if self.can_spare(host) { 6 } else { 1 };
            let optional = |bit: u32, weight| weight * u32::from(omitted >> bit & 1 == 0);
            let choices = [
                (stop_weight, Operation::Stop(host)),
                (if is_up { 1 } else { 20 }, Operation::Start(host)),
                (4, Operation::FollowAdvice(host)),
                (1, Operation::Settle),
                (10, Operation::EnableAuthentication),
                (4, Operation::StartCopies),
                (20, Operation::RollBack(host)),
                (optional(0, stop_weight), Operation::Pause(host)),
                (optional(1, 10), Operation::ReplaceDisk(host)),
                (optional(2, 2), Operation::BootstrapByMistake(host)),
                (optional(3, 2), Operation::ExchangeAddresses(host, other)),
                (optional(3, 1), Operation::RotateAddresses),
                (optional(4, 1), Operation::MoveToNewAddress(host)),
                (optional(4, 1) * optional(7, 1), Operation::MoveAllHosts),
                (optional(5, 3), Operation::CopyDirectories),
                (optional(5, 1), Operation::CopyStoppedCluster),
                (optional(6, 1), Operation::TrialCluster { stray_port }),
                (
                    optional(8, 4) * optional(9, 1),
                    Operation::MoveAndReviveOldHost(host),
                ),
            ];
            let index = self.rng.weighted(&choices.map(|(weight, _)| weight));
            let (_, operation) = choices[index.expect("some weights are positive")];
            if self.is_possible(operation) {
                return operation;
            }
        }
    }

    fn is_possible(&self, operation: Operation) -> bool {
        match operation {
            Operation::Stop(host) | Operation::Pause(host) => self.hosts[host].is_responsive(),
            Operation::ReplaceDisk(host) | Operation::BootstrapByMistake(host) => {
                self.can_spare(host)
            }
            Operation::ExchangeAddresses(first, second) => first != second,
            Operation::MoveToNewAddress(host) => {
                self.hosts[host].cluster == self.cluster && self.has_quorum(|_| true)
            }
            Operation::MoveAndReviveOldHost(_) => {
                self.extras().is_empty() && (0..self.size).all(|host| self.is_member(host))
            }
            Operation::MoveAllHosts => {
                self.next_port == FIRST_SPARE_PORT && self.are_all_members_with_keys()
            }
            Operation::CopyDirectories => self.size > 1 && self.extras().is_empty(),
            Operation::StartCopies => {
                self.has_quorum(|_| true) && !self.detectable_copies().is_empty()
            }
            Operation::CopyStoppedCluster => {
                self.is_possible(Operation::CopyDirectories) && self.are_all_members_with_keys()
            }
            Operation::FollowAdvice(host) => self.hosts[host].advice(self.now).is_some(),
            Operation::EnableAuthentication => self.may_enable_authentication(),
            Operation::RollBack(host) => self.may_roll_back(host),
            Operation::Settle => self.has_quorum(|_| true),
            Operation::Start(_) | Operation::RotateAddresses | Operation::TrialCluster { .. } => {
                true
            }
        }
    }

    fn perform(&mut self, operation: Operation) -> Result<(), CheckError> {
        match operation {
            Operation::Stop(host) => self.hosts[host].stop(),
            Operation::Pause(host) => self.hosts[host].paused_at = Some(self.now),
            Operation::Start(host) => self.start(host),
            Operation::ReplaceDisk(host) => {
                self.counters
                    .add("site.first_disks_replaced", (host == 0).into());
                self.hosts[host].replace_disk();
                if self.rng.below(2) == 0 {
                    self.start(host);
                }
            }
            Operation::BootstrapByMistake(host) => {
                self.hosts[host].replace_disk();
                self.start_with(host, Command::Bootstrap);
            }
            Operation::ExchangeAddresses(first, second) => self.rotate(&[first, second]),
            Operation::RotateAddresses => self.rotate(&Vec::from_iter(0..self.size)),
            Operation::MoveToNewAddress(host) => {
                self.move_host(host);
                self.settle()?;
            }
            Operation::MoveAndReviveOldHost(host) => self.move_and_revive_old_host(host)?,
            Operation::MoveAllHosts => {
                (0..self.size).for_each(|host| self.move_host(host));
                self.has_moved = true;
                self.settle()?;
                self.has_moved = false;
            }
            Operation::CopyDirectories => self.copy_directories(),
            Operation::StartCopies => self.start_copies()?,
            Operation::CopyStoppedCluster => self.copy_stopped_cluster()?,
            Operation::TrialCluster { stray_port } => self.run_trial(stray_port)?,
            Operation::FollowAdvice(host) => _ = self.follow_advice(host),
            Operation::EnableAuthentication => self.enable_authentication(),
            Operation::RollBack(host) => self.roll_back(host)?,
            Operation::Settle => self.settle()?,
        }
        Ok(())
    }

    /// Whether the members on the selected hosts are a quorum, and no change of voters is under way.
    pub(super) fn has_quorum(&self, is_selected: impl Fn(usize) -> bool) -> bool {
        let Some(view) = self.leader().map(|leader| leader.view()) else {
            return false;
        };
        let hosts =
            (0..self.hosts.len()).filter(|host| is_selected(*host) && self.is_member(*host));
        let ids = Vec::from_iter(hosts.filter_map(|host| Some(self.server(host)?.view().id())));
        view.change().is_none()
            && view.membership().is_some_and(|membership| {
                membership.index() <= view.commit()
                    && reached(&membership.members, |id| ids.contains(&id))
            })
    }

    pub(super) fn can_spare(&self, host: usize) -> bool {
        // A promotion that the leader is still checking could make this host necessary.
        self.leader().is_some_and(|leader| leader.node.is_idle())
            && self.has_quorum(|other| other != host)
    }

    pub(super) fn start(&mut self, host: usize) {
        if self.hosts[host].paused_at.take().is_none() {
            self.start_with(host, self.hosts[host].usual_command.clone());
        }
    }

    /// Stops whatever has the host's port, and runs a command.
    pub(super) fn start_with(&mut self, host: usize, command: Command) {
        let url = self.hosts[host].url.clone();
        self.hosts
            .iter_mut()
            .filter(|other| other.url == url)
            .for_each(Host::stop);
        self.renew_ip(&url);
        self.hosts[host].command = command;
        self.hosts[host].process = Process::Starting;
    }

    pub(super) fn start_all(&mut self) {
        for host in 0..self.size {
            if !self.hosts[host].is_responsive() {
                self.start(host);
            }
        }
    }

    pub(super) fn new_url(&mut self) -> String {
        self.next_port += 1;
        self.naming.url(self.next_port - 1)
    }

    pub(super) fn move_host(&mut self, host: usize) {
        self.hosts[host].stop();
        self.hosts[host].url = self.new_url();
        self.start(host);
    }

    pub(super) fn rotate(&mut self, hosts: &[usize]) {
        let mut urls = Vec::from_iter(hosts.iter().map(|host| self.hosts[*host].url.clone()));
        urls.rotate_left(1);
        for (host, url) in hosts.iter().zip(urls) {
            self.hosts[*host].stop();
            self.hosts[*host].url = url;
            self.note_address(*host);
        }
        hosts.iter().for_each(|host| self.start(*host));
    }

    fn move_and_revive_old_host(&mut self, host: usize) -> Result<(), CheckError> {
        self.hosts[host].stop();
        let old_host = Host {
            stored: self.hosts[host].stored.clone(),
            is_copy: true,
            ..Host::new(self.hosts[host].url.clone(), Command::Restart)
        };
        self.move_host(host);
        // Only a node that has seen the move can tell the two directories apart.
        self.wait_until_steady()?;
        let mut absent = Vec::new();
        for other in (0..self.size).filter(|other| *other != host) {
            if self.has_quorum(|kept| kept != other && !absent.contains(&kept)) {
                absent.push(other);
            }
        }
        if absent.is_empty() {
            return Ok(());
        }
        self.log(&format!("hosts {absent:?} stop, and then the power fails"));
        absent.iter().for_each(|other| self.hosts[*other].stop());
        let delay = self.rng.between(50, 2_500);
        self.run_for(Span::millis(delay))?;
        self.hosts.iter_mut().for_each(Host::stop);
        self.log("only those hosts and the old one start");
        self.counters.add("site.old_hosts_revived", 1);
        self.hosts[self.size] = old_host;
        self.start(self.size);
        absent.iter().for_each(|other| self.start(*other));
        self.run_for(Span::millis(3_000))?;
        self.hosts[self.size] = Host::default();
        self.start_all();
        self.settle()
    }

    fn copy_directories(&mut self) {
        let first_copy = self.naming.url(self.next_port);
        for host in 0..self.size {
            if self.is_member(host) {
                let copy = Host {
                    stored: self.hosts[host].directory().clone(),
                    is_copy: true,
                    last_url: self.hosts[host].last_url.clone(),
                    ..Host::new(self.new_url(), Command::Join(first_copy.clone()))
                };
                self.hosts.push(copy);
            }
        }
    }

    /// The stopped copies that are marked as such, or whose original runs or was removed while a member
    /// is at an address that they know. Nobody can tell another copy from a node that has moved.
    fn detectable_copies(&self) -> Vec<usize> {
        let members = || {
            (0..self.size)
                .filter(|host| self.is_member(*host))
                .map(|host| &self.hosts[host])
        };
        let is_detectable = |copy: &Host| {
            let dir = &copy.stored;
            let has_original = members().any(|host| host.directory().identity == dir.identity);
            let is_removed = dir
                .identity
                .zip(self.leader())
                .is_some_and(|((id, _), leader)| has_removed(&leader.status(), id));
            let knows_member =
                members().any(|host| dir.addresses.values().any(|url| *url == host.url));
            dir.locations.is_copy || ((has_original || is_removed) && knows_member)
        };
        let copies = self
            .hosts
            .iter()
            .enumerate()
            .filter(|(_, host)| host.is_copy && !host.is_responsive() && is_detectable(host));
        copies.map(|(index, _)| index).collect()
    }

    fn start_copies(&mut self) -> Result<(), CheckError> {
        let copies = self.detectable_copies();
        copies.iter().for_each(|host| self.start(*host));
        self.run_for(Span::millis(2_000))?;
        self.check_copies(&copies)
    }

    fn copy_stopped_cluster(&mut self) -> Result<(), CheckError> {
        self.copy_directories();
        self.hosts.iter_mut().for_each(Host::stop);
        self.extras().for_each(|host| self.start(host));
        self.run_for(Span::millis(6_000))?;
        self.start_all();
        self.run_for(Span::millis(3_000))?;
        self.settle()?;
        self.hosts[self.size..].fill_with(Host::default);
        Ok(())
    }

    fn run_trial(&mut self, stray_port: usize) -> Result<(), CheckError> {
        self.counters.add("site.trial_clusters", 1);
        self.hosts[..self.size].iter_mut().for_each(Host::stop);
        let first = self.hosts.len();
        for port in 0..3 {
            self.hosts.push(Host::as_in_readme(port, self.naming));
            self.start(first + port);
        }
        self.run_for(Span::millis(5_000))?;
        let stray = self.naming.url(stray_port);
        self.hosts[first..]
            .iter_mut()
            .filter(|host| host.url != stray)
            .for_each(Host::stop);
        for host in 0..self.size {
            if self.hosts[host].url != stray {
                self.start(host);
            }
        }
        Ok(())
    }

    /// Follows a host's advice, if a member is running. The operator wants the first cluster.
    pub(super) fn follow_advice(&mut self, host: usize) -> Option<()> {
        let cluster = self.hosts[host].cluster;
        // No node objects to such a cluster, so the operator has to notice it.
        let is_deliberate = cluster.is_some_and(|cluster| self.deliberate.contains(&cluster));
        let is_unnoticed = is_deliberate || self.runs_unguarded(host);
        let advice = self.hosts[host]
            .advice(self.now)
            .or(is_unnoticed.then_some(Advice::ChooseCluster));
        let advice = advice.filter(|_| self.mode == Mode::Bootstrap)?;
        let others = (0..self.size)
            .filter(|other| *other != host)
            .filter_map(|other| self.server(other));
        let mut members = self.leader().into_iter().chain(others);
        let member = members
            .find(|server| Some(server.hello.cluster) == self.cluster)?
            .hello
            .url
            .clone();
        let member = match &advice {
            Advice::Replace(url) => url.clone(),
            _ => member,
        };
        // A removed node that finds only another cluster offers that choice too.
        let may_change_cluster = !matches!(advice, Advice::Join) || self.server(host).is_none();
        if cluster != self.cluster && may_change_cluster {
            self.hosts[host].replace_disk();
        }
        self.log(&format!(
            "  host {host} gets --join {member}, after: {advice:?}"
        ));
        self.counters.add("site.advice_followed", 1);
        self.start_with(host, Command::Join(member));
        Some(())
    }
}
