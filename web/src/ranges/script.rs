//! The lessons on partitioned stores and on scaling. Each scene says something and asks for a deed; the
//! next begins when the cluster has come to rest. A test checks what the texts claim.

use super::hand_over::split;
use super::moment::write;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::ranges::RangeChange;

/// A script with texts, each in English and German.
#[derive(Debug)]
pub struct Lesson {
    /// Its name in addresses.
    pub id: &'static str,
    /// Its title.
    pub title: [&'static str; 2],
    /// How many nodes and ranges there are at its start.
    pub start: (u64, usize),
    /// From this scene on, other clients write as well.
    pub busy_from: usize,
    /// In order.
    pub scenes: &'static [Scene],
}

/// What is said, and what the reader is asked to do then.
#[derive(Debug)]
pub struct Scene {
    /// What is said.
    pub text: [&'static str; 2],
    /// The last scene has none.
    deed: Option<fn(&Cluster) -> Event>,
}

impl PartialEq for Lesson {
    fn eq(&self, other: &Lesson) -> bool {
        self.id == other.id
    }
}

impl Lesson {
    /// What a scene asks for.
    pub fn deed(&self, scene: usize, cluster: &Cluster) -> Option<Event> {
        self.scenes[scene].deed.map(|deed| deed(cluster))
    }
}

/// Crashes the node that leads the first range.
fn crash_first_leader(cluster: &Cluster) -> Event {
    let leader = cluster.world(1).newest_leader().zip(cluster.map().group(1));
    let node = leader.and_then(|(replica, range)| range.node_of(replica));
    Event::Crash(node.unwrap_or(2))
}

/// The lesson about ranges that has this name.
#[must_use]
pub fn lesson_named(id: &str) -> Option<&'static Lesson> {
    LESSONS.iter().find(|lesson| lesson.id == id)
}

/// In the order in which they build on each other.
pub static LESSONS: [Lesson; 2] = [
    Lesson {
        id: "partitioned-store",
        title: ["One store, many groups", "Ein Speicher, viele Gruppen"],
        start: (5, 0),
        busy_from: 4,
        scenes: &[
            Scene {
                text: [
                    "The ring holds all keys, from a to z. So far one Raft group, main, stores them all. \
                     Write a key, and count the nodes that get a copy.",
                    "Der Ring enthält alle Schlüssel, von a bis z. Bisher speichert eine Raft-Gruppe, main, \
                     sie alle. Schreibe einen Schlüssel und zähle, wie viele Knoten eine Kopie bekommen.",
                ],
                deed: Some(|_| write("zebra")),
            },
            Scene {
                text: [
                    "All five nodes got a copy, through one leader. More nodes would not make that faster. \
                     So give the keys from a to f a Raft group of their own: a range.",
                    "Alle fünf Knoten haben eine Kopie bekommen, über einen Leader. Mehr Knoten machen das \
                     nicht schneller. Gib also den Schlüsseln von a bis f eine eigene Raft-Gruppe: einen \
                     Bereich.",
                ],
                deed: Some(|_| Event::add("carts", "a", "g")),
            },
            Scene {
                text: [
                    "The range carts has its own log and its own leader, on only three of the nodes. The \
                     first letter of a key decides where a write goes.",
                    "Der Bereich carts hat ein eigenes Log und einen eigenen Leader, auf nur drei der Knoten. \
                     Der erste Buchstabe eines Schlüssels entscheidet, wohin er geschrieben wird.",
                ],
                deed: Some(|_| write("cup")),
            },
            Scene {
                text: [
                    "The key cup went to the leader of carts and to two followers. The other two nodes had \
                     nothing to do, so they have room for another range.",
                    "Der Schlüssel cup ging zum Leader von carts und zu zwei Followern. Die beiden anderen \
                     Knoten hatten nichts zu tun, also haben sie Platz für einen weiteren Bereich.",
                ],
                deed: Some(|_| Event::add("orders", "m", "s")),
            },
            Scene {
                text: [
                    "Now two leaders work at once. The price: two logs have no common order, so a transaction \
                     must stay inside one range. Ranges can also move. Drain S1: its replicas go to other \
                     nodes.",
                    "Jetzt arbeiten zwei Leader zugleich. Der Preis: Zwei Logs haben keine gemeinsame \
                     Reihenfolge, also muss eine Transaktion in einem Bereich bleiben. Bereiche können auch \
                     umziehen. Leere S1: Seine Replikate ziehen auf andere Knoten.",
                ],
                deed: Some(|_| Event::Change(RangeChange::Drain { node: 1 })),
            },
            Scene {
                text: [
                    "Each move was a change of members: a new replica caught up, then took the vote of the \
                     old one. A range that grows too large can be split. Give the keys from c on to a new \
                     range, goods.",
                    "Jeder Umzug war ein Wechsel der Mitglieder: Ein neues Replikat holte auf und übernahm \
                     dann die Stimme des alten. Einen Bereich, der zu groß wird, kann man teilen. Gib die \
                     Schlüssel ab c einem neuen Bereich, goods.",
                ],
                deed: Some(|_| split("carts", Some("c"), "goods")),
            },
            Scene {
                text: [
                    "An entry in the log of carts has sealed these keys, so writes to them wait. Its leader \
                     now copies them into the log of goods. Will a key be lost if that leader dies?",
                    "Ein Eintrag im Log von carts hat diese Schlüssel versiegelt, also warten Änderungen an \
                     ihnen. Sein Leader kopiert sie jetzt ins Log von goods. Geht ein Schlüssel verloren, \
                     wenn dieser Leader ausfällt?",
                ],
                deed: Some(crash_first_leader),
            },
            Scene {
                text: [
                    "No. Each step is in a log, so the next leader went on from there. Only then did the map \
                     change. Remember: a partitioned store is many small Raft groups and a map. Choose a \
                     range to see its Raft.",
                    "Nein. Jeder Schritt steht in einem Log, also machte der nächste Leader dort weiter. Erst \
                     dann änderte sich die Karte. Merke: Ein partitionierter Speicher besteht aus vielen \
                     kleinen Raft-Gruppen und einer Karte. Wähle einen Bereich, um sein Raft zu sehen.",
                ],
                deed: None,
            },
        ],
    },
    Lesson {
        id: "scaling",
        title: ["Growing and shrinking", "Wachsen und schrumpfen"],
        start: (3, 4),
        busy_from: 0,
        scenes: &[
            Scene {
                text: [
                    "Three nodes, and four ranges with three replicas each: every node stores everything. \
                     Will a fourth node get a vote in main?",
                    "Drei Knoten und vier Bereiche mit je drei Replikaten: Jeder Knoten speichert alles. \
                     Bekommt ein vierter Knoten eine Stimme in main?",
                ],
                deed: Some(|_| Event::Join),
            },
            Scene {
                text: [
                    "No. Four voters survive one failure, just as three do, so S4 stays a learner in main. \
                     But replicas have moved to it, one at a time. What about a fifth node?",
                    "Nein. Vier Stimmen überstehen einen Ausfall, genau wie drei, also bleibt S4 in main \
                     Lernender. Aber Replikate sind zu ihm umgezogen, eins nach dem anderen. Und ein fünfter \
                     Knoten?",
                ],
                deed: Some(|_| Event::Join),
            },
            Scene {
                text: [
                    "Both new nodes have become voters, and main survives two failures. A range still \
                     survives only one. A cluster can shrink, too: ask S5 to leave.",
                    "Beide neuen Knoten haben eine Stimme bekommen, und main übersteht zwei Ausfälle. Ein \
                     Bereich übersteht weiter nur einen. Ein Cluster kann auch schrumpfen: Lass S5 gehen.",
                ],
                deed: Some(|_| Event::Stop(5)),
            },
            Scene {
                text: [
                    "S5 gave up its vote and its replicas first, and was removed only then. Three nodes vote \
                     again. What if a node goes without warning?",
                    "S5 hat erst seine Stimme und seine Replikate abgegeben und wurde dann entfernt. Wieder \
                     haben drei Knoten eine Stimme. Und wenn ein Knoten ohne Warnung ausfällt?",
                ],
                deed: Some(|_| Event::Crash(1)),
            },
            Scene {
                text: [
                    "Its ranges went on with two replicas. The cluster waited, because a restart is cheaper \
                     than a copy, and then made new ones. Remember: a cluster grows and shrinks one step at a \
                     time, and each step needs a majority.",
                    "Seine Bereiche arbeiteten mit zwei Replikaten weiter. Der Cluster wartete, denn ein \
                     Neustart ist billiger als eine Kopie, und legte dann neue an. Merke: Ein Cluster wächst \
                     und schrumpft Schritt für Schritt, und jeder Schritt braucht eine Mehrheit.",
                ],
                deed: None,
            },
        ],
    },
];

#[cfg(test)]
mod tests {
    use super::super::run::Run;
    use super::super::words::german;
    use super::*;
    use crate::action::Action;

    #[test]
    fn the_lessons_show_what_they_say_at_any_pace_of_reading() {
        // At each scene: nodes, voters, nodes with replicas, the most replicas on one, and how many
        // nodes at least lead a range.
        let claims: [&[[usize; 5]]; 2] = [
            &[
                [5, 5, 0, 0, 0],
                [5, 5, 0, 0, 0],
                [5, 5, 3, 1, 1],
                [5, 5, 3, 1, 1],
                [5, 5, 5, 2, 2],
                [5, 5, 4, 2, 2],
                [5, 5, 4, 3, 2],
                [4, 3, 3, 3, 2],
            ],
            &[
                [3, 3, 3, 4, 2],
                [4, 3, 4, 3, 2],
                [5, 5, 5, 3, 2],
                [4, 3, 4, 3, 2],
                [3, 3, 3, 4, 2],
            ],
        ];
        for (lesson, claims) in LESSONS.iter().zip(claims) {
            assert_eq!(lesson.scenes.len(), claims.len());
            for pause in [0, 7, 33, 200] {
                let mut run = Run::new(Some(lesson));
                for (scene, claim) in claims.iter().enumerate() {
                    assert_eq!(run.now.progress.scene, scene, "{}", lesson.id);
                    let seen = facts(&run);
                    assert_eq!(seen[..4], claim[..4], "{} at {scene}", lesson.id);
                    assert!(seen[4] >= claim[4], "{} at {scene}", lesson.id);
                    let is_splitting = (lesson.id, scene) == ("partitioned-store", 6);
                    assert_eq!(run.scene().copying().is_some(), is_splitting);
                    for reason in &run.now.cluster.map().decisions {
                        assert!(german(reason).is_some(), "{reason}");
                    }
                    run.travel(&Action::Seek(run.now.tick + pause));
                    run.go_on().unwrap();
                    run.hurry();
                }
                run.now.cluster.finish().unwrap();
            }
        }
    }

    fn facts(run: &Run) -> [usize; 5] {
        let (cluster, view) = (&run.now.cluster, run.now.cluster.view());
        let nodes = || cluster.nodes().map(|(id, _)| id);
        let loads = || nodes().map(|id| view.map.held_by(id).count());
        let leads = |id: &u64| {
            let mut ranges = view.map.ranges.iter();
            ranges
                .any(|range| range.node_of(view.report(range.group).unwrap().replica) == Some(*id))
        };
        [
            nodes().count(),
            cluster.world(0).members().voters.len(),
            loads().filter(|load| *load > 0).count(),
            loads().max().unwrap(),
            nodes().filter(leads).count(),
        ]
    }
}
