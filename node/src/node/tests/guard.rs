//! Requests whose caller must be allowed to write the keys of a lease.

use super::*;
use crate::access::{self, Change, LeaseGuard, Permission};
use crate::{ReadError, Subject};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Operation, Put, Transaction};
use raftwerk_wire::access::Right;

const LEASE: i64 = 7;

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

fn write(command: Command) -> Request {
    Request::Write(raftwerk_kv::Request::from(command).encode().into())
}

/// The requests that need a guard, each with its rejection.
fn guarded_requests() -> [(Request, Reply); 3] {
    let rejected = Reply::Write(WriteOutcome::Unauthorized);
    let leases = vec![LEASE];
    let renewal = Request::Read {
        path: Some(ReadPath::Leader),
        subject: Subject::Renewal(LEASE),
    };
    [
        (write(attach("own")), rejected.clone()),
        (renewal, Reply::Read(Err(ReadError::Unauthorized))),
        (write(Command::RevokeLeases { leases }), rejected),
    ]
}

impl Rig {
    /// A cluster with the lease, in which Bob may write only the key `own`.
    fn with_bob() -> Rig {
        let mut rig = Rig::new();
        let own = Permission {
            key: b"own".to_vec(),
            end: Vec::new(),
            right: Right::Write,
        };
        let mut settings = Settings::default();
        settings.access.enabled = true;
        for change in [
            Change::AddUser("bob".into(), None),
            Change::AddRole("own".into()),
            Change::GrantRole("bob".into(), "own".into()),
            Change::Permit("own".into(), own),
        ] {
            settings.access.change(change).unwrap();
        }
        let (lease, seconds) = (LEASE, 3_600);
        for command in [
            settings.to_command(),
            Command::GrantLease { lease, seconds },
        ] {
            rig.begin_write(rig.leader(), MAIN, command);
            rig.answer().unwrap();
        }
        rig
    }

    fn begin_as_bob(&mut self, at: usize, request: Request) {
        let guard = LeaseGuard {
            caller: access::Caller::User("bob".into(), 1),
            leases: vec![LEASE],
            settings: self.nodes[at].settings(),
        };
        let mut call = Call::new(MAIN, request, RetryWindow::Short);
        call.guard = Some(Arc::new(guard));
        self.call(at, call);
    }

    fn assert_bob_is_rejected(&mut self, at: usize) {
        for (request, rejection) in guarded_requests() {
            self.begin_as_bob(at, request);
            assert!(matches!(self.answer(), Err(Failure::Replied(reply)) if reply == rejection));
        }
    }

    /// Commits a command without applying it.
    fn commit_only(&mut self, leader: usize, command: Command) {
        self.delays_apply = true;
        self.begin_write(leader, MAIN, command);
        self.until(|rig| rig.nodes[leader][MAIN].applicable() > rig.nodes[leader][MAIN].applied());
    }
}

#[test]
fn a_key_guards_its_lease_before_it_is_applied() {
    let mut rig = Rig::with_bob();
    let leader = rig.leader();
    rig.commit_only(leader, attach("secret"));
    rig.assert_bob_is_rejected(leader);
    rig.delays_apply = false;
    rig.answer().unwrap();
    rig.assert_bob_is_rejected(leader);

    rig.begin_write(leader, MAIN, Command::delete("secret"));
    rig.answer().unwrap();
    for (request, _) in guarded_requests() {
        rig.begin_as_bob(leader, request);
        rig.until(|rig| !rig.answers.is_empty());
        rig.answers.remove(0).unwrap();
    }
}

#[test]
fn a_key_guards_its_lease_within_one_batch() {
    let mut rig = Rig::with_bob();
    let leader = rig.leader();
    let [.., (revocation, _)] = guarded_requests();
    rig.begin_write(leader, MAIN, attach("secret"));
    rig.begin_as_bob(leader, revocation);
    assert!(rig.answer().is_err() && rig.answer().is_ok());
    assert!(rig.nodes[leader][MAIN].store().get(b"secret").is_some());
}

#[test]
fn an_unapplied_settings_change_rejects_guarded_requests() {
    let mut rig = Rig::with_bob();
    let leader = rig.leader();
    let mut settings = Settings::clone(&rig.nodes[leader].settings());
    let delete = Change::DeleteUser("bob".into());
    settings.access.change(delete).unwrap();
    rig.commit_only(leader, settings.to_command());
    rig.assert_bob_is_rejected(leader);
}

#[test]
fn an_anonymous_write_is_rejected_once_authentication_is_enabled() {
    let mut rig = Rig::with_bob();
    let mut call = Call::new(MAIN, write(Command::put("a", "1")), RetryWindow::Short);
    call.is_anonymous = true;
    rig.call(rig.leader(), call);
    assert!(matches!(rig.answer(), Err(Failure::StaleSettings)));
}
