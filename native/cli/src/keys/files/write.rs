//! Applies a plan: saves the old values, writes the changes, and checks the result.

use super::{display, keys, nothing_changed, save};
use crate::base::output::{Failure, print_stderr, warn};
use crate::client::connection::Connection;
use raftwerk_bulk::{Outcome, Plan};
use std::path::Path;

/// Rejects an unusable `--save-old` file.
pub fn check_save_old(path: Option<&Path>) -> Result<(), Failure> {
    let detail = match path {
        Some(path) if path == Path::new("-") => "--save-old needs a file name".to_string(),
        // After an interruption, it holds the only copy of the values that were already replaced.
        Some(path) if path.symlink_metadata().is_ok() => {
            format!(
                "{} already exists; keep it, and give --save-old another name",
                display(path)
            )
        }
        _ => return Ok(()),
    };
    Err(nothing_changed(Failure::new("usage", detail)))
}

/// Returns the warnings about the result, which it has also printed.
pub async fn apply(
    connection: &Connection<'_>,
    plan: &Plan,
    save_old: Option<&Path>,
) -> Result<Vec<String>, Failure> {
    if let Some(err) = plan.rejection() {
        return Err(nothing_changed(connection.failure(err)));
    }
    if let Some(path) = save_old {
        let old = raftwerk_bulk::export_old_values(connection, plan).await;
        let old = old.map_err(|err| nothing_changed(connection.failure(&err)))?;
        save::create(path, &old.text).map_err(nothing_changed)?;
        print_stderr(&format!(
            "saved the old values of {} to {}",
            keys(old.keys),
            display(path)
        ));
        if old.leased > 0 {
            warn(&format!(
                "{} with a lease will be deleted, but cannot be saved",
                keys(old.leased)
            ));
        }
    }
    let outcome = raftwerk_bulk::apply(connection, plan).await;
    if let Some(err) = &outcome.error {
        let mut failure = incomplete(connection.failure(err), &outcome, plan);
        if save_old.is_some() {
            failure.detail += ". The next run needs another file for --save-old";
        }
        return Err(failure);
    }
    let warnings = match raftwerk_bulk::verify(connection, plan, &outcome).await {
        Ok(drift) => drift.messages(),
        Err(err) => vec![format!(
            "all changes were applied, but the result could not be checked: {err}"
        )],
    };
    warnings.iter().for_each(|warning| warn(warning));
    Ok(warnings)
}

fn incomplete(mut failure: Failure, outcome: &Outcome, plan: &Plan) -> Failure {
    if outcome.applied + outcome.unknown == 0 {
        return nothing_changed(failure);
    }
    failure.outcome_unknown = true;
    failure.detail += &format!(
        "\nThe command has changed {} of {}",
        outcome.applied,
        keys(plan.changes.len())
    );
    if outcome.unknown > 0 {
        failure.detail += &format!(", and possibly {} more", outcome.unknown);
    }
    failure.detail += ". Review the rest with --dry-run, and repeat the command to finish";
    failure
}
