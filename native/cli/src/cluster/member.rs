//! `member` and `transfer`: membership changes and leadership transfer.

use crate::base::hints::node_id;
use crate::base::output::{Failure, Output, table};
use crate::client::ClientFlags;
use crate::client::endpoints::{Endpoints, parse_json};
use clap::{Args, Subcommand};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_server::options::urls::url;
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::client::{MemberChange, MemberList, TransferTo, Transferred};
use raftwerk_wire::ids::NodeId;
use serde::Serialize;
use serde_json::json;
use std::io::{IsTerminal, stdout};

/// Subcommands of `member`.
#[derive(Debug, Subcommand)]
pub enum MemberCommand {
    /// List the members known to the responding node.
    List {
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Add a node as a learner. `raftwerk node --join` does this automatically.
    Add {
        /// ID for the new node. IDs cannot be reused.
        #[arg(value_parser = node_id)]
        id: NodeId,
        /// Address of the new node, as host:port or a URL.
        #[arg(value_parser = url)]
        url: String,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Promote a learner to voter once it has caught up.
    Promote {
        /// ID of the learner.
        #[arg(value_parser = node_id)]
        id: NodeId,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Demote a voter to learner.
    Demote {
        /// ID of the voter.
        #[arg(value_parser = node_id)]
        id: NodeId,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Remove a voter or a learner. Stop it first: a running node without --id, such as one started
    /// with --join, rejoins under a new ID.
    Remove {
        /// ID of the member.
        #[arg(value_parser = node_id)]
        id: NodeId,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Promote a learner and remove a voter in one change.
    Replace {
        /// ID of the voter to remove.
        #[arg(value_name = "OLD", value_parser = node_id)]
        id: NodeId,
        /// ID of the learner to promote.
        #[arg(value_name = "NEW", value_parser = node_id)]
        by: NodeId,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
}

/// Flags of all changes.
#[derive(Debug, Args)]
pub struct ChangeFlags {
    /// Proceed even if the change loses quorum. The cluster is then unavailable until enough voters
    /// return.
    #[arg(long)]
    force: bool,
}

impl MemberCommand {
    /// Splits the subcommand into its client flags and its membership change, which is `None` for
    /// `list`.
    pub fn split(self) -> (ClientFlags, Option<ChangeRequest>) {
        let (client_flags, change, flags) = match self {
            MemberCommand::List { client_flags } => return (client_flags, None),
            MemberCommand::Add {
                id,
                url,
                flags,
                client_flags,
            } => (client_flags, MemberChange::Add { id, url }, flags),
            MemberCommand::Promote {
                id,
                flags,
                client_flags,
            } => (client_flags, MemberChange::Promote { id }, flags),
            MemberCommand::Demote {
                id,
                flags,
                client_flags,
            } => (client_flags, MemberChange::Demote { id }, flags),
            MemberCommand::Remove {
                id,
                flags,
                client_flags,
            } => (client_flags, MemberChange::Remove { id }, flags),
            MemberCommand::Replace {
                id,
                by,
                flags,
                client_flags,
            } => (client_flags, MemberChange::Replace { id, by }, flags),
        };
        let force = flags.force;
        (client_flags, Some(ChangeRequest { change, force }))
    }
}

/// Applies a membership change, if any, and lists the members.
pub async fn member(
    endpoints: &Endpoints,
    change: Option<ChangeRequest>,
) -> Result<Output, Failure> {
    let path = "/v1/cluster/members";
    let note = match change.as_ref().map(|request| &request.change) {
        Some(MemberChange::Remove { id } | MemberChange::Replace { id, .. }) => Some(format!(
            "if node {id} is still running, stop it: a --join node without --id rejoins under a new ID"
        )),
        _ => None,
    };
    let result = match change {
        None => endpoints.request(Method::GET, path, Bytes::new()).await,
        Some(change) => endpoints.request(Method::POST, path, body(&change)?).await,
    };
    let (_, response) = result?;
    let list: MemberList = parse_json(&response)?;
    let rows = list.members.iter().map(|member| {
        let leader_suffix = match list.leader == Some(member.id) {
            true => ", leader",
            false => "",
        };
        let last_error = member
            .last_error
            .as_deref()
            .map(|reason| format!("  ({reason})"));
        let id = member.id;
        let kind = &member.kind;
        let url = &member.url;
        vec![
            id.to_string(),
            format!("{kind}{leader_suffix}"),
            format!("{url}{}", last_error.unwrap_or_default()),
        ]
    });
    // A pipe gets no header, so that it has one line per member.
    let plain = match stdout().is_terminal() {
        true => table(&["node", "role", "url"], rows),
        false => rows.map(|row| row.join("\t") + "\n").collect(),
    };
    Ok(Output {
        json: json!(list),
        plain: plain.into_bytes(),
        note,
    })
}

/// Transfers leadership to `node`, or to the most up-to-date voter.
pub async fn transfer(endpoints: &Endpoints, node: Option<NodeId>) -> Result<Output, Failure> {
    let request = body(&TransferTo { to: node })?;
    let (_, response) = endpoints
        .request(Method::POST, "/v1/cluster/transfer", request)
        .await?;
    let transferred: Transferred = parse_json(&response)?;
    let line = format!("node {} leads", transferred.leader);
    Ok(Output::line(json!(transferred), line))
}

fn body<T: Serialize>(value: &T) -> Result<Bytes, Failure> {
    let text = serde_json::to_vec(value);
    text.map(Bytes::from)
        .map_err(|err| Failure::new("usage", err.to_string()))
}
