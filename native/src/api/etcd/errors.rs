//! The errors of etcd, word by word: its clients look the texts up in tables. They try another
//! member only after `Unavailable`.

use crate::grpc::Code::{
    DataLoss, FailedPrecondition, Internal, InvalidArgument, NotFound, OutOfRange,
    ResourceExhausted, Unavailable,
};
use crate::grpc::Status;
use crate::problem::{ApiError, ErrorKind};
use raftwerk_kv::{CommandError, StoreError};
use tokio::task::JoinError;

pub const BUSY: Status = ResourceExhausted.says("etcdserver: too many requests");
pub const COMPACTED: Status =
    OutOfRange.says("etcdserver: mvcc: required revision has been compacted");
pub const LEARNER: Status = FailedPrecondition.says("etcdserver: rpc not supported for learner");
pub const NO_LEADER: Status = Unavailable.says("etcdserver: no leader");
pub const NO_SPACE: Status = ResourceExhausted.says("etcdserver: mvcc: database space exceeded");
pub const STOPPED: Status = Unavailable.says("etcdserver: server stopped");
pub const TIMED_OUT: Status = Unavailable.says("etcdserver: request timed out");
pub const TOO_LARGE: Status = InvalidArgument.says("etcdserver: request is too large");
pub const WRONG_ANSWER: Status = Internal.says("a bug: the answer does not fit the request");

impl From<CommandError> for Status {
    fn from(error: CommandError) -> Status {
        match error {
            CommandError::EmptyKey => InvalidArgument.says("etcdserver: key is not provided"),
            CommandError::KeyTooLong { .. } => InvalidArgument.because(error),
            CommandError::ValueTooLong { .. } | CommandError::TransactionTooLong { .. } => {
                TOO_LARGE
            }
            CommandError::TooManyOperations => {
                InvalidArgument.says("etcdserver: too many operations in txn request")
            }
            CommandError::KeyChangedTwice => {
                InvalidArgument.says("etcdserver: duplicate key given in txn request")
            }
            CommandError::BadLeaseTime => OutOfRange.says("etcdserver: too large lease TTL"),
        }
    }
}

impl From<StoreError> for Status {
    fn from(error: StoreError) -> Status {
        match error {
            StoreError::Compacted { .. } => COMPACTED,
            StoreError::Future { .. } => {
                OutOfRange.says("etcdserver: mvcc: required revision is a future revision")
            }
            StoreError::NoSuchKey => InvalidArgument.says("etcdserver: key not found"),
            StoreError::NoSuchLease => NotFound.says("etcdserver: requested lease not found"),
            StoreError::LeaseExists => FailedPrecondition.says("etcdserver: lease already exists"),
        }
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Status {
        match error.kind() {
            ErrorKind::NoLeader
            | ErrorKind::NoMajority
            | ErrorKind::OutcomeUnknown
            | ErrorKind::Timeout => TIMED_OUT,
            ErrorKind::LeaderLost | ErrorKind::Lost | ErrorKind::Transferring => {
                Unavailable.says("etcdserver: leader changed")
            }
            ErrorKind::Fenced | ErrorKind::Stopping => STOPPED,
            ErrorKind::Corrupt => DataLoss.says("etcdserver: corrupt cluster"),
            ErrorKind::Unauthenticated => crate::access::AccessError::Anonymous.into(),
            ErrorKind::NoSpace => NO_SPACE,
            ErrorKind::Overloaded => BUSY,
            ErrorKind::TooLarge => TOO_LARGE,
            // etcd has no words for the rest.
            kind if kind.status() < 500 => FailedPrecondition.because(&error.problem().detail),
            _ => Unavailable.because(&error.problem().detail),
        }
    }
}

impl From<JoinError> for Status {
    fn from(_: JoinError) -> Status {
        STOPPED
    }
}
