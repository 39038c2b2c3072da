//! A [`Server`] for each range, so that routes treat a range as they treat `main`.
//!
//! One without a replica has no store, and forwards everything. A replica that is arriving or leaving may
//! lag for long, so it gets only the requests that other nodes have chosen it for.

use crate::api::forward::CONNECT;
use crate::api::{Answer, ApiCall, Server};
use crate::client::{Limits, stream};
use crate::limits::WATCH_SILENCE;
use crate::peers::groups::LocalReplica;
use crate::problem::ApiError;

use axum::http::{Response, header};

use raftwerk_kv::Keys;
use raftwerk_wire::ranges::KeyRange;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// By group, and by whether they have a replica.
pub type Servers = Mutex<BTreeMap<(u32, bool), Arc<Server>>>;

/// The range of a server.
#[derive(Clone)]
pub struct RangeScope {
    pub name: String,
    pub keys: Keys,
    group: u32,
    replica: Option<Arc<LocalReplica>>,
    main: Arc<Server>,
}

impl Server {
    /// The server of `main`, which has the settings.
    pub(in crate::api) fn main(&self) -> &Server {
        self.range.as_ref().map_or(self, |range| &range.main)
    }

    /// Its group.
    pub(in crate::api) fn group(&self) -> u32 {
        self.range.as_ref().map_or(0, |range| range.group)
    }

    /// Its replica, if it serves a range and has one.
    pub(in crate::api) fn replica(&self) -> Option<&LocalReplica> {
        self.range.as_ref()?.replica.as_deref()
    }

    /// Whether it has an event loop on this node.
    pub(in crate::api) fn has_store(&self) -> bool {
        self.range.is_none() || self.replica().is_some()
    }

    /// The server of this node's replica in a group.
    pub(in crate::api) fn replica_server(&self, group: u32) -> Option<Arc<Server>> {
        let settings = (group != 0).then(|| self.settings())?;
        Some(self.server_of(settings.ranges.group(group)?, true))
            .filter(|server| server.has_store())
    }

    /// The server for a request to a range.
    pub(in crate::api) fn server_of(&self, range: &KeyRange, forwarded: bool) -> Arc<Server> {
        let group = self.peers.group(range.group);
        let stays = range
            .on(self.id)
            .is_some_and(|own| !own.arriving && !own.leaving);
        let replica = group.replica().filter(|_| stays || forwarded);
        let (key, id) = (
            (range.group, replica.is_some()),
            replica.as_ref().map(|own| own.id),
        );
        let mut all = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = all.get(&key)
            && known.replica().map(|own| own.id) == id
        {
            return Arc::clone(known);
        }
        // Without the list, which would otherwise hold itself.
        let main = Server {
            servers: Arc::default(),
            ..self.clone()
        };
        let mut new = Server {
            leader: group.leader.subscribe(),
            acknowledged: Arc::default(),
            ..main.clone()
        };
        if let Some(replica) = &replica {
            new.inbox = Arc::clone(&replica.inbox);
            new.observer = Arc::clone(&replica.observer);
            new.metrics = Arc::clone(&replica.metrics);
        } else {
            (new.inbox, new.metrics) = Default::default();
            new.inbox.close();
        }
        new.range = Some(RangeScope {
            name: range.name.clone(),
            keys: range.keys(),
            group: range.group,
            replica,
            main: Arc::new(main),
        });
        let new = Arc::new(new);
        all.insert(key, Arc::clone(&new));
        new
    }

    /// The best node for a request that any replica can serve, unless it was forwarded once already.
    pub(in crate::api) fn holder(&self, forwarded: bool) -> Result<u64, ApiError> {
        let (settings, leader) = (self.settings(), self.leader.borrow().leader);
        let range = settings.ranges.group(self.group()).filter(|_| !forwarded);
        let replicas = range.iter().flat_map(|range| &range.replicas);
        let reachable = replicas.filter(|one| one.node == self.id || self.peers.state(one.node).0);
        let best =
            reachable.min_by_key(|one| (one.arriving, one.leaving, Some(one.node) != leader));
        best.map(|one| one.node).ok_or_else(ApiError::no_leader)
    }

    /// Lets a replica answer a `GET` whose answer is too long for memory.
    pub(in crate::api) async fn forward_stream(&self, call: &ApiCall) -> Answer {
        let url = self.url(self.holder(call.forwarded())?).unwrap_or_default() + &call.target;
        let limits = Limits {
            connect: CONNECT,
            total: WATCH_SILENCE,
            ..Limits::default()
        };
        let answer = match stream::begin(&self.client, &url, self.forwarded_headers(call), limits)
            .await
        {
            Ok(Ok(answer)) => answer,
            Ok(Err(refusal)) => {
                let problem = serde_json::from_slice(&refusal.body);
                return Err(problem.map_or_else(|_| ApiError::no_leader(), ApiError::from_problem));
            }
            Err(_) => return Err(ApiError::no_leader()),
        };
        let mut headers = answer.headers.clone();
        headers.remove(header::TRANSFER_ENCODING);
        let mut response = Response::new(answer.into_body());
        *response.headers_mut() = headers;
        Ok(response)
    }
}
