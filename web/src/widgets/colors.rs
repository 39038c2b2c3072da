//! The theme's colors, for drawing where style sheets do not apply.

use web_sys::{Document, Window};

/// The current theme's colors.
#[derive(Clone, Debug, Default)]
pub struct Colors {
    /// The color of text.
    pub ink: String,
    /// The color of secondary text.
    pub soft: String,
    /// The background color.
    pub paper: String,
    pub danger: String,
    /// The fill and the text color for term 0, and then for each hue.
    pub terms: Vec<(String, String)>,
}

impl Colors {
    /// The fill of a term, and the color of text on it.
    #[must_use]
    pub fn for_term(&self, term: u64) -> (&str, &str) {
        let hues = self.terms.len().saturating_sub(1).max(1) as u64;
        // Entry 0 is for term 0. Later terms cycle through the remaining entries.
        let index = if term == 0 { 0 } else { (term - 1) % hues + 1 };
        let found = usize::try_from(index)
            .ok()
            .and_then(|index| self.terms.get(index));
        found.map_or(("none", "black"), |(fill, ink)| (fill, ink))
    }
}

/// Reads the current theme's colors from the computed style of a temporary element.
#[must_use]
pub fn theme_colors(window: &Window, document: &Document) -> Option<Colors> {
    let probe = document.create_element("i").ok()?;
    document.body()?.append_child(&probe).ok()?;
    let read = |name: &str| {
        let style = window.get_computed_style(&probe).ok().flatten();
        let value = style.and_then(|style| style.get_property_value(name).ok());
        value.unwrap_or_default().trim().to_string()
    };
    let mut terms = Vec::new();
    // Class `t0` is for term 0, and `t1` to `t8` are the hues that later terms cycle through.
    for hue in 0..=8 {
        probe.set_class_name(&format!("t{hue}"));
        let fill = read("--hue");
        let text_on_fill = read("--on-hue");
        terms.push((fill, text_on_fill));
    }
    let colors = Colors {
        danger: read("--danger"),
        ink: read("--ink"),
        soft: read("--soft"),
        paper: read("--paper"),
        terms,
    };
    probe.remove();
    Some(colors)
}
