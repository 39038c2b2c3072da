//! How a new node gets its id and its cluster, and how it learns that it has lost them.
//!
//! A node without `--id` reads the nodes behind `--join`, round after round. It takes an id from a
//! cluster that it sees, and otherwise takes part in `founding` one. Each step is on disk before
//! another node can see it, so the node may die at any moment.

use super::founding::{self, Step};
use super::{Newcomer, Plan, UsedIds};
use raftwerk_core::ClusterId;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::peer_url::PeerUrl;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How far a node without `--id` has come.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// A random number that identifies the node until it has an id.
    pub token: u64,
    /// It was removed from a cluster. That one exists, so it founds no other.
    pub was_member: bool,
    /// The plan that it has proposed or accepted.
    pub plan: Option<Plan>,
    /// The end of its search.
    pub assignment: Option<Assignment>,
}

/// What flags would otherwise say about a new node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    /// Its id.
    pub id: u64,
    /// Its cluster, in hexadecimal.
    pub cluster: String,
    /// The first members of that cluster.
    pub founders: Vec<u64>,
    /// The URLs of other members.
    pub urls: Vec<(u64, String)>,
}

impl Assignment {
    /// This id, in the cluster of the node that has this status.
    #[must_use]
    pub fn new(id: u64, status: &Status) -> Assignment {
        let known = status
            .members
            .iter()
            .filter(|member| !member.url.is_empty());
        Assignment {
            id,
            cluster: status.cluster.clone(),
            founders: status.founders.clone(),
            urls: known
                .map(|member| (member.id, member.url.clone()))
                .collect(),
        }
    }
}

/// What the nodes behind `--join` have answered in one round.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// Those that have a cluster.
    pub members: Vec<Status>,
    /// Those that have none. This node may be among them.
    pub newcomers: Vec<Newcomer>,
    /// Names and addresses without a usable answer, each with the reason.
    pub silent: Vec<String>,
}

/// What a node does after a round.
#[derive(Clone, Debug)]
pub enum Decision {
    /// Nothing, for this reason.
    Wait(String),
    /// It records this plan, or that it has none, and only then shows it. With a line for the log.
    Plan(Option<Plan>, &'static str),
    /// It asks for an id at these positions of [`Survey::members`], which are all of one cluster. It
    /// asks one after the other, since each answer uses up an id, and records the first id that it gets.
    AskForId(Vec<usize>),
    /// It records this, and starts.
    Start(Assignment),
}

/// A node that looks for its cluster.
#[derive(Clone, Debug, Default)]
pub struct Search {
    /// What is on its disk.
    pub record: Record,
    /// Its URL.
    pub url: String,
    /// `--expect`: how many nodes found a cluster.
    pub expect: Option<u8>,
    /// `--cluster`: the only cluster that it may join.
    pub cluster: Option<ClusterId>,
}

impl Search {
    /// What it shows to the others.
    #[must_use]
    pub fn shown(&self) -> Newcomer {
        let may_found = self.cluster.is_none() && !self.record.was_member;
        Newcomer {
            token: self.record.token,
            url: self.url.clone(),
            expect: self.expect.filter(|_| may_found),
            plan: self.record.plan.clone(),
        }
    }

    /// Decides after a round. `drawn` is a new random id, for a cluster that it may propose.
    #[must_use]
    pub fn decide(&self, survey: &Survey, drawn: ClusterId) -> Decision {
        if survey.members.is_empty() {
            self.found(survey, drawn)
        } else {
            self.join(&survey.members)
        }
    }

    fn found(&self, survey: &Survey, drawn: ClusterId) -> Decision {
        let mut others = survey.newcomers.clone();
        others.retain(|other| other.token != self.record.token);
        match founding::step(&self.shown(), &others, &survey.silent) {
            Step::Wait(why) => Decision::Wait(why),
            Step::Propose(founders) => {
                let cluster = drawn.to_string();
                Decision::Plan(Some(Plan { cluster, founders }), founding::PROPOSED)
            }
            Step::Accept(plan) => Decision::Plan(Some(plan), founding::AGREED),
            Step::DropPlan => Decision::Plan(None, "restarting bootstrap: the nodes have changed"),
            Step::Found(plan) => {
                let url = |other: Newcomer| Some((plan.id_of(other.token)?, other.url));
                Decision::Start(Assignment {
                    id: 1,
                    urls: others.into_iter().filter_map(url).collect(),
                    founders: (1..=plan.founders.len() as u64).collect(),
                    cluster: plan.cluster,
                })
            }
        }
    }

    fn join(&self, members: &[Status]) -> Decision {
        if let Some(plan) = &self.record.plan
            && let Some(id) = plan.id_of(self.record.token)
            && let Some(status) = members.iter().find(|status| status.cluster == plan.cluster)
        {
            return Decision::Start(Assignment::new(id, status));
        }
        let given = self.cluster.map(|cluster| cluster.to_string());
        let fits = |at: &usize| {
            given
                .as_ref()
                .is_none_or(|given| members[*at].cluster == *given)
        };
        let mut fitting: Vec<usize> = (0..members.len()).filter(fits).collect();
        let mut clusters = fitting.iter().map(|at| &members[*at].cluster);
        let Some(first) = clusters.next() else {
            let given = given.unwrap_or_default();
            return Decision::Wait(format!(
                "none of the discovered nodes belongs to cluster {given}: check --cluster"
            ));
        };
        if let Some(other) = clusters.find(|other| *other != first) {
            return Decision::Wait(format!(
                "found the clusters {first} and {other}: choose one with --cluster"
            ));
        }
        fitting.retain(|at| members[*at].leader.is_some());
        if fitting.is_empty() {
            return Decision::Wait(format!(
                "waits for an id from cluster {first}: it has no leader"
            ));
        }
        Decision::AskForId(fitting)
    }
}

/// Why a new node cannot use its `--id`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdTaken {
    /// The member at this URL has it.
    InUse(u64, String),
    /// A former member had it.
    Used(u64),
}

impl fmt::Display for IdTaken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IdTaken::InUse(id, url) => write!(f, "id {id} belongs to the node at {url}")?,
            IdTaken::Used(id) => {
                write!(
                    f,
                    "id {id} belonged to a node that was removed from the cluster"
                )?;
            }
        }
        f.write_str("; a new node needs an --id that was never used")
    }
}

/// Checks the `--id` of a new node against the status of a member. If the node was added by hand
/// before its start, the cluster already knows it, under its own URL.
///
/// # Errors
/// Another node has or had the id.
pub fn check_id(id: u64, own_url: &str, status: &Status) -> Result<(), IdTaken> {
    let known = status.members.iter().find(|member| member.id == id);
    match known.map(|member| member.url.as_str()) {
        Some(url) if url.is_empty() || url == own_url.trim_end_matches('/') => Ok(()),
        Some(url) => Err(IdTaken::InUse(id, url.to_string())),
        None if was_used(id, status) => Err(IdTaken::Used(id)),
        None => Ok(()),
    }
}

/// A new node's URL belongs to another member, which has probably lost its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlTaken {
    /// That member.
    pub owner: u64,
    /// Its URL.
    pub url: String,
}

impl fmt::Display for UrlTaken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UrlTaken { owner, url } = self;
        write!(
            f,
            "{url} belongs to member {owner}. If that member's data still exists, start it with its \
             data directory. If the data is lost, run `raftwerk member remove {owner}`, start the \
             new node, and run `raftwerk member promote`. With etcdctl, run `member remove \
             {owner:x}` and `member add` before you start it. In a sharded cluster, first run \
             `raftwerk drain {owner}`"
        )
    }
}

/// Checks that no other member has the URL of a new node. `id` is `None` until the node has one.
///
/// Otherwise a wiped member would return as a learner, while its voter stays dead and looks started.
///
/// # Errors
/// Another member has it.
pub fn check_url(id: Option<u64>, url: &str, members: &[MemberStatus]) -> Result<(), UrlTaken> {
    let socket = |text: &str| {
        let url = PeerUrl::parse(text).ok()?;
        Some((url.host().to_ascii_lowercase(), url.port()))
    };
    let wanted = socket(url);
    let has_url = |member: &&MemberStatus| wanted.is_some() && socket(&member.url) == wanted;
    let mut owners = members.iter().filter(has_url);
    // Earlier releases allowed duplicates, and such a member must be able to restart.
    if owners.clone().any(|member| Some(member.id) == id) {
        return Ok(());
    }
    owners.next().map_or(Ok(()), |member| {
        Err(UrlTaken {
            owner: member.id,
            url: member.url.clone(),
        })
    })
}

fn was_used(id: u64, status: &Status) -> bool {
    UsedIds(status.used_ids.clone()).contains(id)
}

/// Whether this is the status of a leader in whose log a former member is missing. The node gives up
/// its data only when a later status shows that this [`is_committed`].
#[must_use]
pub fn has_removed(status: &Status, id: u64) -> bool {
    status.leader == Some(status.node)
        && was_used(id, status)
        && status.members.iter().all(|member| member.id != id)
}

/// Whether the log that a leader had `before` is committed `now`.
#[must_use]
pub fn is_committed(before: &Status, now: &Status) -> bool {
    (now.node, now.term) == (before.node, before.term) && now.commit >= before.last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_taken_in_any_spelling_except_by_its_owner() {
        let member = |(id, url): (u64, &str)| MemberStatus {
            id,
            url: url.to_string(),
            ..MemberStatus::default()
        };
        let members = [(1, "http://a:1"), (2, ""), (3, "http://a:1")].map(member);
        for (id, url, owner) in [
            (None, "http://a:1", Some(1)),
            (Some(4), "https://A:01/", Some(1)),
            (Some(2), "http://a:1", Some(1)),
            (Some(3), "http://a:1", None),
            (Some(4), "http://a:2", None),
            (None, "", None),
        ] {
            let taken = check_url(id, url, &members).err();
            assert_eq!(taken.map(|taken| taken.owner), owner, "{id:?} {url}");
        }
    }

    #[test]
    fn a_node_that_could_bootstrap_waits_for_a_cluster_without_a_leader() {
        let search = Search {
            record: Record::default(),
            url: String::new(),
            expect: Some(1),
            cluster: None,
        };
        let decide = |survey: &Survey| search.decide(survey, ClusterId(1));
        let mut survey = Survey::default();
        assert!(matches!(decide(&survey), Decision::Plan(Some(_), _)));
        survey.members.push(Status::default());
        assert!(matches!(decide(&survey), Decision::Wait(why) if why.contains("no leader")));
        survey.members[0].leader = Some(1);
        assert!(matches!(decide(&survey), Decision::AskForId(members) if members == [0]));
    }
}
