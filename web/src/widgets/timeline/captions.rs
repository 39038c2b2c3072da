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

/// The captions that fit into `width`, each with its left edge. Among equals, the later one wins. A request
/// that has no room beside a fault shares its caption, as in "partition, x=2".
pub fn place(mut captions: Vec<Caption>, width: f64) -> Vec<(f64, String)> {
    captions.sort_by(|a, b| a.rank.cmp(&b.rank).then(b.x.total_cmp(&a.x)));
    let mut placed: Vec<(f64, Caption)> = Vec::new();
    for caption in captions {
        if let Some(left) = free_place(&caption, &placed, width) {
            placed.push((left, caption));
            continue;
        }
        let is_host = |(_, other): &(f64, Caption)| {
            (other.rank, caption.rank) == (Rank::Fault, Rank::Request)
                && (other.x - caption.x).abs() < text_width(&other.text)
        };
        let Some(at) = placed.iter().position(is_host) else {
            continue;
        };
        let (left, host) = placed.remove(at);
        let text = if host.x <= caption.x {
            format!("{}, {}", host.text, caption.text)
        } else {
            format!("{}, {}", caption.text, host.text)
        };
        let merged = Caption {
            x: host.x.midpoint(caption.x),
            text,
            // It takes no further request.
            rank: Rank::Request,
        };
        let entry = match free_place(&merged, &placed, width) {
            Some(left) => (left, merged),
            None => (left, host),
        };
        placed.insert(at, entry);
    }
    Vec::from_iter(placed.into_iter().map(|(left, it)| (left, it.text)))
}

/// A left edge near its mark at which a caption overlaps no other.
fn free_place(caption: &Caption, placed: &[(f64, Caption)], width: f64) -> Option<f64> {
    let (x, size) = (caption.x, text_width(&caption.text));
    let is_free = |left: &f64| {
        let is_apart = |(edge, other): &(f64, Caption)| {
            left + size + GAP <= *edge || edge + text_width(&other.text) + GAP <= *left
        };
        *left >= -OVERHANG && left + size <= width + OVERHANG && placed.iter().all(is_apart)
    };
    let options = [x - size / 2.0, x + OVERHANG - size, x - OVERHANG];
    options.into_iter().find(is_free)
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
        assert_eq!(texts, ["partition, x=2", "x=1"]);
    }
}
