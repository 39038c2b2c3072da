//! Maps errors to etcd's exact status messages, which its clients match on.

use super::Code::{
    DataLoss, FailedPrecondition, InvalidArgument, PermissionDenied, ResourceExhausted,
    Unauthenticated, Unavailable,
};
use super::Status;
use crate::access::{AccessError, MAX_NAME_BYTES};
use crate::problem::ErrorKind;

/// A limit is reached.
pub const BUSY: Status = ResourceExhausted.with_static("etcdserver: too many requests");
/// The disk or the quota is full.
pub const NO_SPACE: Status =
    ResourceExhausted.with_static("etcdserver: mvcc: database space exceeded");
/// The node is stopping.
pub const STOPPED: Status = Unavailable.with_static("etcdserver: server stopped");
/// The request timed out. A write may have been executed.
pub const TIMED_OUT: Status = Unavailable.with_static("etcdserver: request timed out");
/// The request is too long.
pub const TOO_LARGE: Status = InvalidArgument.with_static("etcdserver: request is too large");

/// Whether etcd would report this error as [`TIMED_OUT`].
#[must_use]
pub fn is_timeout(kind: ErrorKind) -> bool {
    use ErrorKind::{NoLeader, NoMajority, OutcomeUnknown, Timeout};
    matches!(kind, NoLeader | NoMajority | OutcomeUnknown | Timeout)
}

impl Status {
    /// The status for an error of the HTTP API.
    #[must_use]
    pub fn of(kind: ErrorKind, detail: &str) -> Status {
        match kind {
            kind if is_timeout(kind) => TIMED_OUT,
            ErrorKind::LeaderLost | ErrorKind::Lost | ErrorKind::Transferring => {
                Unavailable.with_static("etcdserver: leader changed")
            }
            ErrorKind::Fenced | ErrorKind::Stopping => STOPPED,
            ErrorKind::Corrupt => DataLoss.with_static("etcdserver: corrupt cluster"),
            ErrorKind::Unauthenticated => {
                InvalidArgument.with_static("etcdserver: user name is empty")
            }
            ErrorKind::Denied => AccessError::Denied(String::new()).into(),
            ErrorKind::NoSpace => NO_SPACE,
            ErrorKind::Overloaded => BUSY,
            ErrorKind::TooLarge => TOO_LARGE,
            // etcd has no equivalent for the remaining errors.
            ErrorKind::OverLimit => ResourceExhausted.with_message(detail),
            ErrorKind::SlowBody => Unavailable.with_message(detail),
            kind if kind.status() < 500 => FailedPrecondition.with_message(detail),
            _ => Unavailable.with_message(detail),
        }
    }
}

impl From<AccessError> for Status {
    fn from(error: AccessError) -> Status {
        let (code, text) = match error {
            AccessError::Busy => return BUSY,
            AccessError::NameTooLong => {
                return InvalidArgument
                    .with_message(format!("a name must be at most {MAX_NAME_BYTES} bytes"));
            }
            AccessError::Anonymous | AccessError::EmptyUser => {
                (InvalidArgument, "user name is empty")
            }
            AccessError::BadToken => (Unauthenticated, "invalid auth token"),
            AccessError::BadPassword => (
                InvalidArgument,
                "authentication failed, invalid user ID or password",
            ),
            AccessError::Denied(_) => (PermissionDenied, "permission denied"),
            AccessError::NotEnabled => (FailedPrecondition, "authentication is not enabled"),
            AccessError::EmptyRole => (InvalidArgument, "role name is empty"),
            AccessError::UserExists => (FailedPrecondition, "user name already exists"),
            AccessError::RoleExists => (FailedPrecondition, "role name already exists"),
            AccessError::NoSuchUser => (FailedPrecondition, "user name not found"),
            AccessError::NoSuchRole => (FailedPrecondition, "role name not found"),
            AccessError::RoleNotGranted => (FailedPrecondition, "role is not granted to the user"),
            AccessError::PermissionNotGranted => {
                (FailedPrecondition, "permission is not granted to the role")
            }
            AccessError::NoRootUser => (FailedPrecondition, "root user does not exist"),
            AccessError::NoRootRole => (FailedPrecondition, "root user does not have root role"),
            AccessError::RootRequired
            | AccessError::BadLimitPrefix
            | AccessError::RootUnlimited
            | AccessError::NoSuchLimit => (InvalidArgument, "invalid auth management"),
        };
        code.with_message(format!("etcdserver: {text}"))
    }
}
