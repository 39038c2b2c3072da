//! Chooses the labels above the timeline, so that the important ones appear and none overlap.

/// The approximate width of a character, and the gap between two captions (CSS pixels).
const CHAR_WIDTH: f64 = 6.4;
const GAP: f64 = 7.0;
/// How far a caption that is not centered extends past its mark.
const OVERHANG: f64 = 5.0;

/// The distance from an election to its replay button, which leaves room for the caption of the
/// fault that caused it.
const REPLAY_INDENT: f64 = OVERHANG + GAP;
/// The width of the icon in a replay button, with its margins.
const ICON_WIDTH: f64 = 16.0;

/// From most to least important.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// The button that replays an election. It starts at its mark, with an icon.
    Replay,
    /// The student's decision in "Be a node".
    Decision,
    Fault,
    Request,
    /// The name of an election, or of a replay's phase.
    Election,
}

pub struct Caption {
    pub rank: Rank,
    /// The position of its mark.
    pub x: f64,
    pub text: String,
}

impl Caption {
    fn width(&self) -> f64 {
        match self.rank {
            Rank::Replay => ICON_WIDTH + text_width(&self.text),
            _ => text_width(&self.text),
        }
    }
}

pub fn text_width(text: &str) -> f64 {
    CHAR_WIDTH * text.chars().count() as f64
}

/// Returns the captions that fit into `width`, each with its left edge. Within a rank, later
/// captions win. A request that does not fit next to a fault is merged into the fault's caption, as
/// in "partition, x=2".
pub fn place(mut captions: Vec<Caption>, width: f64) -> Vec<(f64, Caption)> {
    // A replay button that reached past a later election would seem to belong to that one.
    let elections = captions
        .iter()
        .filter(|caption| caption.rank == Rank::Replay);
    let elections = Vec::from_iter(elections.map(|caption| caption.x));
    captions.retain(|caption| {
        let right_edge = caption.x + REPLAY_INDENT + caption.width();
        let covers_later_election = elections.iter().any(|x| caption.x < *x && *x < right_edge);
        caption.rank != Rank::Replay || !covers_later_election
    });
    captions.sort_by(|a, b| a.rank.cmp(&b.rank).then(b.x.total_cmp(&a.x)));
    let mut placed: Vec<(f64, Caption)> = Vec::new();
    for caption in captions {
        if let Some(left) = find_free_position(&caption, &placed, width) {
            placed.push((left, caption));
            continue;
        }
        let is_nearby_fault = |(_, other): &(f64, Caption)| {
            (other.rank, caption.rank) == (Rank::Fault, Rank::Request)
                && (other.x - caption.x).abs() < text_width(&other.text)
        };
        let Some(index) = placed.iter().position(is_nearby_fault) else {
            continue;
        };
        let (fault_left, fault) = placed.remove(index);
        let text = if fault.x <= caption.x {
            format!("{}, {}", fault.text, caption.text)
        } else {
            format!("{}, {}", caption.text, fault.text)
        };
        let merged = Caption {
            x: fault.x.midpoint(caption.x),
            text,
            // A request merges only with a caption of rank `Fault`. With this rank instead, the
            // merged caption cannot absorb a second request.
            rank: Rank::Request,
        };
        // If the merged caption does not fit, restore the fault's caption.
        let entry = match find_free_position(&merged, &placed, width) {
            Some(merged_left) => (merged_left, merged),
            None => (fault_left, fault),
        };
        placed.insert(index, entry);
    }
    placed
}

/// A left edge near its mark at which a caption overlaps no other.
fn find_free_position(caption: &Caption, placed: &[(f64, Caption)], width: f64) -> Option<f64> {
    let x = caption.x;
    let size = caption.width();
    let is_free = |left: &f64| {
        let is_apart = |(edge, other): &(f64, Caption)| {
            left + size + GAP <= *edge || edge + other.width() + GAP <= *left
        };
        *left >= 0.0 && left + size <= width && placed.iter().all(is_apart)
    };
    if caption.rank == Rank::Replay {
        return Some(x + REPLAY_INDENT).filter(is_free);
    }
    // Try centered on the mark, then to its left, then to its right.
    let options = [
        x - size / 2.0,
        (x + OVERHANG).min(width) - size,
        (x - OVERHANG).max(0.0),
    ];
    options.into_iter().find(is_free)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn captions_at_the_ends_stay_inside() {
        let captions = [0.0, 300.0].map(|x| Caption {
            rank: Rank::Fault,
            x,
            text: "S1 crashed".to_string(),
        });
        let edges = Vec::from_iter(
            place(captions.into(), 300.0)
                .into_iter()
                .map(|(left, _)| left),
        );
        assert_eq!(edges, [236.0, 0.0]);
    }

    #[test]
    fn a_fault_keeps_its_label_among_writes() {
        let caption = |rank, x, text: &str| Caption {
            rank,
            x,
            text: text.to_string(),
        };
        let captions = vec![
            caption(Rank::Request, 20.0, "x=1"),
            caption(Rank::Fault, 100.0, "partition"),
            caption(Rank::Request, 101.0, "x=2"),
        ];
        let texts = Vec::from_iter(
            place(captions, 300.0)
                .into_iter()
                .map(|(_, caption)| caption.text),
        );
        assert_eq!(texts, ["partition, x=2", "x=1"]);
    }

    #[test]
    fn a_crash_keeps_its_label_beside_the_replay_button() {
        let caption = |rank, x, text: &str| Caption {
            rank,
            x,
            text: text.to_string(),
        };
        let captions = vec![
            caption(Rank::Fault, 100.0, "S1 crashed"),
            caption(Rank::Replay, 100.5, "Replay"),
        ];
        let edges = Vec::from_iter(place(captions, 300.0).into_iter().map(|(left, _)| left));
        // The button starts `REPLAY_INDENT` (12) after its mark. The crash's caption is 64 wide and
        // would overlap the button if centered, so it ends `OVERHANG` (5) after its own mark.
        assert_eq!(edges, [112.5, 41.0]);

        // Neither button is placed. The button at 270 would pass the right edge at 300, and the
        // button at 230 would cover the election at 270.
        let close = [230.0, 270.0].map(|x| caption(Rank::Replay, x, "Replay"));
        assert!(place(close.into(), 300.0).is_empty());
    }
}
