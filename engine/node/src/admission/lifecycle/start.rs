//! What a process does before it runs a node.

use super::driver::{Network, Starting};
use super::removal::{self, Evidence};
use super::{Exit, JOIN_TIMEOUT, Lifecycle, RETRY_DELAY};
use crate::admission::joining::{Assignment, JoinState, check_id, is_caught_up, leader_url};
use crate::admission::{
    Locations, MoveCheck, MoveVerdict, REMOVED, StartPlan, dated_cluster_id, is_same_address,
};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raftwerk_core::ClusterId;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;

/// What the data directory says about the node that has run with it.
#[derive(Clone, Debug)]
pub struct Stored {
    /// Its ID and cluster.
    pub identity: (NodeId, ClusterId),
    /// Where it has run.
    pub locations: Locations,
    /// It knows of its removal.
    pub is_removed: bool,
}

/// How a start ends, unless the process exits.
#[derive(Clone, Debug)]
pub enum Start {
    /// Run the node that the directory or the flags describe.
    Run,
    /// Initialize the directory with this identity, and run that node.
    Initialize(Assignment),
    /// Restart the process, which then archives the data.
    Rejoin,
}

impl Lifecycle {
    /// Finds out which node to run. Call it after any [archiving](crate::admission::StartFlags::must_archive).
    /// It is safe to interrupt at any point.
    ///
    /// # Errors
    /// The process must exit.
    pub async fn start<H: Starting>(
        &self,
        stored: Option<Stored>,
        host: &H,
    ) -> Result<Start, H::Error> {
        if let Some(stored) = stored {
            return self.resume(stored, host).await;
        }
        let state = host.join_state()?;
        let plan = self.flags.plan(None, &state.clone().unwrap_or_default());
        let assignment = match plan.map_err(|err| Exit::Flags(err.to_string()))? {
            StartPlan::Run(..) if self.join.is_empty() => return Ok(Start::Run),
            StartPlan::Run(id, cluster) => self.fetch_members((id, cluster), host).await?,
            StartPlan::Create => create_cluster(host)?,
            StartPlan::Discover => {
                match state.as_ref().and_then(|state| state.assignment.clone()) {
                    Some(assignment) => assignment,
                    None => self.discover(state, host).await?,
                }
            }
        };
        Ok(Start::Initialize(assignment))
    }

    /// Makes sure that the directory is no copy, if it has moved or a peer has rejected it.
    async fn resume<H: Starting>(&self, stored: Stored, host: &H) -> Result<Start, H::Error> {
        let Stored {
            identity,
            mut locations,
            is_removed,
        } = stored;
        // Opening the directory reports a wrong `--id` or `--cluster`, which must not mark it.
        let plan = self.flags.plan(Some(identity), &JoinState::default());
        if plan != Ok(StartPlan::Run(identity.0, identity.1)) {
            return Ok(Start::Run);
        }
        if locations.is_copy && !self.rejoins_as_copy(locations.is_original_address(&self.url)) {
            return Err(self.exit_as_copy(identity, host).into());
        }
        // A node that knows of its removal connects to no peer.
        if is_removed {
            return Ok(Start::Run);
        }
        let mut peers = host.stored_urls();
        if locations.is_copy {
            peers.extend_from_slice(&self.join);
        }
        let (now, _) = host.clocks();
        let Some(mut check) = MoveCheck::new(now, identity, &self.url, &locations, peers) else {
            return Ok(Start::Run);
        };
        let is_protected =
            self.is_protected || host.join_state()?.is_some_and(|state| state.is_protected);
        let evidence =
            Evidence::for_starting(is_protected && !self.waives_node_key, host.keyring());
        host.search(async |network| {
            if locations.is_copy {
                let lacks_key = match evidence {
                    Evidence::Status => "",
                    Evidence::Proof(_) => {
                        " If the node key was replaced or lost, or the leader runs 0.11.0, stop \
                         this node, move its data directory aside, and start it with --join."
                    }
                };
                let reason = format!(
                    "{}. It waits for a leader, to rejoin under a new ID.{lacks_key} If the cluster \
                     has permanently lost its quorum, it needs `raftwerk recover`",
                    self.describe_copy(identity)
                );
                network.warn(&reason);
                host.notify_ready();
                host.notify_waiting(&reason);
            }
            let leader = loop {
                let survey = network.survey(&check.addresses).await;
                match check.on_round(network.now(), &survey.round.members) {
                    MoveVerdict::Moved => return Ok(Start::Run),
                    MoveVerdict::Copy => {
                        locations.is_copy = true;
                        host.store_locations(&locations)?;
                        return Err(self.exit_as_copy(identity, host).into());
                    }
                    MoveVerdict::Removed(index) => {
                        let report = (&survey.addresses[index], &survey.round.members[index]);
                        let leader = removal::confirm(network, identity.0, report, &evidence);
                        if let Some(leader) = leader.await {
                            break leader;
                        }
                    }
                    MoveVerdict::Wait => {}
                }
                network.sleep(RETRY_DELAY).await;
            };
            if !locations.is_copy && !self.flags.rejoins() {
                return Err(Exit::Data(REMOVED.to_string()).into());
            }
            removal::prepare_rejoin(host, check.addresses, leader)?;
            Ok(Start::Rejoin)
        })
        .await
    }

    /// The first start with `--id` and `--join`: queries `--join` until a member responds.
    async fn fetch_members<H: Starting>(
        &self,
        identity: (NodeId, ClusterId),
        host: &H,
    ) -> Result<Assignment, H::Error> {
        // All nodes may be started with the same list.
        let mut urls = self.join.clone();
        urls.retain(|url| !is_same_address(url, &self.url));
        if urls.is_empty() {
            let message = "--join lists only this node; specify existing cluster members";
            return Err(Exit::Flags(message.to_string()).into());
        }
        host.search(async |network| {
            let deadline = network.now() + JOIN_TIMEOUT;
            let mut has_logged = false;
            loop {
                let reasons = match self.first_status(identity, &urls, network).await {
                    Ok((url, status)) => return Ok(self.check_members(identity, &url, &status)?),
                    Err(failures) => failures.join("; "),
                };
                if !has_logged {
                    has_logged = true;
                    let seconds = JOIN_TIMEOUT.0 / 1_000_000;
                    network.info(&format!(
                        "no --join address has responded yet; retrying for {seconds} s: {reasons}"
                    ));
                }
                if network.now() >= deadline {
                    let message =
                        format!("cannot join the cluster: no --join address responded: {reasons}");
                    return Err(Exit::Timeout(message).into());
                }
                network.sleep(RETRY_DELAY).await;
            }
        })
        .await
    }

    /// The first trustworthy status with its address, or else a message for each failure.
    async fn first_status<N: Network>(
        &self,
        identity: (NodeId, ClusterId),
        urls: &[String],
        network: &N,
    ) -> Result<(String, Status), Vec<String>> {
        let (addresses, mut failures) = network.resolve(urls).await;
        // Query concurrently, because nodes that are also starting do not respond yet.
        let query = async |address: N::Address| {
            let status = self.trustworthy_status(identity, &address, network).await;
            (address.to_string(), status)
        };
        let mut requests = FuturesUnordered::from_iter(addresses.into_iter().map(query));
        while let Some((url, result)) = requests.next().await {
            match result {
                Ok(status) => return Ok((url, status)),
                Err(err) => failures.push(format!("{url}: {err}")),
            }
        }
        Err(failures)
    }

    /// The status at `address`, or the leader's if that has to confirm a conflict.
    async fn trustworthy_status<N: Network>(
        &self,
        (id, cluster): (NodeId, ClusterId),
        address: &N::Address,
        network: &N,
    ) -> Result<Status, String> {
        let status = network.status(address).await?;
        if status.cluster == cluster.to_string() && !is_caught_up(&status) {
            return Err("it is not a member, or has not caught up with its leader".to_string());
        }
        let applicant = self.applicant(id);
        let Some(taken) = applicant.unconfirmed_conflict(cluster, &self.url, &status) else {
            return Ok(status);
        };
        let leader = network.survey(leader_url(&status).as_slice()).await;
        let mut statuses = leader.round.members.into_iter();
        statuses
            .find(|status| status.leader == Some(status.node))
            .ok_or_else(|| {
                format!(
                    "no leader confirms whether {} still belongs to member {}",
                    taken.url, taken.owner
                )
            })
    }

    /// Checks the cluster ID in the status of the node at `url`, and that this node's ID and URL are
    /// free.
    fn check_members(
        &self,
        (id, cluster): (NodeId, ClusterId),
        url: &str,
        status: &Status,
    ) -> Result<Assignment, Exit> {
        if status.cluster != cluster.to_string() {
            return Err(Exit::Flags(format!(
                "the node at {url} belongs to cluster {}, but --cluster is {cluster}",
                status.cluster
            )));
        }
        check_id(id, &self.url, status).map_err(|err| Exit::Flags(err.to_string()))?;
        let is_free = self.applicant(id).check_url(&self.url, status);
        is_free.map_err(|err| Exit::Flags(format!("cannot join: {err}")))?;
        let mut assignment = Assignment::new(id, status);
        assignment.urls.retain(|(member, _)| *member != id);
        Ok(assignment)
    }
}

/// Stores the assignment before the log is created, so that an interrupted first start resumes with
/// the same cluster ID.
fn create_cluster<H: Starting>(host: &H) -> Result<Assignment, H::Error> {
    let (_, unix_millis) = host.clocks();
    let state = JoinState::first_node(dated_cluster_id(unix_millis, host.random()?));
    host.store_join_state(&state)?;
    Ok(state.assignment.expect("the first node assigns its own ID"))
}
