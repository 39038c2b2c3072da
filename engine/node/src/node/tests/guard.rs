//! Requests whose caller must be allowed to write the keys of a lease.

use super::*;
use crate::access::{self, Change, Permission};
use crate::freshness::{LeaseGuard, LeaseTicket, TicketStep};
use crate::request::{ReadError, ReadSubject};
use raftwerk_core::ReadPath;
use raftwerk_core::trace::Role;
use raftwerk_kv::{Keys, LeaseStep, MigrationStep, Operation, Put, Transaction};
use raftwerk_wire::access::PermissionType;
use std::assert_matches;

const LEASE: i64 = 7;

fn bob() -> access::Caller {
    access::Caller::with_password("bob".into(), 1)
}

/// A put that attaches `key` to the lease.
fn attach(key: &str) -> Command {
    let put = Put {
        lease: Some(LEASE),
        ..Put::new(key, "v")
    };
    Command::Transaction(Transaction {
        success: vec![Operation::Put(put)],
        ..Transaction::default()
    })
}

fn write(command: Command) -> ReplicaRequest {
    ReplicaRequest::Write(raftwerk_kv::Request::from(command).encode().into())
}

/// The requests that need a guard, each with its rejection.
fn guarded_requests() -> [(ReplicaRequest, Reply); 3] {
    let rejected = Reply::Write(WriteOutcome::Unauthorized);
    let leases = vec![LEASE];
    let renewal = ReplicaRequest::Read {
        path: Some(ReadPath::Leader),
        subject: ReadSubject::Renewal(LEASE),
    };
    [
        (write(attach("own")), rejected.clone()),
        (renewal, Reply::Read(Err(ReadError::Unauthorized))),
        (write(Command::RevokeLeases { leases }), rejected),
    ]
}

impl Cluster {
    /// A cluster with the lease, in which Bob may write only the key `own`.
    fn with_bob() -> Cluster {
        let mut cluster = Cluster::new();
        let own = Permission {
            key: b"own".to_vec(),
            end: Vec::new(),
            right: PermissionType::Write,
        };
        let mut settings = Settings::default();
        settings.access.enabled = true;
        for change in [
            Change::AddUser("bob".into(), None),
            Change::AddRole("own".into()),
            Change::GrantRole("bob".into(), "own".into()),
            Change::GrantPermission("own".into(), own),
        ] {
            settings.access.change(change).unwrap();
        }
        let lease = LEASE;
        let seconds = 3_600;
        for command in [
            settings.to_command(),
            Command::GrantLease { lease, seconds },
        ] {
            cluster.start_write(cluster.leader(), MAIN, command);
            cluster.next_result().unwrap();
        }
        cluster
    }

    fn begin_as_bob(&mut self, node: usize, request: ReplicaRequest) {
        self.begin_guarded(node, bob(), None, request);
    }

    fn begin_guarded(
        &mut self,
        node: usize,
        caller: access::Caller,
        ticket: Option<LeaseTicket>,
        request: ReplicaRequest,
    ) {
        let guard = LeaseGuard {
            caller,
            ticket,
            leases: vec![LEASE],
            settings: self.nodes[node].settings(),
        };
        let mut call = Call::new(MAIN, request, RetryWindow::Short);
        call.guard = Some(Arc::new(guard));
        self.call(node, call);
    }

    fn assert_bob_is_rejected(&mut self, node: usize) {
        for (request, rejection) in guarded_requests() {
            self.begin_as_bob(node, request);
            assert_matches!(
                self.next_result(), Err(AttemptError::Replied(reply)) if reply == rejection
            );
        }
    }

    /// Makes the lease count as shared with another group. To do so, this starts to migrate a key
    /// of the lease (`Seal`), aborts the migration (`Activate`), and deletes that key.
    fn share_lease(&mut self) {
        let seal = MigrationStep::Seal {
            parts: vec![Keys::One(b"moved"[..].into())],
            retires_source: false,
            source_anchor: b"a"[..].into(),
        };
        let steps = [seal, MigrationStep::Activate { revision: 0 }];
        let steps = steps.map(|step| Command::Migration { id: 1, step });
        let commands = [attach("moved")].into_iter().chain(steps);
        for command in commands.chain([Command::delete("moved")]) {
            self.start_write(self.leader(), MAIN, command);
            self.next_result().unwrap();
        }
    }

    /// Begins one step of changing the shared lease as `user`. `id` identifies the attempt that the
    /// step belongs to.
    fn begin_step(&mut self, id: u64, user: access::Caller, step: TicketStep) {
        let leader = self.leader();
        let lease = self.nodes[leader][MAIN].store().shared_lease(LEASE);
        let request = match step {
            TicketStep::Reserve | TicketStep::Check => ReplicaRequest::Read {
                path: Some(ReadPath::Leader),
                subject: ReadSubject::Store,
            },
            TicketStep::Attach { .. } => write(attach("own")),
            TicketStep::Revoke { .. } => write(Command::SharedLeases {
                step: LeaseStep::Revoke,
                leases: vec![lease.unwrap()],
            }),
        };
        let ticket = LeaseTicket {
            id,
            user,
            keys: None,
            step,
        };
        self.begin_guarded(leader, ticket.user.clone(), Some(ticket), request);
    }

    /// Runs `begin_step`, and returns whether the leader accepts the step.
    fn accepts(&mut self, id: u64, user: access::Caller, step: TicketStep) -> bool {
        self.begin_step(id, user, step);
        self.run_until(|cluster| !cluster.results.is_empty());
        self.results.remove(0).is_ok()
    }

    fn term(&self) -> u64 {
        self.nodes[self.leader()][MAIN].raft().view().term().0
    }

    /// Commits a command without applying it.
    fn commit_only(&mut self, leader: usize, command: Command) {
        self.delays_apply = true;
        self.start_write(leader, MAIN, command);
        self.run_until(|cluster| {
            cluster.nodes[leader][MAIN].applicable() > cluster.nodes[leader][MAIN].applied()
        });
    }
}

/// Bob may not write `secret`. From the moment that a put attaching it is in the log, and until it
/// is deleted, he can neither use, renew nor revoke the lease.
#[test]
fn a_key_guards_its_lease_before_it_is_applied() {
    let mut cluster = Cluster::with_bob();
    let leader = cluster.leader();
    cluster.commit_only(leader, attach("secret"));
    cluster.assert_bob_is_rejected(leader);
    cluster.delays_apply = false;
    cluster.next_result().unwrap();
    cluster.assert_bob_is_rejected(leader);

    cluster.start_write(leader, MAIN, Command::delete("secret"));
    cluster.next_result().unwrap();
    for (request, _) in guarded_requests() {
        cluster.begin_as_bob(leader, request);
        cluster.run_until(|cluster| !cluster.results.is_empty());
        cluster.results.remove(0).unwrap();
    }
}

#[test]
fn a_key_guards_its_lease_within_one_batch() {
    let mut cluster = Cluster::with_bob();
    let leader = cluster.leader();
    // An unrestricted client attaches `secret`, and Bob revokes the lease in the same batch. The
    // rejection of Bob's request arrives first, and the put then succeeds.
    let [.., (revocation, _)] = guarded_requests();
    cluster.start_write(leader, MAIN, attach("secret"));
    cluster.begin_as_bob(leader, revocation);
    assert!(cluster.next_result().is_err() && cluster.next_result().is_ok());
    assert!(cluster.nodes[leader][MAIN].store().get(b"secret").is_some());
}

#[test]
fn an_unapplied_settings_change_rejects_guarded_requests() {
    let mut cluster = Cluster::with_bob();
    let leader = cluster.leader();
    let mut settings = Settings::clone(&cluster.nodes[leader].settings());
    let delete = Change::DeleteUser("bob".into());
    settings.access.change(delete).unwrap();
    cluster.commit_only(leader, settings.to_command());
    cluster.assert_bob_is_rejected(leader);
}

#[test]
fn an_anonymous_write_is_rejected_once_authentication_is_enabled() {
    let mut cluster = Cluster::with_bob();
    let mut call = Call::new(MAIN, write(Command::put("a", "1")), RetryWindow::Short);
    call.is_anonymous = true;
    cluster.call(cluster.leader(), call);
    assert_matches!(cluster.next_result(), Err(AttemptError::StaleSettings));
}

/// A write without a user waits for an election, which its own node wins. Meanwhile, the node may
/// learn that authentication has been enabled, which raises its `auth_epoch` counter. The node has
/// not applied those settings, so only the counter shows that the write must be rejected.
#[test]
fn an_anonymous_write_is_checked_again_after_waiting_for_a_leader() {
    // Elections are deterministic, so an identical cluster reveals the winner.
    let winner = Cluster::new().leader();
    for learns_of_auth in [false, true] {
        let is_starting = false;
        let mut cluster = Cluster::boot(is_starting);
        cluster.run_until(|cluster| {
            cluster.nodes[winner][MAIN].raft().view().role() == Role::Candidate
        });
        let mut call = Call::new(MAIN, write(Command::put("a", "1")), RetryWindow::Election);
        call.is_anonymous = true;
        call.auth_epoch = Some(cluster.env.auth_epoch);
        cluster.call(winner, call);
        cluster.step();
        assert!(cluster.results.is_empty(), "the write waits");

        cluster.env.auth_epoch += u64::from(learns_of_auth);
        let result = cluster.next_result();
        let is_rejected = matches!(result, Err(AttemptError::StaleSettings));
        assert_eq!(is_rejected, learns_of_auth, "{result:?}");
        let is_written = cluster.nodes[winner][MAIN].store().get(b"a").is_some();
        assert_eq!(is_written, !learns_of_auth);
    }
}

/// The leader is loading a snapshot, which may enable authentication, so a write without a user
/// must not run yet. The error must not be `StaleSettings`: an older node that forwarded the write
/// would pass that on to its client instead of retrying.
#[test]
fn a_leader_that_loads_a_snapshot_postpones_an_anonymous_write() {
    let mut cluster = Cluster::new();
    let leader = cluster.leader();
    let mut call = Call::new(MAIN, write(Command::put("a", "1")), RetryWindow::Short);
    call.auth_epoch = Some(cluster.env.auth_epoch);
    let set_loading = |cluster: &mut Cluster, is_loading: bool| {
        cluster.delays_apply = is_loading;
        let replica = cluster.nodes[leader].groups[0].replica.as_mut().unwrap();
        replica.set_installing(is_loading.then(raftwerk_core::LogId::default));
    };

    set_loading(&mut cluster, true);
    cluster.call(leader, call.clone());
    let result = cluster.next_result();
    assert_matches!(result, Err(AttemptError::LoadingSnapshot));

    cluster.call(leader, call);
    cluster.step();
    set_loading(&mut cluster, false);
    cluster.next_result().unwrap();
}

/// A change to a lease that several groups share is optimistic: it reserves the lease, checks the
/// other groups, and then writes. A check by another user means that two changes are racing, so it
/// cancels the reservation. The first argument of `accepts` is an attempt ID.
#[test]
fn another_users_check_cancels_a_reservation() {
    use TicketStep::{Attach, Check, Reserve, Revoke};
    let mut cluster = Cluster::with_bob();
    let term = cluster.term();
    assert!(
        cluster.accepts(1, bob(), Attach { term }),
        "it is not shared yet"
    );
    cluster.share_lease();
    // Both kinds of write need a reservation.
    for (id, write_step) in [(10, Attach { term }), (20, Revoke { term })] {
        assert!(
            !cluster.accepts(id, bob(), write_step),
            "without a reservation"
        );

        // Another user's check cancels Bob's reservation for good.
        assert!(cluster.accepts(id, bob(), Reserve));
        assert!(cluster.accepts(2, access::Caller::Supervisor, Check));
        assert!(cluster.accepts(id, bob(), Reserve), "a delayed duplicate");
        assert!(!cluster.accepts(id, bob(), write_step));

        // Bob's own check does not.
        assert!(cluster.accepts(id + 1, bob(), Reserve));
        assert!(cluster.accepts(3, bob(), Check));
        assert!(cluster.accepts(id + 1, bob(), write_step));
    }
    // A reservation is valid only in the term in which it was made.
    assert!(cluster.accepts(4, bob(), Reserve));
    assert!(!cluster.accepts(4, bob(), Attach { term: term - 1 }));
}

#[test]
fn an_unapplied_revocation_rejects_a_check() {
    let mut cluster = Cluster::with_bob();
    cluster.share_lease();
    let leader = cluster.leader();
    let leases = Vec::from_iter(cluster.nodes[leader][MAIN].store().shared_lease(LEASE));
    let step = LeaseStep::Revoke;
    cluster.commit_only(leader, Command::SharedLeases { step, leases });
    assert!(!cluster.accepts(1, bob(), TicketStep::Check));
}
