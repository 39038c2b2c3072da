//! Keeps what a signed-in user looks at out of the address bar.
//!
//! A page cannot erase its browser history when the login ends. So a history entry holds only a random
//! ID, and the names stay in the page's memory, which no later login shares.

use super::UrlState;
use crate::model::action::Mode;
use crate::model::page::DataLocation;
use std::collections::VecDeque;

/// Back to an older location opens the top of its tab.
const MAX_LOCATIONS: usize = 1_000;

/// The parts of a link that name the cluster's data.
#[derive(PartialEq)]
struct Location {
    group: Option<String>,
    data: Option<DataLocation>,
    search: String,
}

/// The locations of this page's history entries by ID, oldest first.
#[derive(Default)]
pub struct PrivateLocations(VecDeque<(u64, Location)>);

impl PrivateLocations {
    /// Takes the names out of a live cluster's `state`, and returns the ID that restores them.
    pub fn hide(&mut self, state: &mut UrlState) -> Option<u64> {
        if state.mode != Mode::Live {
            return None;
        }
        let location = Location {
            group: state.group.take(),
            data: state.data.as_mut().map(std::mem::take),
            search: std::mem::take(&mut state.search),
        };
        if let Some((id, _)) = self.0.iter().find(|(_, known)| *known == location) {
            return Some(*id);
        }
        if self.0.len() == MAX_LOCATIONS {
            self.0.pop_front();
        }
        // A counter would match the entries of an earlier page.
        let id = js_sys::Math::random().to_bits();
        self.0.push_back((id, location));
        Some(id)
    }

    pub fn restore(&self, id: Option<u64>, state: &mut UrlState) {
        if let Some((_, location)) = self.0.iter().find(|(known, _)| Some(*known) == id) {
            state.group.clone_from(&location.group);
            state.data.clone_from(&location.data);
            state.search.clone_from(&location.search);
        }
    }
}
