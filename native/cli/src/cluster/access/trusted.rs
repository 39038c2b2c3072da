//! Lists the nodes that need no password. Until authentication is enabled, anyone can join.

use crate::client::endpoints::{Endpoints, parse_json};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_node::admission::UsedIds;
use raftwerk_wire::client::Status;
use raftwerk_wire::routes::Route;

/// The note for a command that enables authentication. With TLS, certificates decide instead.
pub async fn describe(endpoints: &Endpoints) -> Option<String> {
    let response = endpoints.request(Method::GET, Route::Status.path(), Bytes::new());
    let (_, body) = response.await.ok()?;
    note(&parse_json(&body).ok()?)
}

fn note(status: &Status) -> Option<String> {
    let members = &status.members;
    if members
        .iter()
        .all(|member| member.url.starts_with("https://"))
    {
        return None;
    }
    let mut note =
        "these members have full access, so remove any that you do not know:".to_string();
    let mut ids = UsedIds::default();
    for member in members {
        note += &format!("\n  node {} at {}", member.id, member.url);
        ids.add([[member.id.0, member.id.0]]);
    }
    if ids.add(status.used_ids.iter().copied()) {
        note += "\nFormer members also have the node key. Unless you trust them, replace it: see \
                 \"Replace the node key\" in the security reference";
    }
    Some(note)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::client::MemberStatus;
    use raftwerk_wire::ids::NodeId;

    #[test]
    fn former_members_are_mentioned_unless_there_is_tls() {
        let note_for = |url: &str, last_id| {
            note(&Status {
                members: vec![MemberStatus {
                    id: NodeId(1),
                    url: url.to_string(),
                    ..MemberStatus::default()
                }],
                used_ids: vec![[1, last_id]],
                ..Status::default()
            })
        };
        assert!(
            note_for("http://a:1", 1)
                .unwrap()
                .ends_with("node 1 at http://a:1")
        );
        assert!(
            note_for("http://a:1", 2)
                .unwrap()
                .contains("Former members")
        );
        assert_eq!(note_for("https://a:1", 2), None);
    }
}
