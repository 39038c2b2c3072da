//! `member` and `transfer`: the members of the cluster, and its leader.

use super::endpoints::{Endpoints, read};
use super::output::{Failure, Output, table};
use super::{ClientFlags, older_versions};
use clap::{Args, Subcommand};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_server::options::urls::url;
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::client::{MemberChange, MemberList, TransferTo, Transferred};
use serde::Serialize;
use serde_json::json;
use std::io::{IsTerminal, stdout};

/// Subcommands of `member`.
#[derive(Debug, Subcommand)]
pub enum What {
    /// List the members known to the responding node.
    List {
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Add a node as a learner. `raftwerk node --join` does this automatically.
    Add {
        /// ID for the new node. IDs cannot be reused.
        id: u64,
        /// Address of the new node, as host:port or a URL.
        #[arg(value_parser = url)]
        url: String,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Promote a learner to voter once it has caught up.
    Promote {
        /// ID of the learner.
        id: u64,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Demote a voter to learner.
    Demote {
        /// ID of the voter.
        id: u64,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Remove a voter or a learner.
    Remove {
        /// ID of the member.
        id: u64,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Promote a learner and remove a voter in one change.
    Replace {
        /// ID of the voter to remove.
        #[arg(value_name = "OLD")]
        id: u64,
        /// ID of the learner to promote.
        #[arg(value_name = "NEW")]
        by: u64,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        reach: ClientFlags,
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

impl What {
    /// The flags for the connection, and the change; `None`: list the members.
    pub fn split(self) -> (ClientFlags, Option<ChangeRequest>) {
        let (reach, change, flags) = match self {
            What::List { reach } => return (reach, None),
            What::Add {
                id,
                url,
                flags,
                reach,
            } => (reach, MemberChange::Add { id, url }, flags),
            What::Promote { id, flags, reach } => (reach, MemberChange::Promote { id }, flags),
            What::Demote { id, flags, reach } => (reach, MemberChange::Demote { id }, flags),
            What::Remove { id, flags, reach } => (reach, MemberChange::Remove { id }, flags),
            What::Replace {
                id,
                by,
                flags,
                reach,
            } => (reach, MemberChange::Replace { id, by }, flags),
        };
        let force = flags.force;
        (reach, Some(ChangeRequest { change, force }))
    }
}

/// `member`.
pub async fn member(to: &Endpoints, change: Option<ChangeRequest>) -> Result<Output, Failure> {
    let path = "/v1/cluster/members";
    let asked = match change {
        None => to.ask(Method::GET, path, Bytes::new()).await,
        Some(change) => to.ask(Method::POST, path, body(&change)?).await,
    };
    let (_, answer) = asked?;
    let list: MemberList = read(&answer)?;
    let rows = list.members.iter().map(|member| {
        let leads = if list.leader == Some(member.id) {
            ", leads"
        } else {
            ""
        };
        let trouble = member.trouble.as_deref().map(|why| format!("  ({why})"));
        let (id, kind, url) = (member.id, &member.kind, &member.url);
        vec![
            id.to_string(),
            format!("{kind}{leads}"),
            format!("{url}{}", trouble.unwrap_or_default()),
        ]
    });
    let plain = match stdout().is_terminal() {
        true => table(&["node", "role", "url"], rows),
        false => rows.map(|row| row.join("\t") + "\n").collect(),
    };
    Ok(Output {
        json: json!(list),
        plain: plain.into_bytes(),
        note: None,
    })
}

/// `transfer`.
pub async fn transfer(to: &Endpoints, node: Option<u64>) -> Result<Output, Failure> {
    older_versions::check_transfer(to).await?;
    let wish = body(&TransferTo { to: node })?;
    let (_, answer) = to.ask(Method::POST, "/v1/cluster/transfer", wish).await?;
    let done: Transferred = read(&answer)?;
    let line = format!("node {} leads", done.leader);
    Ok(Output::line(json!(done), line))
}

fn body<T: Serialize>(value: &T) -> Result<Bytes, Failure> {
    let text = serde_json::to_vec(value);
    text.map(Bytes::from)
        .map_err(|why| Failure::new("usage", why.to_string()))
}
