//! `recover`: turns a surviving data directory into a new single-node cluster.

use crate::base::cluster_id;
use crate::base::encoding::shell_quote;
use crate::base::output::{Failure, Output, print_stderr, warn};
use anyhow::{Result, anyhow};
use clap::Args;
use raftwerk_core::ClusterId;
use raftwerk_disk::identity::{LOCATIONS_FILE, PORT_FILE, TLS_FLAGS_FILE, generate_id, read_json};
use raftwerk_disk::recover::{RecoverError, Survivor, switch};
use raftwerk_node::admission::Locations;
use raftwerk_server::options::DEFAULT_LISTEN;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::metrics::pluralize;
use serde_json::json;
use std::fmt::Write as _;
use std::io::{IsTerminal, stdin};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub const HELP: &str = "\
Examples:
  raftwerk inspect n1
  raftwerk recover n1 --ranges-from n2

Use this only after permanent quorum loss. If a majority is still alive, remove the failed nodes with
`raftwerk member remove` instead. Stop all surviving nodes, and choose the data directory whose last
entry has the highest term, then the highest index, as shown by `raftwerk inspect`.

The new cluster has a new ID, so nodes from the old cluster cannot join it. The revision jumps
forward, so watchers must list their keys again.

Ranges with a replica in DIR or in a --ranges-from directory are recovered too. Other ranges stay
unavailable until you run `raftwerk range recover NAME --from FILE`.";

/// A lock holder that only renews its lease does not notice that the lock's key is lost.
pub const LOST_LOCKS: &str = "lost writes can include locks. A holder may keep renewing its lease while \
    another client takes its lock. Stop all lock holders and elected leaders that use this data before \
    you continue, and restart them after the recovery";

/// Flags of `raftwerk recover`.
#[derive(Debug, Args)]
pub struct RecoverFlags {
    /// Data directory of the surviving node.
    dir: PathBuf,
    /// Also read range replicas from another stopped node's data directory, without modifying it.
    /// The newest replica of each range is used. May be repeated.
    #[arg(long, value_name = "DIR")]
    ranges_from: Vec<PathBuf>,
    /// Skip the confirmation prompt. Required without a terminal.
    #[arg(long)]
    yes: bool,
    /// Continue with the remaining data even if the node has lost acknowledged writes.
    #[arg(long)]
    accept_loss: bool,
    /// New cluster ID in hexadecimal [default: random].
    #[arg(long, value_name = "ID", value_parser = cluster_id)]
    cluster: Option<ClusterId>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

/// `recover DIR`.
pub fn recover(flags: &RecoverFlags) -> Result<Output, Failure> {
    let failed = |message: String| Failure {
        // A pending switch means that the new cluster's files are committed, but not all in place
        // yet. The recovery has then taken effect despite the error.
        outcome_unknown: switch::is_pending(&flags.dir),
        ..Failure::new("recover", message)
    };
    let not_recovered = |err: RecoverError| failed(err.to_string());
    if let Some(output) = resume_interrupted(&flags.dir).map_err(|err| failed(err.to_string()))? {
        return Ok(output);
    }
    let mut survivor = Survivor::read(&flags.dir).map_err(not_recovered)?;
    for dir in &flags.ranges_from {
        let other = Survivor::read(dir).map_err(not_recovered)?;
        survivor.adopt_ranges_from(other).map_err(not_recovered)?;
    }
    print_stderr(&report(&survivor));
    if !survivor.losses().is_empty() && !flags.accept_loss {
        let is_alone = survivor.members.all().len() <= 1;
        let copy = if is_alone {
            "a newer backup"
        } else {
            "an intact directory of another node"
        };
        let message = format!(
            "this directory has lost data that the cluster may have acknowledged. Nothing was \
             changed. Use {copy} if you have one; or add --accept-loss to continue with the \
             remaining data"
        );
        return Err(Failure::new("damaged", message));
    }
    warn(LOST_LOCKS);
    if !flags.yes {
        confirm("Create a new single-node cluster from this node?")?;
    }
    let random_id = || generate_id().map(|id| ClusterId(id.into()));
    let cluster = flags
        .cluster
        .map_or_else(random_id, Ok)
        .map_err(|err| failed(err.to_string()))?;
    if cluster.to_string() == survivor.identity.cluster {
        let message = "--cluster must differ from the old cluster ID so that old nodes cannot join. \
                   Nothing was changed; choose another ID or omit the flag";
        return Err(Failure::new("same_cluster", message));
    }
    let stores = survivor.replicas.values().chain([&survivor.main]);
    let keys = stores.map(|state| state.store.keys()).sum();
    let node = survivor.identity.node;
    let last_run = LastRun::read(&flags.dir);
    let revision = survivor.create_cluster(cluster).map_err(not_recovered)?;
    Ok(success_output(
        &flags.dir,
        &last_run,
        node,
        cluster,
        Some((keys, revision)),
    ))
}

/// Finishes an earlier recovery that was interrupted while it moved its files into place.
fn resume_interrupted(dir: &Path) -> Result<Option<Output>> {
    let failed = |error: &dyn std::fmt::Display| anyhow!("{}: {error}", dir.display());
    if !switch::is_pending(dir) {
        return Ok(None);
    }
    let locked = raftwerk_disk::data_dir::DataDir::lock(dir)?;
    let last_run = LastRun::read(dir);
    switch::finish(dir).map_err(|error| failed(&error))?;
    let identity = locked.identity()?;
    let identity = identity.ok_or_else(|| failed(&"identity.json is missing"))?;
    print_stderr("An earlier recovery was interrupted; it is complete now.");
    let cluster = cluster_id(&identity.cluster).map_err(anyhow::Error::new)?;
    Ok(Some(success_output(
        dir,
        &last_run,
        identity.node,
        cluster,
        None,
    )))
}

/// How the node last ran. A recovery moves these records away.
struct LastRun {
    /// Versions up to 0.6.0 did not record it.
    port: Option<u16>,
    /// Versions up to 0.8.0 did not record them.
    tls_flags: Vec<String>,
}

impl LastRun {
    fn read(dir: &Path) -> LastRun {
        let tls_flags = read_json(&dir.join(TLS_FLAGS_FILE)).ok().flatten();
        LastRun {
            port: read_json(&dir.join(PORT_FILE)).ok().flatten(),
            tls_flags: tls_flags.unwrap_or_default(),
        }
    }

    /// The command that starts the recovered node, quoted for a shell.
    fn start_command(&self, dir: &Path) -> String {
        let mut address = DEFAULT_LISTEN;
        address.set_port(self.port.unwrap_or(address.port()));
        let locations: Option<Locations> = read_json(&dir.join(LOCATIONS_FILE)).ok().flatten();
        let has_tls = !self.tls_flags.is_empty()
            || locations.is_some_and(|locations| locations.predecessor_used_tls());
        let scheme = if has_tls { "https://" } else { "" };
        let mut command = format!(
            "raftwerk node --data {} --listen {scheme}{address}",
            quoted(dir)
        );
        for word in &self.tls_flags {
            command.push(' ');
            command += &shell_quote(word.as_bytes()).unwrap_or_else(|| "FILE".to_string());
        }
        command
    }

    /// The files may be on another host. Without its --tls-dir, the node would generate a new CA.
    fn warn_about_missing_files(&self) {
        let words = self.tls_flags.iter().map(Path::new);
        for path in words.filter(|path| path.is_absolute() && !path.exists()) {
            warn(&format!(
                "the node needs {}, which is missing. Put it back before you start the node. If it \
                 was in the data directory, it is with the old files",
                quoted(path)
            ));
        }
    }
}

fn success_output(
    dir: &Path,
    last_run: &LastRun,
    node: NodeId,
    cluster: ClusterId,
    contents: Option<(usize, u64)>,
) -> Output {
    warn_about_owner(dir);
    last_run.warn_about_missing_files();
    let start = last_run.start_command(dir);
    let port_note = match last_run.port {
        Some(_) => "",
        None => "That is the default port; change it if the node used another. ",
    };
    let (keys, revision) = contents.unzip();
    let text = format!(
        "Node {node} is the only member of the new cluster {cluster}. Start it with\n\n    \
         {start}\n\n{port_note}For remote access, replace 127.0.0.1 with the host's address. Add \
         any other flags that the node had, such as certificates or --etcd-listen, except those that \
         create or join a cluster. Then add nodes with empty directories and --join with this node's \
         address, also on a host that had --bootstrap. Keep any `tls` subdirectory. \
         The old files are in {} (or its highest-numbered sibling). Delete \
         them once the new cluster is healthy.\n",
        dir.join("before-recovery").display()
    );
    Output {
        json: json!({ "cluster": format!("{:x}", cluster.0), "node": node, "start": start,
            "keys": keys, "revision": revision }),
        plain: text.into_bytes(),
        note: None,
    }
}

/// Warns if the new files belong to another user than the directory does, as under `sudo`.
fn warn_about_owner(dir: &Path) {
    let user = rustix::process::geteuid().as_raw();
    if let Ok(owner) = dir.metadata().map(|metadata| metadata.uid())
        && owner != user
    {
        warn(&format!(
            "the new files belong to user {user}. If the node runs as user {owner}, who owns the \
             directory, first run: chown -R {owner} {}",
            quoted(dir)
        ));
    }
}

fn quoted(dir: &Path) -> String {
    shell_quote(dir.as_os_str().as_bytes()).unwrap_or_else(|| "DIR".to_string())
}

/// Describes the directory's contents and what may be missing.
fn report(survivor: &Survivor) -> String {
    let node = survivor.identity.node;
    let cluster = &survivor.identity.cluster;
    let keys = survivor.main.store.keys();
    let revision = survivor.main.store.revision();
    let mut text = format!(
        "Node {node} of cluster {cluster}: {}, revision {revision}, last entry {}.\n",
        pluralize(keys, "key"),
        survivor.main.last
    );
    let mut add_line = |line: String| {
        // Writing to a string does not fail.
        let _ = writeln!(text, "- {line}");
    };
    let losses = survivor.losses();
    // After a loss, earlier writes are missing too.
    if let Some(age) = survivor.last_write_age.filter(|_| losses.is_empty()) {
        add_line(format!(
            "Its log was last written {} ago. Everything that the cluster acknowledged after that \
             is missing.",
            format_age(age)
        ));
    }
    if survivor.main.last.index > survivor.committed {
        add_line(format!(
            "Entries up to {} are known to be committed. Later entries are also kept because they \
             may have been acknowledged; some may be writes whose outcome no client saw.",
            survivor.committed
        ));
    }
    let others = survivor
        .members
        .all()
        .into_iter()
        .map(NodeId::of_main_replica)
        .filter(|member| *member != node);
    let others: Vec<String> = others
        .map(|member| match survivor.addresses.get(&member) {
            Some(url) => format!("{member} ({url})"),
            None => member.to_string(),
        })
        .collect();
    if !others.is_empty() {
        add_line(format!(
            "Excluded members: {}. If one of them has a more recent log (`raftwerk inspect`), \
             recover that node instead. Never serve the same clients from both the old and the \
             new cluster.",
            others.join(", ")
        ));
    }
    if survivor.removed {
        add_line(
            "The node had been removed from its cluster, so later writes may be missing."
                .to_string(),
        );
    }
    for range in &survivor.ranges {
        let name = &range.name;
        add_line(match survivor.replicas.get(&range.group) {
            Some(state) => format!(
                "Range {name}: {}, revision {}, last entry {}.",
                pluralize(state.store.keys(), "key"),
                state.store.revision(),
                state.last
            ),
            None if survivor.awaited_target() == Some(range.group) => format!(
                "Range {name} has no replica here, but the keys that were migrating to it are \
                 kept. Pass a data directory that has a replica with --ranges-from. Otherwise run \
                 `raftwerk range recover {name}` in the new cluster, with --from FILE for its \
                 other keys or with --empty."
            ),
            None => format!(
                "Range {name} has no data here. Pass a data directory that has a replica with \
                 --ranges-from. Otherwise the range is unavailable until you run `raftwerk range \
                 recover {name} --from FILE` in the new cluster."
            ),
        });
    }
    for lost in losses {
        add_line(format!("LOST: {lost}."));
    }
    text
}

fn format_age(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds {
        0..120 => format!("{seconds} seconds"),
        120..7_200 => format!("{} minutes", seconds / 60),
        7_200..172_800 => format!("{} hours", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// Asks for confirmation on the terminal.
pub fn confirm(question: &str) -> Result<(), Failure> {
    if !stdin().is_terminal() {
        let message = "cannot prompt for confirmation without a terminal. Nothing was changed; add \
                   --yes to continue";
        return Err(Failure::new("not_confirmed", message));
    }
    print_stderr(&format!("{question} Type yes to continue:"));
    let mut response = String::new();
    match stdin().read_line(&mut response) {
        Ok(_) if response.trim() == "yes" => Ok(()),
        _ => Err(Failure::new("not_confirmed", "nothing was changed")),
    }
}
