//! gRPC status codes and errors.

pub mod errors;

use std::borrow::Cow;

/// The error codes of gRPC that are used here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "gRPC defines them")]
pub enum Code {
    Canceled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

/// The error that ends a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The code, by which clients decide whether to retry.
    pub code: Code,
    /// The error message.
    pub message: Cow<'static, str>,
}

impl Code {
    /// The code with this number, or `Unknown`.
    #[must_use]
    pub fn from_number(number: u8) -> Code {
        use Code::*;
        let all = [
            Canceled,
            InvalidArgument,
            DeadlineExceeded,
            NotFound,
            PermissionDenied,
            ResourceExhausted,
            FailedPrecondition,
            OutOfRange,
            Unimplemented,
            Internal,
            Unavailable,
            DataLoss,
            Unauthenticated,
        ];
        all.into_iter()
            .find(|code| *code as u8 == number)
            .unwrap_or(Unknown)
    }

    /// Creates a status with a static message.
    #[must_use]
    pub const fn with_static(self, message: &'static str) -> Status {
        Status {
            code: self,
            message: Cow::Borrowed(message),
        }
    }

    /// Creates a status with a formatted message.
    #[must_use]
    pub fn with_message(self, message: impl ToString) -> Status {
        Status {
            code: self,
            message: message.to_string().into(),
        }
    }
}
