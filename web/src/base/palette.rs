//! Color means term, in every view. The colors are `.t0` to `.t8` in `static/styles/style.css`.
//!
//! Eight hues repeat, in an order that keeps neighbors apart for color-blind readers. The term is always
//! printed too.

/// The class that sets `--hue`, `--on-hue` and `--tint`. Term 0 is gray.
#[must_use]
pub fn term_class(term: u64) -> &'static str {
    const HUES: [&str; 8] = ["t1", "t2", "t3", "t4", "t5", "t6", "t7", "t8"];
    match term.checked_sub(1) {
        Some(nth) => HUES[(nth % HUES.len() as u64) as usize],
        None => "t0",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hues_repeat_after_eight_terms() {
        assert_eq!([0, 1, 8, 9].map(term_class), ["t0", "t1", "t8", "t1"]);
    }
}
