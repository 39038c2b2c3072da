//! German.

use super::phrases::{Phrase, parse};
use super::{Bar, Nodes, Time, Words};
use raftwerk_sim::Intervention;
use std::sync::LazyLock;

static PHRASES: LazyLock<Vec<Phrase>> = LazyLock::new(|| parse(include_str!("german.txt")));

/// The words.
pub const WORDS: Words = Words {
    code: "de",
    name: "Deutsch",
    list: "Lektionen",
    about: "Jede Lektion ist ein Lauf des echten Raft-Codes. Sie hält an, wo es etwas zu sehen \
            oder zu tun gibt.",
    topics: [
        "Erste Schritte",
        "Wahlen",
        "Gestörte Netze",
        "Das Log",
        "Abstürze und Platten",
        "Lesen",
        "Mitglieder ändern",
        "Snapshots",
    ],
    ranges: "Viele Gruppen",
    done: "geschafft",
    sections: |places| {
        let words = [
            ("Raft paper", "Raft-Artikel"),
            ("Raft thesis", "Raft-Dissertation"),
            ("sections", "Abschnitte"),
            ("section", "Abschnitt"),
            ("figure", "Abbildung"),
            (" and ", " und "),
        ];
        let swap =
            |places: String, (english, german): (&str, &str)| places.replace(english, german);
        words.into_iter().fold(places, swap)
    },
    place: |(text, all)| format!("{text} von {all}"),
    leave: "Lektion verlassen",
    on: "Weiter",
    skip: "Vorspulen",
    skip_title: "Schnell bis zum nächsten Text",
    again: "Von vorn",
    aside: "Du hast etwas anderes getan, deshalb ist das jetzt dein eigener Lauf. Die Lektion \
            wartet, wo du sie verlassen hast.",
    back: "Zurück zur Lektion",
    next: |title| format!("Nächste Lektion: {title}"),
    stuck: |why| format!("Die Lektion kommt nicht weiter: {why}"),
    pending: "Der Lauf wird es zeigen.",
    right: "richtig",
    wrong: "falsch",
    break_rule: "Brich jetzt diese Regel",
    delete_line: "Lösch diese Zeile",
    restore_line: "Setz die Zeile wieder ein",
    how,
    close: "Schließen",
    bar: Bar {
        pages: "Seiten",
        story: "Die Einführung: So funktioniert Raft",
        rules: "Regel brechen",
        playground: "Spielwiese",
        workbench: "In der Werkbank öffnen",
        link: "Link zu diesem Moment kopieren",
        present: "Vorführen",
        end: "Beenden",
        yourself: "Selbst ausprobieren",
        colours: ["Farben: System", "Farben: hell", "Farben: dunkel"],
    },
    nodes: Nodes {
        name: "Echte Knoten",
        show: "Live zeigen",
        none: "Live zeigt echte Knoten, und diese Website hat keine. In einer Kopie des Quelltexts \
               von Raftwerk startet der Befehl cargo xtask play fünf auf deinem Rechner.",
        running: "Die echten Knoten laufen. Dein Lauf bleibt auf der Spielwiese.",
        building: "Die echten Knoten werden gebaut, das dauert ein paar Minuten. Spielwiese und \
                   Lektionen gehen schon.",
        failed: "Die echten Knoten ließen sich nicht bauen. Der Grund steht im Terminal.",
        unsupported: "Unter Windows brauchen echte Knoten WSL. Spielwiese und Lektionen gehen auch ohne sie.",
        ended: "Der Start endete, bevor die echten Knoten liefen. Starte cargo xtask play noch einmal.",
    },
    phrases: Some(|| &PHRASES),
    time: Time {
        name: "Zeit",
        start: "Zum Anfang",
        previous: "Voriges wichtiges Ereignis",
        back: "Ein Ereignis zurück",
        play: "Abspielen",
        pause: "Anhalten",
        forward: "Ein Ereignis vor",
        next: "Nächstes wichtiges Ereignis",
        end: "Zum Ende",
        speed: "Tempo",
        slower: "Langsamer",
        faster: "schneller",
        skip: "Ruhe überspringen",
        skip_title: "Solange nichts unterwegs ist, läuft die Zeit 20-mal so schnell",
        quiet: "Ruhige Zeit läuft schneller",
        clock: "Simulierte Zeit",
    },
};

fn how(what: &Intervention) -> &'static str {
    match what {
        Intervention::Crash(_) | Intervention::Restart(_) => "Oder doppelt anklicken.",
        Intervention::Isolate(_) => "Oder mit dem Zeiger umkreisen.",
        Intervention::Partition(_) => "Oder eine Seite mit dem Zeiger umkreisen.",
        Intervention::Reconnect(_) | Intervention::Heal => "Oder H drücken.",
        Intervention::TimeOut(_) => "Oder auswählen und T drücken.",
        Intervention::Transfer { to: Some(_), .. } => "Oder auswählen und G drücken.",
        _ => "",
    }
}
