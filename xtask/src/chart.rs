//! Renders line charts as SVG.
//!
//! The charts work on light and dark pages: the background is transparent, and colors follow the
//! reader's color scheme. Series also differ in their dash patterns and markers.

use std::fmt::Write;

/// A vertical stack of panels.
pub struct Chart {
    /// A description for screen readers.
    pub title: String,
    /// From top to bottom.
    pub panels: Vec<Panel>,
}

/// One pair of axes.
pub struct Panel {
    pub title: String,
    pub x: Axis,
    pub y: Axis,
    pub series: Vec<Series>,
    /// Published reference values to compare with.
    pub points: Vec<Point>,
}

pub struct Axis {
    /// The quantity, with its unit.
    pub label: String,
    /// The minimum and maximum value.
    pub range: (f64, f64),
    pub logarithmic: bool,
    /// Grid lines with their labels.
    pub ticks: Vec<(f64, String)>,
}

/// A line through data points.
pub struct Series {
    /// Its name in the legend.
    pub name: String,
    /// The `(x, y)` values, in drawing order.
    pub points: Vec<(f64, f64)>,
    /// Whether each point gets a marker.
    pub marked: bool,
}

/// A reference value, drawn as a diamond.
pub struct Point {
    pub at: (f64, f64),
    /// The tooltip.
    pub name: String,
    /// The index of the series whose color it takes.
    pub series: usize,
}

// The size of a panel, and the margins around its plot area.
const WIDTH: f64 = 760.0;
const HEIGHT: f64 = 280.0;
const LEFT_MARGIN: f64 = 74.0;
const RIGHT_MARGIN: f64 = 166.0;
const TOP_MARGIN: f64 = 34.0;
const BOTTOM_MARGIN: f64 = 48.0;

/// The style of each series: its color on light and on dark backgrounds, each with a contrast of at
/// least 3:1, and a dash pattern for readers who cannot distinguish the colors.
const STYLES: [(&str, &str, &str); 6] = [
    ("#0072b2", "#56b4e9", ""),
    ("#c44e00", "#ff9e5e", "7 3"),
    ("#00795a", "#3ddba8", "2 3"),
    ("#a04a7c", "#e5a3cb", "10 3 2 3"),
    ("#8a6100", "#f0c24b", "4 2"),
    ("#4a5568", "#b9c4d0", "12 4"),
];

impl Axis {
    /// A logarithmic axis with a grid line at each power of ten.
    pub fn decades(label: &str, range: (f64, f64), format_tick: fn(f64) -> String) -> Axis {
        let low = range.0.log10().ceil() as i32;
        let high = range.1.log10().floor() as i32;
        let ticks = (low..=high).map(|power| 10f64.powi(power));
        Axis {
            label: label.to_owned(),
            range,
            logarithmic: true,
            ticks: ticks.map(|value| (value, format_tick(value))).collect(),
        }
    }

    /// The relative position of a value along the axis, from 0 to 1.
    ///
    /// # Panics
    /// If the value is out of range. Clamping it would misrepresent the data.
    fn fraction(&self, value: f64) -> f64 {
        let scale = |value: f64| {
            if self.logarithmic {
                value.log10()
            } else {
                value
            }
        };
        let low = scale(self.range.0);
        let high = scale(self.range.1);
        let fraction = (scale(value) - low) / (high - low);
        assert!(
            (-1e-9..=1.0 + 1e-9).contains(&fraction),
            "{value} is outside the axis range {:?}",
            self.range
        );
        fraction
    }
}

impl Chart {
    /// Renders the chart as an SVG document.
    pub fn svg(&self) -> String {
        let height = HEIGHT * self.panels.len() as f64;
        let title = escape_xml(&self.title);
        let mut svg = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" \
             width=\"{WIDTH}\" height=\"{height}\" role=\"img\" aria-label=\"{title}\">\n\
             <title>{title}</title>\n<style>\n{}</style>\n",
            style()
        );
        for (row, panel) in self.panels.iter().enumerate() {
            let _ = writeln!(
                svg,
                "<g transform=\"translate(0 {})\">",
                HEIGHT * row as f64
            );
            panel.draw(&mut svg);
            svg.push_str("</g>\n");
        }
        svg.push_str("</svg>\n");
        svg
    }
}

/// The style sheet. Series N has the classes `cN` (line color), `mN` (marker color) and `dN`
/// (dashes).
fn style() -> String {
    let mut light = String::from(
        "text { font: 12px system-ui, sans-serif; fill: #1f2328 }\n\
         .head { font-weight: 600; font-size: 13px }\n\
         .grid { stroke: #8c959f; stroke-opacity: 0.35 }\n\
         .curve { fill: none; stroke-width: 2 }\n\
         .point { fill: none; stroke-width: 2 }\n\
         .small { font-size: 10.5px }\n",
    );
    let mut dark = String::from("text { fill: #e6edf3 }\n");
    for (index, (on_light, on_dark, dashes)) in STYLES.iter().enumerate() {
        let dashes = if dashes.is_empty() { "none" } else { dashes };
        let _ = writeln!(
            light,
            ".c{index} {{ stroke: {on_light} }} .m{index} {{ fill: {on_light} }} \
             .d{index} {{ stroke-dasharray: {dashes} }}"
        );
        let _ = writeln!(
            dark,
            ".c{index} {{ stroke: {on_dark} }} .m{index} {{ fill: {on_dark} }}"
        );
    }
    format!("{light}@media (prefers-color-scheme: dark) {{\n{dark}}}\n")
}

impl Panel {
    /// Converts a value to its horizontal SVG coordinate.
    fn svg_x(&self, value: f64) -> f64 {
        LEFT_MARGIN + self.x.fraction(value) * (WIDTH - LEFT_MARGIN - RIGHT_MARGIN)
    }

    /// Converts a value to its vertical SVG coordinate, which grows downward.
    fn svg_y(&self, value: f64) -> f64 {
        HEIGHT - BOTTOM_MARGIN - self.y.fraction(value) * (HEIGHT - TOP_MARGIN - BOTTOM_MARGIN)
    }

    /// Draws the axes, each series with its legend entry, and the reference points.
    fn draw(&self, svg: &mut String) {
        self.draw_axes(svg);
        for (index, series) in self.series.iter().enumerate() {
            // The CSS classes `cN` and `dN` give series N its color and its dashes.
            let index = index % STYLES.len();
            let vertices: Vec<String> = series
                .points
                .iter()
                .map(|(x, y)| format!("{:.1} {:.1}", self.svg_x(*x), self.svg_y(*y)))
                .collect();
            let path = vertices.join(" L ");
            let _ = writeln!(
                svg,
                "<path class=\"curve c{index} d{index}\" d=\"M {path}\"/>"
            );
            for (x, y) in series.points.iter().filter(|_| series.marked) {
                draw_marker(svg, index, self.svg_x(*x), self.svg_y(*y));
            }
            self.draw_legend(svg, index, series);
        }
        for point in &self.points {
            let x = self.svg_x(point.at.0);
            let y = self.svg_y(point.at.1);
            let index = point.series % STYLES.len();
            // A diamond around the point, with a tooltip.
            let _ = writeln!(
                svg,
                "<path class=\"point c{index}\" d=\"M {x:.1} {:.1} l 6 6 l -6 6 l -6 -6 z\">\
                 <title>{}</title></path>",
                y - 6.0,
                escape_xml(&point.name)
            );
        }
    }

    /// Draws the title, the grid, and the tick and axis labels. Offsets are in pixels.
    fn draw_axes(&self, svg: &mut String) {
        let right = WIDTH - RIGHT_MARGIN;
        let bottom = HEIGHT - BOTTOM_MARGIN;
        draw_text(
            svg,
            LEFT_MARGIN,
            TOP_MARGIN - 14.0,
            "start",
            "head",
            &self.title,
        );
        for (value, label) in &self.x.ticks {
            let x = self.svg_x(*value);
            draw_grid_line(svg, (x, TOP_MARGIN), (x, bottom));
            draw_text(svg, x, bottom + 16.0, "middle", "", label);
        }
        for (value, label) in &self.y.ticks {
            let y = self.svg_y(*value);
            draw_grid_line(svg, (LEFT_MARGIN, y), (right, y));
            draw_text(svg, LEFT_MARGIN - 8.0, y + 4.0, "end", "", label);
        }
        let middle = (LEFT_MARGIN + right) / 2.0;
        draw_text(svg, middle, bottom + 34.0, "middle", "", &self.x.label);
        let x = 16.0;
        let y = (TOP_MARGIN + bottom) / 2.0;
        let _ = writeln!(
            svg,
            "<text x=\"{x}\" y=\"{y}\" text-anchor=\"middle\" \
             transform=\"rotate(-90 {x} {y})\">{}</text>",
            escape_xml(&self.y.label)
        );
    }

    /// Draws one series' legend entry. The last is followed by an entry for the reference points.
    fn draw_legend(&self, svg: &mut String, index: usize, series: &Series) {
        let x = WIDTH - RIGHT_MARGIN + 14.0;
        let y = TOP_MARGIN + 12.0 + 20.0 * index as f64;
        let _ = writeln!(
            svg,
            "<path class=\"curve c{index} d{index}\" d=\"M {x} {y} h 30\"/>"
        );
        if series.marked {
            draw_marker(svg, index, x + 15.0, y);
        }
        draw_text(svg, x + 36.0, y + 4.0, "start", "", &series.name);
        let has_points = !self.points.is_empty();
        if has_points && index + 1 == self.series.len() {
            // Draw a diamond in the neutral color of the last style (`c5`).
            let y = y + 26.0;
            let _ = writeln!(
                svg,
                "<path class=\"point c5\" d=\"M {} {} l 6 6 l -6 6 l -6 -6 z\"/>",
                x + 15.0,
                y - 6.0
            );
            draw_text(svg, x + 36.0, y + 4.0, "start", "small", "as published");
        }
    }
}

/// Draws a circle, square or triangle, depending on the series.
fn draw_marker(svg: &mut String, index: usize, x: f64, y: f64) {
    // Each shape is an SVG path of about 8 pixels, centered on the point.
    let shape = match index % 3 {
        0 => format!("M {:.1} {y:.1} a 4 4 0 1 0 8 0 a 4 4 0 1 0 -8 0", x - 4.0),
        1 => format!("M {:.1} {:.1} h 8 v 8 h -8 z", x - 4.0, y - 4.0),
        _ => format!("M {x:.1} {:.1} l 5 9 h -10 z", y - 5.0),
    };
    let _ = writeln!(svg, "<path class=\"m{index}\" d=\"{shape}\"/>");
}

fn draw_grid_line(svg: &mut String, from: (f64, f64), to: (f64, f64)) {
    let _ = writeln!(
        svg,
        "<path class=\"grid\" d=\"M {:.1} {:.1} L {:.1} {:.1}\"/>",
        from.0, from.1, to.0, to.1
    );
}

fn draw_text(svg: &mut String, x: f64, y: f64, anchor: &str, class: &str, label: &str) {
    let label = escape_xml(label);
    let _ = writeln!(
        svg,
        "<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\">{label}</text>"
    );
}

fn escape_xml(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('"', "&quot;")
}

/// Formats a number with thousands separators, as in `1,234,567`.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_axis_positions_are_proportional() {
        let axis = Axis::decades("time (ms)", (10.0, 1_000.0), |value| format!("{value}"));
        assert_eq!(axis.ticks.len(), 3);
        assert!((axis.fraction(100.0) - 0.5).abs() < 1e-9);
        assert!(axis.fraction(10.0).abs() < 1e-9);
    }

    #[test]
    #[should_panic(expected = "is outside the axis range")]
    fn out_of_range_value_panics() {
        Axis::decades("time (ms)", (10.0, 1_000.0), |value| format!("{value}")).fraction(9.0);
    }

    #[test]
    fn digits_are_grouped_in_threes() {
        assert_eq!(grouped(7), "7");
        assert_eq!(grouped(1_000), "1,000");
        assert_eq!(grouped(12_345_678), "12,345,678");
    }

    #[test]
    fn labels_are_escaped() {
        let panel = Panel {
            title: "a < b & \"c\"".to_owned(),
            x: Axis::decades("x", (1.0, 10.0), |value| format!("{value}")),
            y: Axis::decades("y", (1.0, 10.0), |value| format!("{value}")),
            series: Vec::new(),
            points: Vec::new(),
        };
        let chart = Chart {
            title: "t".to_owned(),
            panels: vec![panel],
        };
        assert!(chart.svg().contains("a &lt; b &amp; &quot;c&quot;"));
    }
}
