//! `export` and `import`: keys as a text file. The logic is in `raftwerk_bulk`.

mod backup;
mod preview;
mod save;
mod write;

use crate::base::encoding::argument;
use crate::base::output::{self, CommandKind, Failure, Output, StreamedArray, print_stderr, warn};
use crate::base::{hints, input};
use crate::client::backup_file::is_backup;
use crate::client::connection::Connection;
use crate::client::endpoints::Endpoints;
use crate::client::{ClientFlags, execute, run_with_array};
use clap::Args;
use raftwerk_bulk::{
    Ambiguity, Bytes, Destination, Document, Error, Kind, MAX_FILE_BYTES, Operation, Plan,
    Selection, escape_key,
};
use raftwerk_wire::encoding::decode_text;
use raftwerk_wire::problem::ErrorKind;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

pub const EXPORT_HELP: &str = "\
Examples:
  raftwerk export config/staging/ --output staging.json
  raftwerk export config/prod/ --from monday.backup --output old.json

Each range is read at one revision. Keys with a lease are skipped, and counted on standard error.
The limit is 64 MiB or 500,000 keys. See docs/use/files.md.";

pub const IMPORT_HELP: &str = "\
Examples:
  raftwerk import staging.json --prefix config/prod/ --dry-run
  raftwerk import prod.json --prune
  etcdctl get --prefix app/ -w json | raftwerk import -

An import deletes nothing without --prune, skips keys with a lease, and stops if another client changes
one of its keys. It is atomic if the changes fit in one transaction: 128 keys and 2 MiB in one range.
Exit status 2 means that it may be incomplete; repeat the command to finish it.

The limit is 64 MiB or 500,000 keys. See docs/use/files.md.";

/// Flags of `export`.
#[derive(Debug, Args)]
pub struct ExportFlags {
    /// Key prefix [default: all keys].
    prefix: Option<OsString>,
    /// Write to this file instead of standard output. It is replaced only if the export succeeds and has keys.
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Export the keys as they were at this revision. Each range has its own, so select one with --range if the prefix spans several.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    revision: Option<u64>,
    /// Read this backup or etcd snapshot instead of the cluster. `-` is standard input.
    #[arg(long, value_name = "FILE", conflicts_with = "revision")]
    from: Option<PathBuf>,
    #[command(flatten)]
    client_flags: ClientFlags,
}

/// Flags of `import`.
#[derive(Debug, Args)]
pub struct ImportFlags {
    /// Output of `raftwerk export`, `etcdctl get -w json` or `consul kv export`, or `-` for standard input.
    file: PathBuf,
    /// Import below this prefix instead of the exported one.
    #[arg(long)]
    prefix: Option<OsString>,
    /// Remove this prefix from every key, before --prefix is added. Files from etcd and Consul do not record their prefix.
    #[arg(long, value_name = "PREFIX")]
    strip_prefix: Option<OsString>,
    /// Accept a prefix that ends in the middle of a name, and join it to the keys as it is.
    #[arg(long)]
    literal_prefix: bool,
    /// Also delete the keys under the prefix that the file lacks, except those with a lease. The prefix must come from the file or --prefix, and end in a separator.
    #[arg(long)]
    prune: bool,
    /// First export the values that the import replaces or deletes to this new file. --dry-run does not write it.
    #[arg(long, value_name = "FILE")]
    save_old: Option<PathBuf>,
    /// Print the differences without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Change nothing unless the differences are still those for which --dry-run printed this ID.
    #[arg(long, value_name = "ID", conflicts_with = "dry_run")]
    if_preview: Option<String>,
    #[command(flatten)]
    client_flags: ClientFlags,
}

/// `export PREFIX`.
pub fn export(flags: &ExportFlags) -> ExitCode {
    let result = execute(&flags.client_flags, async |endpoints| {
        let connection = Connection::new(endpoints);
        let prefix = flags.prefix.as_deref().unwrap_or_default();
        let mut export = match (&flags.from, flags.revision) {
            (Some(file), _) => {
                let range = flags.client_flags.range.as_deref();
                backup::export(&connection, file, prefix.as_bytes(), range).await?
            }
            (None, None) => {
                let export = raftwerk_bulk::export(&connection, prefix.as_bytes()).await;
                export.map_err(|err| connection.failure(&err))?
            }
            (None, Some(revision)) => {
                let export =
                    raftwerk_bulk::export_at(&connection, prefix.as_bytes(), revision).await;
                export.map_err(|err| explain_revision(connection.failure(&err), revision))?
            }
        };
        let mut notes = vec![format!(
            "exported {}{}",
            keys(export.keys),
            skipped(export.leased)
        )];
        if export.keys + export.leased == 0 {
            notes.extend(hints::wildcard(prefix.as_bytes()));
            if flags.output.is_none() && Path::new(prefix).extension().is_some() {
                notes.push(
                    "the argument is a key prefix; to write a file, use --output FILE".into(),
                );
            }
        }
        if let Some(path) = flags
            .output
            .as_deref()
            .filter(|path| *path != Path::new("-"))
        {
            if is_backup(path) {
                let detail = format!(
                    "{} is a backup, so it was not replaced. To read it, use --from, and give \
                     --output another name",
                    display(path)
                );
                return Err(Failure::new("output", detail));
            }
            if export.keys == 0 && save::would_change(path, &export.text) {
                notes[0] = format!(
                    "found no keys to export{}, so {} was not replaced. Check the prefix and the \
                     source, or remove the file first",
                    skipped(export.leased),
                    display(path)
                );
                return Err(Failure::new("no_keys", notes.join("\n")));
            }
            save::replace(path, &std::mem::take(&mut export.text))?;
        }
        Ok(Output {
            json: Value::Null,
            plain: export.text.into_bytes(),
            note: Some(notes.join("\n")),
        })
    });
    // The file is already JSON, so `--json` affects only errors.
    let json = flags.client_flags.json && result.is_err();
    output::print(result, json, CommandKind::Query)
}

/// Rewords the errors of `export --revision` that need other advice than a list's.
fn explain_revision(mut failure: Failure, revision: u64) -> Failure {
    match failure.server_error {
        Some(ErrorKind::Compacted) => {
            failure.detail = format!(
                "revision {revision} is compacted, so nothing was exported. Only a backup can still have its keys: use --from FILE instead of --revision"
            );
        }
        Some(ErrorKind::AcrossRanges) => {
            failure.detail = "the prefix spans several ranges, and each has its own revisions. Export one at a time with --range; `raftwerk range list` shows them".into();
        }
        _ => {}
    }
    failure
}

/// `import FILE`.
pub fn import(flags: &ImportFlags) -> ExitCode {
    let kind = if flags.dry_run {
        CommandKind::Query
    } else {
        CommandKind::Write
    };
    run_with_array(
        &flags.client_flags,
        kind,
        "changes",
        async |endpoints, changes| run_import(endpoints, flags, changes).await,
    )
}

async fn run_import(
    endpoints: &Endpoints,
    flags: &ImportFlags,
    changes: &mut StreamedArray,
) -> Result<Output, Failure> {
    let connection = Connection::new(endpoints);
    write::check_save_old(flags.save_old.as_deref())?;
    let operation = prepare(&connection, flags).await.map_err(nothing_changed)?;
    let plan = raftwerk_bulk::plan(&connection, &operation)
        .await
        .map_err(|err| {
            let mut failure = nothing_changed(connection.failure(&err));
            if let Error::Ambiguous(ambiguity) = &err {
                failure.detail += &format!("\n{}", alternatives(ambiguity));
            }
            failure
        })?;
    drop(operation);
    if flags
        .if_preview
        .as_ref()
        .is_some_and(|id| *id != preview::id(&plan))
    {
        let kind = ErrorKind::PreconditionFailed;
        let detail = "the differences do not match that preview. Nothing was changed. Review them with --dry-run, which prints a new ID";
        return Err(Failure {
            server_error: Some(kind),
            ..Failure::new(kind.name(), detail)
        });
    }
    plan.warnings.iter().for_each(|warning| warn(warning));
    let transactions = plan.transactions();
    if transactions > 1 && plan.rejection().is_none() {
        print_stderr(&format!(
            "this import needs {transactions} transactions, so it is not atomic"
        ));
    }
    let mut warnings = plan.warnings.clone();
    if !flags.dry_run {
        warnings.extend(write::apply(&connection, &plan, flags.save_old.as_deref()).await?);
    }
    if flags.dry_run && flags.client_flags.json {
        changes.extend(plan.changes.iter().map(preview::json))?;
    }
    let mut output = report(&plan, flags);
    output.json["warnings"] = warnings.into();
    if let Some(err) = plan.rejection() {
        // The differences are still useful, for example to a user who may only read.
        if !flags.client_flags.json {
            output::emit_bytes(&output.plain)?;
        }
        return Err(nothing_changed(connection.failure(err)));
    }
    Ok(output)
}

/// `del --prefix --save-old FILE`. It deletes only the revisions that it has saved.
pub async fn save_and_delete(
    endpoints: &Endpoints,
    prefix: &[u8],
    file: &Path,
) -> Result<Output, Failure> {
    write::check_save_old(Some(file))?;
    let connection = Connection::new(endpoints);
    let operation = Operation::Delete(Selection {
        keys: Vec::new(),
        folders: vec![prefix.into()],
    });
    let plan = raftwerk_bulk::plan(&connection, &operation).await;
    let plan = plan.map_err(|err| nothing_changed(connection.failure(&err)))?;
    let warnings = write::apply(&connection, &plan, Some(file)).await?;
    let count = plan.changes.len();
    Ok(Output::line(
        json!({"deleted": count, "warnings": warnings}),
        format!("deleted {}", keys(count)),
    ))
}

/// A file name without terminal escapes.
fn display(path: &Path) -> String {
    escape_key(path.as_os_str().as_bytes())
}

async fn prepare(connection: &Connection<'_>, flags: &ImportFlags) -> Result<Operation, Failure> {
    let name = input::name(&flags.file);
    let file = input::read(&flags.file, MAX_FILE_BYTES)?;
    if raftwerk_disk::backup::BackupError::check_magic(&file).is_ok() {
        let detail = format!(
            "{name} is a backup, not an export: use `raftwerk restore`, or extract a prefix with \
             `raftwerk export PREFIX --from FILE`"
        );
        return Err(Failure::new("bad_file", detail));
    }
    let parsed = raftwerk_bulk::parse_with_leased(connection, &file).await;
    let (document, leased) = parsed.map_err(|err| {
        let mut detail = format!("{name}: {err}");
        if is_other_text(&file) {
            detail += "\nTo store a file of your own as one value, run `raftwerk put KEY - < FILE`";
        }
        Failure::new("bad_file", detail)
    })?;
    drop(file);
    operation(document, leased, flags)
}

/// Whether a file is text that does not even begin like an export, such as `.env` or YAML.
fn is_other_text(file: &[u8]) -> bool {
    decode_text(file).is_ok_and(|text| {
        let text = text.trim_start_matches('\u{feff}').trim_start();
        !text.is_empty() && !text.starts_with(['{', '['])
    })
}

fn operation(
    document: Document,
    leased: BTreeSet<Bytes>,
    flags: &ImportFlags,
) -> Result<Operation, Failure> {
    let bytes = |arg: &OsString| Bytes::from(arg.as_bytes());
    let stripped = flags.strip_prefix.as_ref().map(bytes);
    let (from, to) = match flags.prefix.as_ref().map(bytes) {
        // This catches an unset shell variable.
        Some(to) if to.is_empty() => {
            let detail = "--prefix \"\" is empty; to remove a prefix, use --strip-prefix alone";
            return Err(Failure::new("usage", detail));
        }
        Some(to) if flags.literal_prefix => {
            (stripped.unwrap_or_else(|| document.prefix.clone()), to)
        }
        Some(to) => (stripped.unwrap_or_else(|| document.replaced_by(&to)), to),
        None => (stripped.unwrap_or_default(), Bytes::default()),
    };
    let destination = Destination {
        from,
        to,
        is_literal: flags.literal_prefix,
    };
    Ok(if flags.prune {
        Operation::ImportAndPrune(document.into(), destination, leased)
    } else {
        Operation::Import(document.into(), destination)
    })
}

/// Explains how to request either meaning of an ambiguous prefix.
fn alternatives(ambiguity: &Ambiguity) -> String {
    let Destination {
        from,
        to,
        is_literal,
    } = &ambiguity.folder;
    let mut flags = format!("--strip-prefix {}", argument(from));
    if !to.is_empty() {
        flags += &format!(" --prefix {}", argument(to));
    }
    if *is_literal {
        flags += " --literal-prefix";
    }
    let folder = match &ambiguity.folder_key {
        Some(key) => format!("To write \"{}\", use {flags}", escape_key(key)),
        None => format!(
            "To leave it out, export only {} and use {flags}",
            argument(from)
        ),
    };
    format!(
        "{folder}\nTo write \"{}\", add --literal-prefix",
        escape_key(&ambiguity.literal_key)
    )
}

fn nothing_changed(mut failure: Failure) -> Failure {
    failure.detail += ". Nothing was changed";
    failure
}

fn report(plan: &Plan, flags: &ImportFlags) -> Output {
    let created = plan.count(Kind::Create);
    let changed = plan.count(Kind::Update);
    let deleted = plan.count(Kind::Delete);
    let counts = |[create, change, delete]: [&str; 3]| {
        let created = keys(created);
        if flags.prune {
            format!("{create} {created}, {change} {changed} and {delete} {deleted}")
        } else {
            format!("{create} {created} and {change} {changed}")
        }
    };
    let mut json = json!({
        "created": created,
        "changed": changed,
        "deleted": deleted,
        "unchanged": plan.unchanged,
        "leased": plan.leased,
        "only_at_destination": plan.only_at_destination,
        "transactions": plan.transactions(),
        "dry_run": flags.dry_run,
    });
    let mut text = String::new();
    if !flags.dry_run {
        text += &counts(["created", "changed", "deleted"]);
    } else if flags.client_flags.json {
        json["changes"] = json!([]);
    } else {
        text.extend(plan.changes.iter().map(preview::text));
        text += &counts(["would create", "change", "delete"]);
    }
    text += &format!("; {} unchanged{}", plan.unchanged, skipped(plan.leased));
    if flags.dry_run && plan.rejection().is_none() {
        let id = preview::id(plan);
        if !plan.changes.is_empty() {
            text += &format!("\nto apply exactly this, replace --dry-run with --if-preview {id}");
        }
        json["preview"] = id.into();
    }
    let others = plan
        .only_at_destination
        .filter(|count| flags.dry_run && !flags.prune && *count > 0);
    Output {
        note: others
            .map(|count| format!("would keep {} found only at the destination", keys(count))),
        ..Output::line(json, text)
    }
}

fn keys(count: usize) -> String {
    format!("{count} {}", if count == 1 { "key" } else { "keys" })
}

fn skipped(leased: usize) -> String {
    match leased {
        0 => String::new(),
        _ => format!("; skipped {} with a lease", keys(leased)),
    }
}
