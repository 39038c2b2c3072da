//! The lessons on partitioned stores and on scaling. A scene begins when the one before has come to
//! rest; a test checks what the texts claim.

use raftwerk_sim::ranges::{Cluster, Event, RANGES};
use raftwerk_wire::ranges::RangeChange;

/// A script with texts, each in English and German.
pub struct Lesson {
    /// Its name in addresses.
    pub id: &'static str,
    /// Its title.
    pub title: [&'static str; 2],
    /// The cluster at its start.
    pub start: fn() -> Cluster,
    /// In order.
    pub scenes: &'static [Scene],
}

/// What happens, and what is said meanwhile.
pub struct Scene {
    /// What happens.
    pub events: fn() -> Vec<Event>,
    /// What is said.
    pub text: [&'static str; 2],
}

fn additions(ranges: &[[&str; 3]]) -> Vec<Event> {
    ranges
        .iter()
        .map(|[name, from, to]| Event::add(name, from, to))
        .collect()
}

/// In the order in which they build on each other.
pub static LESSONS: [Lesson; 2] = [
    Lesson {
        id: "partitioned-store",
        title: ["One store, many groups", "Ein Speicher, viele Gruppen"],
        start: || Cluster::playground(5, 0),
        scenes: &[
            Scene {
                events: Vec::new,
                text: [
                    "The ring is all keys, in order. One Raft group, main, has them all: every node stores \
                     every write, and one leader does most of the work. More nodes do not make that faster.",
                    "Der Ring sind alle Schlüssel, der Reihe nach. Eine Raft-Gruppe, main, hat sie alle: Jeder \
                     Knoten speichert alles, und ein Leader tut das meiste. Mehr Knoten machen das nicht \
                     schneller.",
                ],
            },
            Scene {
                events: || additions(&RANGES[..1]),
                text: [
                    "The keys from a up to g become a range: a Raft group with its own log and leader, on \
                     three of the nodes. The map of the ranges is in the log of main. If a node with an old \
                     map sends such a key to main, main refuses it.",
                    "Die Schlüssel von a bis vor g werden ein Bereich: eine Raft-Gruppe mit eigenem Log und \
                     Leader, auf drei der Knoten. Die Karte der Bereiche steht im Log von main. Schickt ein \
                     Knoten mit alter Karte so einen Schlüssel an main, lehnt main ihn ab.",
                ],
            },
            Scene {
                events: || additions(&RANGES[1..]),
                text: [
                    "With four ranges, several leaders work at once, and no node has all the data. The price: \
                     two logs have no common order, so a transaction must stay inside one range.",
                    "Mit vier Bereichen arbeiten mehrere Leader zugleich, und kein Knoten hat alle Daten. Der \
                     Preis: Zwei Logs haben keine gemeinsame Reihenfolge, also muss eine Transaktion in einem \
                     Bereich bleiben.",
                ],
            },
            Scene {
                events: || vec![Event::Change(RangeChange::Drain { node: 1 })],
                text: [
                    "Node 1 is drained. Each move is a change of members: a new replica catches up as a \
                     learner, then takes the vote of the old one. The old one is deleted only when that is \
                     committed. Clients keep writing.",
                    "Knoten 1 wird geleert. Jeder Umzug ändert die Mitglieder: Ein neues Replikat holt als \
                     Lernender auf und übernimmt dann die Stimme des alten. Das alte wird erst gelöscht, wenn \
                     das festgeschrieben ist. Die Clients schreiben weiter.",
                ],
            },
            Scene {
                events: Vec::new,
                text: [
                    "Remember: a partitioned store is many small Raft groups and a map. Choose a range to see \
                     its Raft.",
                    "Merke: Ein partitionierter Speicher besteht aus vielen kleinen Raft-Gruppen und einer \
                     Karte. Wähle einen Bereich, um sein Raft zu sehen.",
                ],
            },
        ],
    },
    Lesson {
        id: "scaling",
        title: ["Growing and shrinking", "Wachsen und schrumpfen"],
        start: || Cluster::playground(3, 4),
        scenes: &[
            Scene {
                events: Vec::new,
                text: [
                    "Three nodes, four ranges of three replicas: every node has everything. Will a fourth node \
                     get a vote in main?",
                    "Drei Knoten, vier Bereiche mit je drei Replikaten: Jeder Knoten hat alles. Bekommt ein \
                     vierter Knoten eine Stimme in main?",
                ],
            },
            Scene {
                events: || vec![Event::Join],
                text: [
                    "No: four voters survive one failure, as three do, so node 4 stays a learner. But once it \
                     has answered for a while, replicas move to it, one at a time.",
                    "Nein: Vier Stimmen überstehen einen Ausfall, genau wie drei, also bleibt Knoten 4 Lernender. \
                     Aber wenn er eine Weile antwortet, ziehen Replikate zu ihm um, eins nach dem anderen.",
                ],
            },
            Scene {
                events: || vec![Event::Join],
                text: [
                    "With node 5, both new nodes become voters, and main survives two failures. A range still \
                     survives only one.",
                    "Mit Knoten 5 bekommen beide neuen Knoten eine Stimme, und main übersteht zwei Ausfälle. \
                     Ein Bereich übersteht weiter nur einen.",
                ],
            },
            Scene {
                events: || vec![Event::Stop(5)],
                text: [
                    "Node 5 is stopped in good order. It gives up its vote and its replicas, and is removed \
                     only then. Three nodes vote again.",
                    "Knoten 5 wird geordnet beendet. Er gibt seine Stimme und seine Replikate ab und wird erst \
                     dann entfernt. Wieder haben drei Knoten eine Stimme.",
                ],
            },
            Scene {
                events: || vec![Event::Crash(1)],
                text: [
                    "Node 1 crashes. Its ranges go on with two replicas. The cluster waits, because a restart \
                     is cheaper than a copy. Then it makes new replicas, and removes the node.",
                    "Knoten 1 stürzt ab. Seine Bereiche arbeiten mit zwei Replikaten weiter. Der Cluster \
                     wartet, denn ein Neustart ist billiger als eine Kopie. Dann legt er neue Replikate an und \
                     entfernt den Knoten.",
                ],
            },
            Scene {
                events: Vec::new,
                text: [
                    "Remember: a cluster grows and shrinks one step at a time, and each step needs a majority. \
                     So no acknowledged write is lost.",
                    "Merke: Ein Cluster wächst und schrumpft Schritt für Schritt, und jeder Schritt braucht eine \
                     Mehrheit. So geht nichts verloren, was bestätigt wurde.",
                ],
            },
        ],
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lessons_show_what_they_say_at_any_pace_of_reading() {
        // After each scene: nodes, voters, nodes with replicas, and the most replicas on one.
        let claims: [&[[usize; 4]]; 2] = [
            &[
                [5, 5, 0, 0],
                [5, 5, 3, 1],
                [5, 5, 5, 3],
                [5, 5, 4, 3],
                [5, 5, 4, 3],
            ],
            &[
                [3, 3, 3, 4],
                [4, 3, 4, 3],
                [5, 5, 5, 3],
                [4, 3, 4, 3],
                [3, 3, 3, 4],
                [3, 3, 3, 4],
            ],
        ];
        for (lesson, claims) in LESSONS.iter().zip(claims) {
            assert_eq!(lesson.scenes.len(), claims.len());
            for pause in [0, 7, 33, 200] {
                let mut cluster = (lesson.start)();
                for (scene, claim) in lesson.scenes.iter().zip(claims) {
                    cluster.after_rest((scene.events)());
                    (0..pause).for_each(|_| cluster.tick());
                    assert!(cluster.run_until(&Cluster::is_at_rest));
                    let loads = || {
                        cluster
                            .nodes()
                            .map(|(id, _)| cluster.map().held_by(id).count())
                    };
                    let voters = cluster.world(0).members().voters.len();
                    let used = loads().filter(|load| *load > 0).count();
                    assert_eq!(
                        [loads().count(), voters, used, loads().max().unwrap()],
                        *claim,
                        "{}",
                        scene.text[0]
                    );
                }
                cluster.finish().unwrap();
            }
        }
    }
}
