//! Sentences about the cluster in the reader's language.
//!
//! The reasons of placement are English sentences in the map, where logs and the command line read them
//! too. The page calls node 3 `S3` in them, and translates them by their patterns.

use crate::lessons::words::Words;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::RangeChange;

/// The halves of a reason, with `*` for a name or a number. A translation has them in the same order.
const GERMAN: &[(&str, &str)] = &[
    (
        "Range * begins on the nodes that hold the fewest replicas",
        "Bereich * beginnt auf den Knoten mit den wenigsten Replikaten",
    ),
    ("Range * moves from * to *", "Bereich * zieht von * nach *"),
    (
        "Range * gets a replica on *",
        "Bereich * bekommt ein Replikat auf *",
    ),
    ("Range * leaves *", "Bereich * verlässt *"),
    (
        "Range * loses a replica that no other node can take",
        "Bereich * verliert ein Replikat, das kein anderer Knoten übernehmen kann",
    ),
    ("The move of * has ended", "Der Umzug von * ist beendet"),
    (
        "The move of * is called off",
        "Der Umzug von * wird abgebrochen",
    ),
    (
        "its new members are committed",
        "die neuen Mitglieder sind festgeschrieben",
    ),
    (
        "The hand-over of * from * to * begins",
        "Die Übergabe von * aus * an * beginnt",
    ),
    (
        "The hand-over of * from * to * has copied * of * keys",
        "Die Übergabe von * aus * an * hat * von * Schlüsseln kopiert",
    ),
    (
        "The hand-over of * from * to * changes the map",
        "Die Übergabe von * aus * an * ändert die Karte",
    ),
    (
        "The hand-over of * from * to * is aborted",
        "Die Übergabe von * aus * an * wird abgebrochen",
    ),
    (
        "The hand-over of * from * to * has ended",
        "Die Übergabe von * aus * an * ist beendet",
    ),
    ("all * keys are copied", "alle * Schlüssel sind kopiert"),
    ("* is gone", "* ist fort"),
    ("it has more than * replicas", "er hat mehr als * Replikate"),
    (
        "it has only * of * replicas",
        "er hat nur * von * Replikaten",
    ),
    (
        "it is leaving, and holds no replica",
        "er geht und hat kein Replikat mehr",
    ),
    (
        "it has been silent for too long, and holds no replica",
        "er schweigt zu lange und hat kein Replikat mehr",
    ),
    ("it is leaving", "er verlässt den Cluster"),
    (
        "it has been silent for too long",
        "er schweigt schon zu lange",
    ),
    ("it asked to join", "er möchte beitreten"),
    (
        "it was asked to stop and leave the cluster",
        "er soll anhalten und den Cluster verlassen",
    ),
    ("an operator asked for it", "das wurde so verlangt"),
    (
        "a cluster of * nodes should have * voters",
        "ein Cluster mit * Knoten soll * Stimmen haben",
    ),
    (
        "the cluster should keep * voters",
        "der Cluster soll * Stimmen behalten",
    ),
    ("* was removed", "* wurde entfernt"),
    ("* is removed", "* wird entfernt"),
    ("* is leaving", "* verlässt den Cluster"),
    ("* is being drained", "* wird geleert"),
    (
        "* may hold replicas again",
        "* darf wieder Replikate halten",
    ),
    (
        "* has been silent for too long",
        "* schweigt schon zu lange",
    ),
    ("* takes load again", "* übernimmt wieder Last"),
    ("* has left the cluster", "* hat den Cluster verlassen"),
    (
        "* has * replicas, while * has *",
        "* hat * Replikate, * dagegen *",
    ),
    (
        "* leads * ranges, while * leads *",
        "* führt * Bereiche, * dagegen *",
    ),
    ("* becomes the leader of *", "* wird Leader von *"),
    ("* becomes a learner", "* wird Lernender"),
    ("* becomes a voter", "* bekommt eine Stimme"),
    ("* leads *", "* führt *"),
    ("Add the range *", "Lege den Bereich * an"),
    ("Split *", "Teile *"),
    ("Merge * into *", "Vereine * mit *"),
    ("Give * back to main", "Gib * an main zurück"),
    ("Abort the hand-over", "Brich die Übergabe ab"),
    ("Write the key *", "Schreibe den Schlüssel *"),
    ("Add a node", "Füge einen Knoten hinzu"),
    ("Drain *", "Leere *"),
    ("Undrain *", "Gib * wieder Replikate"),
    ("Stop *", "Beende *"),
    ("Crash *", "Lass * abstürzen"),
    ("Freeze *", "Friere * ein"),
    ("Start *", "Starte *"),
    ("Isolate *", "Trenne * ab"),
    ("Heal the network", "Repariere das Netz"),
];

/// A reason, or another sentence about the cluster, as the page says it.
pub fn sentence(words: &Words, english: &str) -> String {
    let translated = (words.code == "de").then(|| german(english)).flatten();
    translated.unwrap_or_else(|| with_names(english))
}

/// `S3` in place of "node 3".
pub fn with_names(text: &str) -> String {
    let mut words = text.split(' ').peekable();
    let mut named = String::new();
    while let Some(word) = words.next() {
        let is_number = |next: &&str| next.starts_with(|one: char| one.is_ascii_digit());
        let is_range = named.ends_with("Range ");
        if matches!(word, "node" | "Node") && !is_range && words.peek().is_some_and(is_number) {
            named.push('S');
        } else {
            named = named + word + if words.peek().is_some() { " " } else { "" };
        }
    }
    named
}

/// `None`: a part of it fits no pattern.
pub fn german(english: &str) -> Option<String> {
    let named = with_names(english);
    let text = named.strip_suffix('.').unwrap_or(&named);
    let mut parts = Vec::new();
    for part in text.split(": ") {
        let mut patterns = GERMAN.iter();
        parts.push(patterns.find_map(|(pattern, german)| filled(part, pattern, german))?);
    }
    Some(parts.join(": ") + &named[text.len()..])
}

fn filled(text: &str, pattern: &str, german: &str) -> Option<String> {
    let (mut words, mut done) = (text.split(' '), german.to_string());
    for wanted in pattern.split(' ') {
        match (wanted, words.next()?) {
            ("*", word) => done = done.replacen('*', word, 1),
            (wanted, word) if wanted == word => {}
            _ => return None,
        }
    }
    words.next().is_none().then_some(done)
}

/// A deed as a request, in English.
pub fn deed(event: &Event) -> String {
    let (verb, node) = match event {
        Event::Change(
            RangeChange::Add { name, .. }
            | RangeChange::Split {
                new: name,
                to: Some(_),
                ..
            },
        ) => {
            return format!("Add the range {name}");
        }
        Event::Change(RangeChange::Split { name, .. }) => return format!("Split {name}"),
        Event::Change(RangeChange::Merge { name, into }) => {
            return format!("Merge {name} into {into}");
        }
        Event::Change(RangeChange::Remove { name }) => return format!("Give {name} back to main"),
        Event::Change(RangeChange::Abort {}) => return "Abort the hand-over".to_string(),
        Event::Write { key, .. } => return format!("Write the key {key}"),
        Event::Join => return "Add a node".to_string(),
        Event::CutOff(nodes) => match nodes.last() {
            Some(node) => ("Isolate", node),
            None => return "Heal the network".to_string(),
        },
        Event::Change(RangeChange::Drain { node }) => ("Drain", node),
        Event::Change(RangeChange::Undrain { node }) => ("Undrain", node),
        Event::Stop(node) => ("Stop", node),
        Event::Crash(node) => ("Crash", node),
        Event::Freeze(node) => ("Freeze", node),
        Event::Start(node) => ("Start", node),
        Event::Change(RangeChange::Move { .. }) | Event::Load(_) => {
            unreachable!("the page has no control for it")
        }
    };
    format!("{verb} S{node}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_names_nodes_as_the_picture_does() {
        let reason = "Range node moves from node 1 to node 14: node 1 is being drained.";
        assert_eq!(
            with_names(reason),
            "Range node moves from S1 to S14: S1 is being drained."
        );
        assert_eq!(
            german(reason).unwrap(),
            "Bereich node zieht von S1 nach S14: S1 wird geleert."
        );
        assert_eq!(german("Range a moves: who knows why."), None);
    }
}
