//! etcd's error statuses. The texts must match exactly, because clients look them up in tables.
//! Clients try another member only after `Unavailable`.

use crate::service::TooExpensive;
use crate::service::errors::record_if_too_large;
use raftwerk_kv::{CommandError, StoreError};
use raftwerk_net::grpc::Code::{
    FailedPrecondition, Internal, InvalidArgument, NotFound, OutOfRange, ResourceExhausted,
    Unavailable,
};
use raftwerk_net::grpc::Status;
pub use raftwerk_net::grpc::errors::{BUSY, STOPPED, TIMED_OUT, TOO_LARGE, is_timeout};
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_wire::access::AccessError;

pub const COMPACTED: Status =
    OutOfRange.with_static("etcdserver: mvcc: required revision has been compacted");
pub const FUTURE: Status =
    OutOfRange.with_static("etcdserver: mvcc: required revision is a future revision");
pub const NO_LEADER: Status = Unavailable.with_static("etcdserver: no leader");
pub const UNEXPECTED_RESULT: Status = Internal.with_static(
    "internal error: the response does not match the \
                                                request",
);

/// A typed failure, for callers that act on the cause. A [`Status`] has only a code and a message.
pub enum EtcdError {
    /// The store rejected the command.
    Rejected(StoreError),
    /// This node or the leader could not serve it.
    Node(ApiError),
    /// Any other failure.
    Other(Status),
}

impl From<ApiError> for EtcdError {
    fn from(error: ApiError) -> EtcdError {
        EtcdError::Node(error)
    }
}

impl From<AccessError> for EtcdError {
    fn from(error: AccessError) -> EtcdError {
        EtcdError::Other(error.into())
    }
}

impl From<Status> for EtcdError {
    fn from(status: Status) -> EtcdError {
        EtcdError::Other(status)
    }
}

impl From<EtcdError> for Status {
    fn from(error: EtcdError) -> Status {
        match error {
            EtcdError::Rejected(error) => rejected(error),
            EtcdError::Node(error) => error.into(),
            EtcdError::Other(status) => status,
        }
    }
}

impl From<TooExpensive> for Status {
    fn from(error: TooExpensive) -> Status {
        Limit::ResponseSize.reject(ResourceExhausted.with_message(error.0))
    }
}

/// The status for a command that fails validation.
pub fn invalid(error: CommandError) -> Status {
    record_if_too_large(&error);
    match error {
        CommandError::EmptyKey => InvalidArgument.with_static("etcdserver: key is not provided"),
        CommandError::KeyTooLong { .. } => InvalidArgument.with_message(error),
        CommandError::ValueTooLong { .. } | CommandError::TransactionTooLong { .. } => TOO_LARGE,
        CommandError::TooManyOperations => {
            InvalidArgument.with_static("etcdserver: too many operations in txn request")
        }
        CommandError::KeyChangedTwice => {
            InvalidArgument.with_static("etcdserver: duplicate key given in txn request")
        }
        CommandError::BadLeaseTime => OutOfRange.with_static("etcdserver: too large lease TTL"),
    }
}

/// The status for a store error.
pub fn rejected(error: StoreError) -> Status {
    match error {
        StoreError::Compacted { .. } => COMPACTED,
        StoreError::Future { .. } => FUTURE,
        StoreError::NoSuchKey => InvalidArgument.with_static("etcdserver: key not found"),
        StoreError::NoSuchLease => NotFound.with_static("etcdserver: requested lease not found"),
        StoreError::LeaseExists => {
            FailedPrecondition.with_static("etcdserver: lease already exists")
        }
        // etcd has no equivalent for these.
        StoreError::Importing
        | StoreError::NotEmpty
        | StoreError::NoSuchImport
        | StoreError::Sealed
        | StoreError::Moved
        | StoreError::NoSuchMigration
        | StoreError::IncompleteImport => crate::service::errors::rejected(error).into(),
    }
}
