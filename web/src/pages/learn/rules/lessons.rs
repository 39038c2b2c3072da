//! Which rule a lesson teaches.

/// Pairs of a lesson ID and the ID of the rule that it teaches. They name the files in
/// `static/scenarios` and `static/rules`.
const LESSON_RULES: [(&str, &str); 19] = [
    ("agreement", "r14-half"),
    ("cold-start", "e1-vote"),
    ("leader-crash", "e5-no-check"),
    ("one-write", "d1-ack-early"),
    ("two-leaders", "r14-half"),
    ("long-log-high-term", "e5-no-check"),
    ("figure-8", "r13-old-term"),
    ("figure-7", "e5-no-check"),
    ("vote-once", "e1-vote"),
    ("crash-forgets", "e1-term"),
    ("old-letter", "r1-cut-all"),
    ("overtaken-write", "d1-ack-early"),
    ("partition", "r14-half"),
    ("read-index", "l4-no-round"),
    ("old-echoes", "l4-no-round"),
    ("silent-start", "l6-drift"),
    ("slow-follower", "s11-no-sessions"),
    ("joint", "m4-direct"),
    ("change-too-early", "m1-no-own-entry"),
];

/// The rule that a lesson teaches, as named in `?break=RULE`. `None` in a build without mutants.
#[must_use]
pub fn of_lesson(lesson: &str) -> Option<&'static str> {
    let found = LESSON_RULES.iter().find(|(id, _)| *id == lesson);
    let rule = found.map(|(_, rule)| *rule);
    rule.filter(|_| cfg!(feature = "mutants"))
}
