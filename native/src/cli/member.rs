//! `member` and `transfer`: the members of the cluster, and its leader.

use super::endpoints::{Endpoints, read, url};
use super::output::{Failure, Output};
use super::{ClientFlags, older_versions};
use clap::{Args, Subcommand};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::client::{MemberChange, MemberList, TransferTo, Transferred};
use serde::Serialize;
use serde_json::json;

/// What `member` can do.
#[derive(Debug, Subcommand)]
pub enum What {
    /// List the members, as the node that answers knows them.
    List {
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Add a new node as a learner; `raftwerk node --join` does this by itself.
    Add {
        /// The id of the node, which was never used before.
        id: u64,
        /// Its address, such as host:port.
        #[arg(value_parser = url)]
        url: String,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Promote a learner to voter, once it has caught up.
    Promote {
        /// The learner.
        id: u64,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Demote a voter to learner.
    Demote {
        /// The voter.
        id: u64,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Remove a voter or a learner.
    Remove {
        /// The member.
        id: u64,
        #[command(flatten)]
        flags: ChangeFlags,
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Replace a voter with a learner, and remove it.
    Replace {
        /// The voter.
        id: u64,
        /// The learner.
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
    /// Make the change even if too few voters answer: the cluster then stops until they are back.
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
    let lines = list.members.iter().map(|member| {
        let leads = if list.leader == Some(member.id) {
            ", leads"
        } else {
            ""
        };
        let trouble = member.trouble.as_deref().map(|why| format!("  ({why})"));
        let (id, kind, url) = (member.id, &member.kind, &member.url);
        format!(
            "{id}\t{kind}{leads}\t{url}{}\n",
            trouble.unwrap_or_default()
        )
    });
    let plain = lines.collect::<String>().into_bytes();
    Ok(Output {
        json: json!(list),
        plain,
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
