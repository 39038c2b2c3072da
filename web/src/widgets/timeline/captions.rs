//! Chooses the labels above the timeline, so that the important ones appear and none overlap.

/// The approximate width of a character, and the gap between two captions (CSS pixels).
const CHAR_WIDTH: f64 = 6.4;
const GAP: f64 = 7.0;
/// How far a caption that is not centered extends past its mark.
const OVERHANG: f64 = 5.0;

/// From most to least important.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    Fault,
    Request,
    Election,
}

pub struct Caption {
    pub rank: Rank,
    /// The position of its mark.
    pub x: f64,
    pub text: String,
}

pub fn text_width(text: &str) -> f64 {
    CHAR_WIDTH * text.chars().count() as f64
}

/// The captions that fit into `width`, each with its left edge. Among equals, the later one wins.
pub fn place(mut captions: Vec<Caption>, width: f64) -> Vec<(f64, String)> {
    captions.sort_by(|a, b| a.rank.cmp(&b.rank).then(b.x.total_cmp(&a.x)));
    let mut placed: Vec<(f64, String)> = Vec::new();
    for Caption { x, text, .. } in captions {
        let size = text_width(&text);
        let is_free = |left: &f64| {
            let is_apart = |(other, text): &(f64, String)| {
                left + size + GAP <= *other || other + text_width(text) + GAP <= *left
            };
            *left >= -OVERHANG && left + size <= width + OVERHANG && placed.iter().all(is_apart)
        };
        let options = [x - size / 2.0, x + OVERHANG - size, x - OVERHANG];
        if let Some(left) = options.into_iter().find(is_free) {
            placed.push((left, text));
        }
    }
    placed
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let texts = Vec::from_iter(place(captions, 300.0).into_iter().map(|(_, text)| text));
        assert_eq!(texts, ["partition", "x=1"]);
    }
}
