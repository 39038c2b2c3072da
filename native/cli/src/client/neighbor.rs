//! Stops a command whose prefix lacks its slash. The rule is in `raftwerk_bulk`.

use super::connection::Connection;
use super::endpoints::Endpoints;
use crate::base::encoding::argument;
use crate::base::output::Failure;
use raftwerk_bulk::{Bytes, Error, find_neighbor};

/// Fails if `prefix` names a folder, but also matches its neighbors. `reserved` names count as keys.
pub async fn check(
    endpoints: &Endpoints,
    prefix: &[u8],
    reserved: &[Bytes],
) -> Result<(), Failure> {
    let connection = Connection::new(endpoints);
    let found = find_neighbor(&connection, prefix, reserved).await;
    let folder = argument(&[prefix, b"/"].concat());
    let prefix = argument(prefix);
    let advice = format!("Nothing was changed. For only the folder, use {folder}");
    Err(match found {
        Ok(None) => return Ok(()),
        Ok(Some(neighbor)) => Failure::new(
            "usage",
            format!(
                "the prefix {prefix} matches the folder {folder}, but also {}. {advice}. For every \
                 key that starts with {prefix}, add --literal-prefix",
                argument(&neighbor)
            ),
        ),
        Err(err) => {
            let mut failure = connection.failure(&err);
            failure.detail += &match err {
                Error::Denied(..) => format!(". {advice}"),
                _ => format!(
                    ". Nothing was changed, because it is unknown whether {prefix} matches more than \
                     the folder {folder}"
                ),
            };
            failure
        }
    })
}
