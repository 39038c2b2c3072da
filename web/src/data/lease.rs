//! The lease of a key: its time, and its other keys.

use super::DataProps;
use super::ask::{Answer, Entry};
use super::bytes;
use crate::units::counted;
use std::rc::Rc;
use yew::prelude::*;

/// Most other keys that are listed.
const LISTED: usize = 100;

fn time(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min {} s", seconds / 60, seconds % 60),
        7_200..172_800 => format!("{} h {} min", seconds / 3_600, seconds / 60 % 60),
        _ => counted(seconds / 86_400, "day"),
    }
}

/// The lease of `key`, with what the leader says about it.
pub fn view(props: &DataProps, id: i64, key: &[u8], answer: Option<&Answer>) -> Html {
    let (mut others, mut more) = (Vec::new(), "");
    let text = match answer {
        None => "The key is removed when this lease ends.".to_string(),
        Some(Err(failure)) if failure.status == 404 => "It has ended.".to_string(),
        Some(Err(failure)) => format!(
            "The key is removed when this lease ends. Its time cannot be read: {}.",
            failure.why
        ),
        Some(Ok(lease)) => {
            others.extend(lease.entries.iter().filter(|entry| entry.name != key));
            more = if lease.more { "more than " } else { "" };
            let (left, all) = (time(lease.seconds), time(lease.granted_seconds));
            format!(
                "{left} of {all} are left. Unless the lease is kept alive, the key is then removed"
            ) + &match others.len() as u64 {
                0 => ".".to_string(),
                count => format!(", with {more}{}:", counted(count, "other key")),
            }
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
                <p class="soft">{ "These are the first of them." }</p>
            }
        </section>
    }
}
