//! The traits that `openraft` requires of its host: types, log storage, state machine and network.

use crate::harness::Digest;
use futures_util::{Stream, TryStreamExt};
use openraft::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{
    EntryPayload, LogState, OptionalSend, RaftLogReader, RaftNetworkFactory, RaftNetworkV2,
    RaftSnapshotBuilder,
};
use std::fmt;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

openraft::declare_raft_types!(
    /// Reference-counted commands and empty responses. All other types are the defaults.
    pub Types: D = Command, R = (), Node = (),
);

/// A command whose clones share its bytes.
#[derive(Clone, Debug)]
pub struct Command(Arc<[u8]>);

impl Command {
    /// Copies a command out of the client's buffer.
    pub fn copy(command: &[u8]) -> Command {
        Command(Arc::from(command))
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// An in-memory log and vote, shared with log readers. Indexes start at zero, and those below
/// `purged` are compacted.
#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<Stored>>);

#[derive(Default)]
struct Stored {
    entries: Vec<EntryOf<Types>>,
    purged: u64,
    last_purged: Option<LogIdOf<Types>>,
    vote: Option<VoteOf<Types>>,
}

impl Log {
    fn lock(&self) -> MutexGuard<'_, Stored> {
        self.0.lock().expect("the lock should not be poisoned")
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Result<Vec<EntryOf<Types>>, io::Error>
    where
        R: RangeBounds<u64> + Clone + fmt::Debug + OptionalSend,
    {
        let stored = self.lock();
        let offset = |log_index: u64| log_index.saturating_sub(stored.purged) as usize;
        let start = match range.start_bound() {
            Bound::Included(log_index) => offset(*log_index),
            Bound::Excluded(log_index) => offset(*log_index + 1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(log_index) => offset(*log_index + 1),
            Bound::Excluded(log_index) => offset(*log_index),
            Bound::Unbounded => stored.entries.len(),
        };
        let end = end.min(stored.entries.len());
        Ok(stored.entries.get(start..end).unwrap_or_default().to_vec())
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<Types>>, io::Error> {
        Ok(self.lock().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let stored = self.lock();
        let last = stored.entries.last().map(|entry| entry.log_id);
        Ok(LogState {
            last_purged_log_id: stored.last_purged,
            last_log_id: last.or(stored.last_purged),
        })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Result<(), io::Error> {
        self.lock().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, done: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.lock().entries.extend(entries);
        done.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> Result<(), io::Error> {
        let mut stored = self.lock();
        let keep = last.map_or(0, |last| last.index + 1) - stored.purged;
        stored.entries.truncate(keep as usize);
        Ok(())
    }

    async fn purge(&mut self, upto: LogIdOf<Types>) -> Result<(), io::Error> {
        let mut stored = self.lock();
        let purge_count = upto.index + 1 - stored.purged;
        stored.entries.drain(..purge_count as usize);
        stored.purged = upto.index + 1;
        stored.last_purged = Some(upto);
        Ok(())
    }
}

/// The state machine: a digest, shared with the benchmark.
#[derive(Clone, Default)]
pub struct StateMachine(Arc<Mutex<Applied>>);

#[derive(Default)]
struct Applied {
    digest: Digest,
    last: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
}

impl StateMachine {
    /// The current digest.
    pub fn digest(&self) -> Digest {
        self.lock().digest
    }

    fn lock(&self) -> MutexGuard<'_, Applied> {
        self.0.lock().expect("the lock should not be poisoned")
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = ();
    type SnapshotBuilder = StateMachine;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>), io::Error> {
        let applied = self.lock();
        Ok((applied.last, applied.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some((entry, client)) = entries.try_next().await? {
            let mut applied = self.lock();
            applied.last = Some(entry.log_id);
            match &entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => applied.digest.apply(&command.0),
                EntryPayload::Membership(members) => {
                    let id = Some(entry.log_id);
                    applied.membership = StoredMembershipOf::<Types>::new(id, members.clone());
                }
            }
            if let Some(client) = client {
                client.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> StateMachine {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMetaOf<Types>,
        (): (),
    ) -> Result<(), io::Error> {
        unreachable!("no follower lags enough to need a snapshot")
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<Types, ()>>, io::Error> {
        Ok(None)
    }
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    type SnapshotData = ();

    /// The snapshot is empty. It exists only to allow log compaction.
    async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types, ()>, io::Error> {
        let applied = self.lock();
        Ok(SnapshotOf::<Types, ()> {
            meta: SnapshotMetaOf::<Types> {
                last_log_id: applied.last,
                last_membership: applied.membership.clone(),
            },
            snapshot: (),
        })
    }
}

type Node = openraft::Raft<Types, StateMachine>;

/// The in-process network: a handle for each node, and a message counter.
#[derive(Clone, Default)]
pub struct Router {
    nodes: Arc<OnceLock<Vec<Node>>>,
    messages: Arc<AtomicU64>,
}

impl Router {
    /// Registers the nodes, with IDs starting at 1.
    pub fn connect(&self, nodes: &[Node]) {
        assert!(self.nodes.set(nodes.to_vec()).is_ok(), "connected once");
    }

    /// The number of requests and replies so far.
    pub fn messages(&self) -> u64 {
        self.messages.load(Ordering::Relaxed)
    }
}

/// A connection to one node. It also serves as the connection factory.
pub struct Connection {
    network: Router,
    target: u64,
}

impl Connection {
    /// Creates the connection factory.
    pub fn new(network: &Router) -> Connection {
        Connection {
            network: network.clone(),
            // The factory itself connects to no node.
            target: 0,
        }
    }

    /// Returns the target node, and counts one request and its reply.
    fn peer(&self) -> &Node {
        self.network.messages.fetch_add(2, Ordering::Relaxed);
        let nodes = self.network.nodes.get().expect("is connected");
        &nodes[self.target as usize - 1]
    }
}

impl RaftNetworkFactory<Types> for Connection {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, (): &()) -> Connection {
        Connection {
            network: self.network.clone(),
            target,
        }
    }
}

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let response = self.peer().append_entries(request).await;
        Ok(response.expect("the peer should keep running"))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let response = self.peer().vote(request).await;
        Ok(response.expect("the peer should keep running"))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let response = self.peer().pre_vote(request).await;
        Ok(response.expect("the peer should keep running"))
    }

    async fn full_snapshot(
        &mut self,
        _: VoteOf<Types>,
        _: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        unreachable!("no follower lags enough to need a snapshot")
    }
}
