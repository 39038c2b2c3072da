//! `access init`: enables authentication in one step that is safe to repeat, so that a container
//! without a shell can run it at every deployment.

use super::{ENABLE_WAIT, trusted};
use crate::base::output::{Failure, Output};
use crate::client::credentials::{ACCESS_PATH, read_password_file};
use crate::client::endpoints::{Endpoints, parse_json};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_wire::access::{AccessChange, AccessList};
use raftwerk_wire::problem::ErrorKind;
use serde_json::json;
use std::path::Path;

/// The name of both the administrator and its role.
const ROOT: &str = "root";

/// Creates `root` with the password in `file`, and enables authentication unless it is enabled.
pub async fn run(endpoints: &Endpoints, file: &Path) -> Result<Output, Failure> {
    let password = read_password_file(file)?;
    let changes = match endpoints
        .request(Method::GET, ACCESS_PATH, Bytes::new())
        .await
    {
        Ok((_, response)) => missing_changes(&parse_json::<AccessList>(&response)?, password),
        // Authentication is already enabled, so there is nothing to do.
        Err(failure) if requires_login(&failure) => Vec::new(),
        Err(failure) => return Err(failure),
    };
    let note = match changes.is_empty() {
        true => None,
        false => trusted::describe(endpoints).await,
    };
    let endpoints = endpoints.with_extra_time(ENABLE_WAIT);
    for (completed, change) in changes.iter().enumerate() {
        let body = Bytes::from(json!(change).to_string());
        if let Err(mut failure) = endpoints.request(Method::POST, ACCESS_PATH, body).await {
            // The earlier changes remain. Running the command again completes them.
            failure.outcome_unknown |= completed > 0;
            return Err(failure);
        }
    }
    let changed = !changes.is_empty();
    let line = if changed {
        "authentication is enabled for the user root"
    } else {
        "authentication was already enabled; nothing was changed"
    };
    Ok(Output {
        note,
        ..Output::line(json!({ "changed": changed }), line.to_string())
    })
}

fn requires_login(failure: &Failure) -> bool {
    matches!(
        failure.server_error,
        Some(ErrorKind::Unauthenticated | ErrorKind::Denied)
    )
}

/// The changes that remain, given that an earlier run may have been interrupted.
fn missing_changes(list: &AccessList, password: String) -> Vec<AccessChange> {
    if list.enabled {
        return Vec::new();
    }
    let roles = list.users.get(ROOT);
    let user = ROOT.to_string();
    let mut changes = vec![match roles {
        Some(_) => AccessChange::SetPassword { user, password },
        None => AccessChange::AddUser {
            user,
            password: Some(password),
        },
    }];
    if !roles.is_some_and(|roles| roles.iter().any(|role| role == ROOT)) {
        changes.push(AccessChange::Grant {
            user: ROOT.to_string(),
            role: ROOT.to_string(),
        });
    }
    changes.push(AccessChange::Enable {});
    changes
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    /// The names of the changes for a cluster in this state.
    fn planned(enabled: bool, users: &Value) -> Vec<Value> {
        let list = json!({ "enabled": enabled, "users": users, "roles": {} });
        let list: AccessList = serde_json::from_value(list).unwrap();
        let changes = missing_changes(&list, "secret".to_string());
        Vec::from_iter(changes.iter().map(|change| json!(change)["do"].clone()))
    }

    #[test]
    fn resumes_after_any_step() {
        assert_eq!(planned(false, &json!({})), ["add_user", "grant", "enable"]);
        assert_eq!(
            planned(false, &json!({ "root": [] })),
            ["set_password", "grant", "enable"]
        );
        assert_eq!(
            planned(false, &json!({ "root": ["root"] })),
            ["set_password", "enable"]
        );
    }

    #[test]
    fn keeps_the_password_once_enabled() {
        assert!(planned(true, &json!({ "root": ["root"] })).is_empty());
    }
}
