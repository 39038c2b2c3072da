//! Reads the texts of one socket, and finds for each item when it happened, on the page's clock.
//!
//! When a text is read says nothing about that: a page that is slow or was asleep reads old texts. A
//! batch gives its times from the moment at which the page asked for it. A server of an older version
//! knows no batches and sends item by item; there the node's own clock shows how late a report is.

use super::node::{moved, signed};
use raftwerk_wire::observe::{FromSupervisor, Report};

/// Most lives of nodes whose clocks are remembered.
const MOST_CLOCKS: usize = 64;

/// What a stream says.
#[derive(Debug)]
pub enum Item {
    /// A supervisor relays all nodes.
    Supervisor(FromSupervisor),
    /// A node reports only itself.
    Node(Report),
}

/// What one text held.
#[derive(Debug, Default)]
pub struct News {
    /// The items with their moments.
    pub items: Vec<(u64, Item)>,
    /// It is a batch, in which most of the routine is left out.
    pub is_batch: bool,
    /// Some of it is of another version.
    pub is_foreign: bool,
}

/// See the module.
#[derive(Default)]
pub struct Reader {
    /// When the page asked for a batch last.
    pub asked: u64,
    /// When the first text arrived.
    pub began: Option<u64>,
    /// For each life of a node: page time minus node time, the smallest seen.
    clocks: Vec<((u64, u64), i64)>,
}

impl Reader {
    /// Reads a text that has arrived now.
    pub fn read(&mut self, text: &str, now: u64) -> News {
        self.began.get_or_insert(now);
        let mut news = News {
            is_batch: !text.starts_with('{'),
            ..News::default()
        };
        if !news.is_batch {
            let item = parse(text);
            news.add(item.map(|item| (self.moment(&item, now), item)));
            return news;
        }
        for line in text.lines() {
            news.add(line.split_once(' ').and_then(|(since, item)| {
                let at = moved(self.asked, since.parse().ok()?).min(now);
                Some((at, parse(item)?))
            }));
        }
        news
    }

    fn moment(&mut self, item: &Item, now: u64) -> u64 {
        let report = match item {
            Item::Node(report) => report,
            Item::Supervisor(FromSupervisor::Node(report)) => report,
            Item::Supervisor(_) => return now,
        };
        let (life, seen) = (
            (report.node, report.boot),
            signed(now) - signed(report.clock),
        );
        if let Some((_, offset)) = self.clocks.iter_mut().find(|clock| clock.0 == life) {
            *offset = seen.min(*offset);
            return moved(report.clock, *offset);
        }
        if self.clocks.len() >= MOST_CLOCKS {
            self.clocks.remove(0);
        }
        self.clocks.push((life, seen));
        now
    }
}

impl News {
    fn add(&mut self, item: Option<(u64, Item)>) {
        self.is_foreign |= item.is_none();
        self.items.extend(item);
    }
}

fn parse(text: &str) -> Option<Item> {
    let item = serde_json::from_str(text).map(Item::Supervisor);
    item.or_else(|_| serde_json::from_str(text).map(Item::Node))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cuts(clock: u64) -> String {
        format!(r#"{{"node":1,"boot":7,"number":0,"clock":{clock},"told":{{"cuts":{{"to":[]}}}}}}"#)
    }

    fn moments(news: &News) -> Vec<u64> {
        news.items.iter().map(|item| item.0).collect()
    }

    #[test]
    fn a_batch_that_is_read_late_is_old() {
        let mut reader = Reader {
            asked: 1_000,
            ..Reader::default()
        };
        let news = reader.read(&format!("-300 {0}\n200 {0}\n7 {{}}\n", cuts(5)), 9_000_000);
        assert_eq!(moments(&news), [700, 1_200]);
        assert!(news.is_batch && news.is_foreign);
    }

    #[test]
    fn without_batches_the_clock_of_the_node_shows_how_late_it_is() {
        let mut reader = Reader::default();
        assert_eq!(moments(&reader.read(&cuts(50), 1_050)), [1_050]);
        assert_eq!(moments(&reader.read(&cuts(60), 9_000_000)), [1_060]);
    }
}
