//! The lease of a key: its time, and its other keys.

use super::DataProps;
use super::ask::{Answer, Entry};
use super::bytes;
use crate::units::counted;
use std::rc::Rc;
use yew::prelude::*;

/// Most other keys that are listed.
const LISTED: usize = 100;

/// A time in its two greatest units.
fn time(seconds: u64) -> String {
    let (large, small, names) = match seconds {
        0..120 => return format!("{seconds} s"),
        120..7_200 => (60, 1, ["min", "s"]),
        7_200..172_800 => (3_600, 60, ["h", "min"]),
        _ => (86_400, 3_600, ["days", "h"]),
    };
    let whole = format!("{} {}", seconds / large, names[0]);
    match seconds % large / small {
        0 => whole,
        rest => format!("{whole} {rest} {}", names[1]),
    }
}

/// The lease of `key`, with what the leader says about it.
pub fn view(props: &DataProps, id: i64, key: &[u8], answer: Option<&Answer>) -> Html {
    let (mut others, mut more) = (Vec::new(), "");
    let text = match answer {
        None => "The key is deleted when this lease expires.".to_string(),
        Some(Err(failure)) if failure.status == 404 => {
            "The lease has expired or was revoked.".to_string()
        }
        Some(Err(failure)) => format!(
            "The key is deleted when this lease expires. Could not read its TTL: {}.",
            failure.why
        ),
        Some(Ok(lease)) => {
            others.extend(lease.entries.iter().filter(|entry| entry.name != key));
            more = if lease.more { "more than " } else { "" };
            let (left, all) = (time(lease.seconds), time(lease.granted_seconds));
            let with = match others.len() as u64 {
                0 => ".".to_string(),
                count => format!(", with {more}{}:", counted(count, "other key")),
            };
            format!("Expires in {left} unless renewed (TTL {all}). This key is then deleted{with}")
        }
    };
    let link = |entry: &&Rc<Entry>| {
        let to = props.spot.with(Some(&entry.name));
        html! { <li>{ props.link(to, "mono", bytes::text(&entry.name).into()) }</li> }
    };
    html! {
        <section id="data-lease">
            <h3>{ format!("Lease {id}") }</h3>
            <p>{ text }</p>
            if !others.is_empty() {
                <ul>{ for others.iter().take(LISTED).map(link) }</ul>
            }
            if others.len() > LISTED || !more.is_empty() {
                <p class="soft">{ "The list is truncated." }</p>
            }
        </section>
    }
}
