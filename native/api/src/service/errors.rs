//! The API errors for commands that the store rejects.

use raftwerk_kv::{CommandError, StoreError};
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_wire::problem::ErrorKind;

/// The API error for a store error.
pub(crate) fn rejected(error: StoreError) -> ApiError {
    let message = error.to_string();
    match error {
        StoreError::Compacted { .. } => ApiError::new(ErrorKind::Compacted, message),
        StoreError::Future { .. } => ApiError::new(ErrorKind::FutureRevision, message),
        StoreError::NotEmpty => ApiError::new(ErrorKind::NotEmpty, message),
        StoreError::Importing => {
            let message = format!(
                "{message}. Nothing was done; try again later. If `raftwerk restore` was \
                 interrupted, rerun it or run `raftwerk restore --abort`"
            );
            ApiError::new(ErrorKind::Restoring, message)
        }
        StoreError::Sealed => {
            let message = format!("{message}. Nothing was done; try again shortly");
            ApiError::new(ErrorKind::OldMap, message)
        }
        StoreError::Moved => {
            let message = format!(
                "{message}. Nothing was done; `raftwerk range list` shows which range owns \
                         them"
            );
            ApiError::new(ErrorKind::WrongRange, message)
        }
        StoreError::NoSuchLease => {
            let message = format!("{message}. With ranges, a lease must belong to its key's range");
            ApiError::new(ErrorKind::NotPossible, message)
        }
        StoreError::NoSuchKey
        | StoreError::NoSuchMigration
        | StoreError::LeaseExists
        | StoreError::NoSuchImport
        | StoreError::IncompleteImport => ApiError::new(ErrorKind::NotPossible, message),
    }
}

/// Records a validation error that is due to a size limit.
pub(crate) fn record_if_too_large(error: &CommandError) {
    use CommandError::{KeyTooLong, TooManyOperations, TransactionTooLong, ValueTooLong};
    if let KeyTooLong { .. } | ValueTooLong { .. } | TransactionTooLong { .. } | TooManyOperations =
        error
    {
        Limit::RequestSize.record();
    }
}
