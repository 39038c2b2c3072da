//! The node-wide state that the API shares across all Raft groups.

use super::access_queue::AccessQueue;
use super::backup::pins::Pins;
use super::backup::{BackupSchedule, Backups};
use super::clients::Clients;
use super::permits::NodePermits;
use super::startup::Startup;
use crate::auth::audit::AuditLog;
use crate::auth::login::has_changed_password;
use crate::forwarding::connection_pool::ConnectionPool;
use crate::options::{ApiOptions, NodeInfo};
use crate::problems;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::leadership::LeadershipReceiver;
use raftwerk_channels::memory::memory_limit;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::node::NodeHandle;
use raftwerk_channels::observe::Observer;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_channels::stats::Activity;
use raftwerk_core::Span;
use raftwerk_kv::{Limits, Store, history_allowance};
use raftwerk_net::client::channel::Channel;
use raftwerk_net::problem::ApiError;
use raftwerk_net::shutdown::ShutdownPhases;
use raftwerk_node::access::{Caller, Permissions};
use raftwerk_node::admission::Exclusion;
use raftwerk_node::settings::Settings;
use raftwerk_node::{MemoryUsage, Retention};
use raftwerk_peers::Peers;
use raftwerk_wire::access::AccessError;
use raftwerk_wire::client::MemberStatus;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::ranges::LeaderReport;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::watch;

/// What requests for the node's health share with the monitor that tests its idle disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskDemand {
    /// Somebody has asked since the monitor last looked.
    pub is_requested: bool,
    /// The disk may not have been written for a minute.
    pub is_outdated: bool,
}

impl DiskDemand {
    pub fn awaits_test(&self) -> bool {
        self.is_requested && self.is_outdated
    }
}

/// The state that all groups on this node share.
pub struct LocalNode {
    pub id: NodeId,
    /// The id of the cluster.
    pub cluster: String,
    /// The scheduled backups, if `--backup-dir` is set.
    pub backups: Option<Arc<Backups>>,
    /// The store copies that this node retains for cluster-wide backups.
    pub pins: Arc<Pins>,
    pub permits: NodePermits,
    pub clients: Clients,
    pub access_queue: AccessQueue,
    pub own_url: PeerUrl,
    pub peers: Arc<Peers>,
    /// The settings of the cluster, as far as this node knows them.
    pub local_settings: Arc<LocalSettings>,
    /// A handle to the `Node` state machine in the event loop.
    pub handle: Arc<NodeHandle>,
    /// Request statistics since the last metrics sample.
    pub activity: Arc<Activity>,
    /// How far the node's shutdown has progressed.
    pub phases: ShutdownPhases,
    /// The interval between progress notifications of an idle etcd watch.
    pub watch_progress: Duration,
    /// The result of the last health check.
    pub problems: watch::Sender<Vec<HealthProblem>>,
    /// The problems that each background check last found, by the name of the check.
    findings: watch::Sender<BTreeMap<&'static str, Vec<HealthProblem>>>,
    pub disk_demand: watch::Sender<DiskDemand>,
    /// The data directory (`--data`).
    pub data: PathBuf,
    /// `--client-ca` is given.
    pub accepts_client_certs: bool,
    pub audit: Arc<AuditLog>,
    /// `--expect` is given, so the cluster adds and removes members by itself.
    has_expect_flag: bool,
    /// How long this node may serve its ranges after the leader of `main` last confirmed that the
    /// node's range map is current.
    pub confirmed_for: Span,
    /// The conditions that a node has to meet once after its start, before it reports itself ready.
    pub startup: Startup,
    /// The size of a store above which it accepts no new data.
    pub quota_bytes: Option<u64>,
    /// Request size limits. A whole request may be no larger than the largest value.
    pub request_limits: Limits,
    /// `--memory-bytes`.
    pub memory_bytes: Option<u64>,
    /// The memory limit in effect. Without `--memory-bytes`, it is derived from the cgroup's limit.
    pub memory_limit: watch::Sender<Option<u64>>,
    /// The last measurement, if there is a memory limit.
    pub memory_usage: watch::Sender<Option<MemoryUsage>>,
    /// How much history the flags allow.
    retention: Retention,
    /// Whether the node has reached `memory_limit`.
    pub memory_full: AtomicBool,
    /// The security warning if other machines can reach this node. Index 0 applies while
    /// authentication is disabled, and index 1 while it is enabled.
    exposure_warnings: [Option<String>; 2],
    /// The connections over which streams are proxied to other nodes.
    pool: ConnectionPool,
}

impl LocalNode {
    pub fn new(options: &ApiOptions, info: &NodeInfo, shared: &NodeChannels) -> LocalNode {
        LocalNode {
            id: info.id,
            cluster: info.cluster.to_string(),
            backups: BackupSchedule::of(options).map(|schedule| {
                let backups =
                    Backups::new(schedule, &info.cluster.to_string(), info.id, &info.data);
                Arc::new(backups.with_earlier_ids(&info.earlier_ids))
            }),
            pins: Arc::new(Pins::new(&shared.node)),
            permits: NodePermits::default(),
            clients: Clients::default(),
            access_queue: AccessQueue::default(),
            problems: watch::Sender::default(),
            findings: watch::Sender::default(),
            disk_demand: watch::Sender::default(),
            data: info.data.clone(),
            accepts_client_certs: info.accepts_client_certs,
            audit: Arc::new(AuditLog::new(&options.audit_prefixes)),
            has_expect_flag: info.autoscales,
            confirmed_for: info.confirmed_for,
            startup: Startup::default(),
            watch_progress: options.watch_progress(),
            quota_bytes: options.bounds.quota(),
            request_limits: options.bounds.request_limits(),
            memory_bytes: options.bounds.memory_bytes,
            memory_limit: watch::Sender::new(memory_limit(options.bounds.memory_bytes)),
            memory_usage: watch::Sender::new(None),
            retention: options.bounds.retention(),
            memory_full: AtomicBool::new(false),
            exposure_warnings: info.exposure_warnings.clone(),
            pool: ConnectionPool::new(shared.peers.client.clone()),
            own_url: info.own_url.clone(),
            peers: Arc::clone(&shared.peers),
            local_settings: Arc::clone(&shared.settings),
            handle: Arc::clone(&shared.node),
            activity: Arc::clone(&shared.activity),
            phases: shared.phases.clone(),
        }
    }

    /// How much history this node would now keep for `store`, as its leader.
    pub fn history_limit(&self, store: &Store) -> u64 {
        let Retention { bytes, ceiling, .. } = self.retention;
        let by_space = history_allowance(ceiling, ceiling.saturating_sub(store.live_bytes()));
        let usage = *self.memory_usage.borrow();
        let by_memory = usage.map_or(u64::MAX, |usage| usage.history_limit(store.history_bytes()));
        bytes.min(by_space).min(by_memory)
    }

    /// How long this node would keep a superseded revision, as a leader.
    pub fn history_seconds(&self) -> Option<u64> {
        let time = self.retention.time?;
        Some(Duration::from_micros(time.0).as_secs())
    }

    /// Whether the node has reached its memory limit.
    pub fn is_memory_full(&self) -> bool {
        self.memory_full.load(Relaxed)
    }

    /// Replaces the problems that the background check named `check` has found. A problem that
    /// names no node is attributed to this one.
    pub fn set_findings(&self, check: &'static str, mut problems: Vec<HealthProblem>) {
        for problem in &mut problems {
            problem.node.get_or_insert(self.id);
        }
        self.findings
            .send_modify(|all| drop(all.insert(check, problems)));
    }

    /// The problems that all background checks have found.
    pub fn findings(&self) -> Vec<HealthProblem> {
        self.findings.borrow().values().flatten().cloned().collect()
    }

    /// The address of any node.
    pub fn address(&self, node: NodeId) -> Option<raftwerk_wire::peer_url::PeerUrl> {
        if node == self.id {
            Some(self.own_url.clone())
        } else {
            self.peers
                .links
                .url(node)
                .or_else(|| self.url_when_added(node))
        }
    }

    /// The URL that was given when `member` was added, if it is still a member. The URL uses TLS
    /// whenever this node does.
    fn url_when_added(&self, member: NodeId) -> Option<PeerUrl> {
        let mut url = PeerUrl::parse(self.settings().member_urls.get(&member)?).ok()?;
        url.tls |= self.own_url.tls;
        let members = self.peers.roster.members()?;
        members.contains(&member).then_some(url)
    }

    /// Whether this node has an open connection to `peer`.
    pub fn is_connected_to(&self, peer: NodeId) -> bool {
        let (is_connected, _reason) = self.peers.connection_state(peer);
        is_connected
    }

    /// The URL of a node.
    pub fn url(&self, id: NodeId) -> Option<String> {
        self.address(id).map(|url| url.to_string())
    }

    /// The URL to show for a node. It keeps its host name while [`Self::url`] is an IP address.
    pub fn published_url(&self, id: NodeId) -> Option<String> {
        let url = self.peers.links.published_url(id);
        url.map(|url| url.to_string()).or_else(|| self.url(id))
    }

    /// Whether the cluster promotes and removes members by itself.
    pub fn autoscales(&self) -> bool {
        self.has_expect_flag || self.settings().ranges.self_healing
    }

    /// Every known node, with its URL.
    pub fn known_nodes(&self) -> Vec<(NodeId, String)> {
        let mut ids: Vec<NodeId> = self.peers.links.ids().chain([self.id]).collect();
        ids.sort_unstable();
        let known = ids
            .into_iter()
            .filter_map(|id| Some((id, self.published_url(id)?)));
        known.collect()
    }

    /// The channel over which streams are proxied to a node.
    pub fn channel_to(&self, node: NodeId) -> Arc<Channel> {
        // The pool drops its channels to nodes that are no longer known.
        let is_known = |other: NodeId| self.address(other).is_some();
        let connect_timeout = self.peers.links.connect_timeout(node);
        self.pool.channel(node, connect_timeout, is_known)
    }

    /// Fills in each member's URL, feature level and connection state.
    pub fn add_peer_status(&self, members: &mut [MemberStatus]) {
        for member in members {
            member.url = self.published_url(member.id).unwrap_or_default();
            member.level = self.peers.levels.of(member.id).unwrap_or_default();
            let (connected, error) = if member.id == self.id {
                (true, None)
            } else {
                self.peers.connection_state(member.id)
            };
            member.connected = connected;
            member.last_error = member.last_error.take().or(error);
        }
    }

    /// A warning if other machines can reach this node and it lacks TLS or authentication.
    pub fn exposure_warning(&self) -> Option<String> {
        let [without_auth, with_auth] = &self.exposure_warnings;
        if self.settings().access.enabled {
            with_auth.clone()
        } else {
            without_auth.clone()
        }
    }

    /// Checks that the cluster has accepted this node as a member, so that it may serve requests.
    ///
    /// # Errors
    /// The reason why the node is not admitted. A `forwarded` request gets `not_leader` instead,
    /// which makes its sender try another node.
    pub fn check_admitted(&self, forwarded: bool) -> Result<(), ApiError> {
        match self.peers.records.not_admitted() {
            None => Ok(()),
            Some(_) if forwarded => Err(problems::not_leader()),
            Some(reason) => Err(not_admitted_error(&reason)),
        }
    }

    /// Waits until this node is excluded from its cluster, so that its clients must use another.
    pub async fn excluded(&self) {
        let mut exclusion = self.peers.records.exclusion();
        // The sender lives as long as `self`.
        let _ = exclusion.wait_for(|is_excluded| *is_excluded).await;
    }

    /// The settings as they are applied on this node.
    #[must_use]
    pub fn settings(&self) -> Arc<Settings> {
        self.local_settings.get()
    }

    /// The recent status reports that the leaders of the ranges have sent.
    pub fn reports(&self) -> Vec<LeaderReport> {
        self.handle.view().reports.clone()
    }

    /// Runs `check` on the caller's permissions, according to this node's copy of the users and
    /// roles. Always passes while authentication is disabled.
    pub fn authorize(
        &self,
        caller: &Caller,
        check: impl FnOnce(Permissions) -> Result<(), AccessError>,
    ) -> Result<(), AccessError> {
        if !self.local_settings.may_require_auth() {
            return Ok(());
        }
        check(self.settings().access.permissions(caller)?)
    }

    /// Fails if authentication is enabled and the caller is not a valid user. This requires no
    /// particular permission.
    pub fn check_authenticated(&self, caller: &Caller) -> Result<(), AccessError> {
        self.authorize(caller, |_| Ok(()))
    }

    /// Whether a caller has all permissions, as everybody does while authentication is disabled.
    pub fn is_root(&self, caller: &Caller) -> bool {
        self.authorize(caller, |permissions| permissions.root())
            .is_ok()
    }

    /// Returns when a caller has lost the role `root`, or the password that its login depends on
    /// has changed.
    pub async fn root_login_ended(self: Arc<Self>, caller: Caller, needs_password: bool) {
        let is_outdated =
            || needs_password && has_changed_password(&self.settings().access, &caller);
        let mut changes = self.local_settings.subscribe();
        while self.is_root(&caller) && !is_outdated() && changes.changed().await.is_ok() {}
    }
}

/// The error for a request to a node that is not admitted to its cluster.
pub(crate) fn not_admitted_error(reason: &Exclusion) -> ApiError {
    ApiError::new(
        reason.kind(),
        format!("{reason}. Nothing was done; try another node"),
    )
}

/// The API's connections to the rest of the node.
pub struct NodeChannels {
    /// The event loop's input queue.
    pub inbox: Arc<Inbox>,
    /// The peer connections.
    pub peers: Arc<Peers>,
    /// The cluster settings, as published by the event loop.
    pub settings: Arc<LocalSettings>,
    /// The handle for node-wide requests.
    pub node: Arc<NodeHandle>,
    /// The observe stream.
    pub observer: Arc<Observer>,
    /// The Prometheus metrics.
    pub metrics: Arc<Metrics>,
    /// Request and fsync latencies for the console's next sample.
    pub activity: Arc<Activity>,
    /// The leader, as the event loop reports it.
    pub leader: LeadershipReceiver,
    /// The current shutdown phase.
    pub phases: ShutdownPhases,
}
