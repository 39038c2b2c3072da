//! Exports the stage, the clients and the logs as a standalone SVG, or else the space-time diagram.
//!
//! The stage is copied from the DOM. SVG viewers do not have the page's style sheets, so each
//! shape's computed style is written out as attributes.

use super::{Subject, logs};
use crate::base::browser::find;
use crate::base::text::escape;
use crate::stage::node::CROSS;
use crate::widgets::colors::{Colors, theme_colors};
use std::fmt::Write;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlCanvasElement, HtmlElement, Node, Window};

const CAPTION_FONT_SIZE: f64 = 15.0;
const CAPTION_MARGIN: f64 = 12.0;
const LINE_HEIGHT: f64 = 22.0;
/// Unused message sprites are parked at this position.
const OFFSCREEN_TRANSFORM: &str = "translate(-4000";
/// The elements that paint something. All others are containers.
const SHAPES: [&str; 5] = ["path", "circle", "rect", "line", "text"];
const STROKE_PROPERTIES: [&str; 5] = [
    "stroke-width",
    "stroke-dasharray",
    "stroke-linecap",
    "stroke-linejoin",
    "stroke-opacity",
];

/// On paper, a wider stage is scaled down, and older log entries are left out, so that the text stays
/// legible on A4 and Letter.
const PAPER_STAGE_WIDTH: f64 = 720.0;
const PAPER_LOGS_WIDTH: f64 = 960.0;

/// Where an image goes.
#[derive(Clone, Copy)]
pub enum Medium {
    File,
    Paper,
}

/// A standalone SVG image.
pub struct SvgImage {
    /// The SVG source.
    pub svg: String,
    /// In pixels.
    pub width: f64,
    /// In pixels.
    pub height: f64,
}

/// Captures the stage, or for a file the space-time diagram if that is open. Returns `None` if neither
/// is visible.
#[must_use]
pub fn capture(subject: &Subject, medium: Medium) -> Option<SvgImage> {
    let window = web_sys::window()?;
    let document = window.document()?;
    let colors = theme_colors(&window, &document)?;
    if let (Medium::File, Some(diagram)) = (medium, find(".spacetime")) {
        return capture_diagram(&diagram, &subject.caption, &colors);
    }
    let board = find(".board")?;
    let stage = board.get_bounding_client_rect();
    let mut body = String::new();
    let (scale, max_logs_width) = match medium {
        Medium::File => (1.0, f64::INFINITY),
        Medium::Paper => (
            (PAPER_STAGE_WIDTH / stage.width()).min(1.0),
            PAPER_LOGS_WIDTH,
        ),
    };
    let stage_width = scale * stage.width();
    let mut top = draw_caption(&mut body, &subject.caption, stage_width, &colors.ink);
    // Copy the stage's stacked drawings below the caption.
    let _ = write!(
        body,
        r#"<g transform="translate(0 {top:.0}) scale({scale:.3})">"#
    );
    let drawings = board.query_selector_all(":scope > svg").ok()?;
    for index in 0..drawings.length() {
        let Some(Ok(drawing)) = drawings.item(index).map(JsCast::dyn_into::<Element>) else {
            continue;
        };
        let frame = drawing.get_attribute("viewBox").unwrap_or_default();
        let _ = write!(
            body,
            r#"<svg width="{:.0}" height="{:.0}" viewBox="{frame}">"#,
            stage.width(),
            stage.height()
        );
        copy_children(&mut body, &window, &drawing);
        body.push_str("</svg>");
    }
    // Clients are HTML buttons, so they are redrawn as SVG.
    let clients = document.query_selector_all(".client").ok()?;
    for index in 0..clients.length() {
        if let Some(Ok(element)) = clients.item(index).map(JsCast::dyn_into::<HtmlElement>) {
            draw_client(&mut body, &element, (stage.left(), stage.top()), &colors);
        }
    }
    body.push_str("</g>");
    top += scale * stage.height() + 12.0;
    let (logs_width, logs_height) = logs::draw(&mut body, subject, &colors, top, max_logs_width);
    let width = logs_width.max(stage_width);
    Some(standalone(&body, width, top + logs_height, &colors))
}

/// Captures the visible part of the space-time diagram, down to the playhead. It is painted on a
/// canvas, and so becomes a bitmap.
fn capture_diagram(diagram: &Element, caption: &str, colors: &Colors) -> Option<SvgImage> {
    let part = |selector| diagram.query_selector(selector).ok().flatten();
    let canvas: HtmlCanvasElement = part("canvas")?.dyn_into().ok()?;
    let sheet = canvas.get_bounding_client_rect();
    let (width, height) = (sheet.width(), sheet.height());
    let mut body = String::new();
    let top = draw_caption(&mut body, caption, width, &colors.ink) + LINE_HEIGHT;
    let headings = diagram.query_selector_all(".heads > *").ok()?;
    for index in 0..headings.length() {
        let heading: Element = headings.item(index)?.dyn_into().ok()?;
        let lane = heading.get_bounding_client_rect();
        let center = (lane.left() - sheet.left() + lane.width() / 2.0, top - 6.0);
        logs::text(&mut body, center, 14, &colors.ink, &heading.text_content()?);
    }
    let playhead = part(".cover")?.get_bounding_client_rect().top() - sheet.top();
    let shown = if playhead > 0.0 {
        playhead.min(height)
    } else {
        height
    };
    let _ = write!(
        body,
        r#"<svg y="{top:.0}" width="{width:.0}" height="{shown:.0}"><image width="{width:.0}" height="{height:.0}" href="{}"/></svg>"#,
        canvas.to_data_url().ok()?
    );
    Some(standalone(
        &body,
        width,
        top + shown + CAPTION_MARGIN,
        colors,
    ))
}

fn standalone(body: &str, width: f64, height: f64, colors: &Colors) -> SvgImage {
    let svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width:.0}\" height=\"{height:.0}\" \
         viewBox=\"0 0 {width:.0} {height:.0}\" font-family=\"system-ui, 'Segoe UI', Roboto, Arial, \
         sans-serif\"><rect width=\"100%\" height=\"100%\" fill=\"{}\"/>{body}</svg>\n",
        colors.paper
    );
    SvgImage { svg, width, height }
}

/// Breaks text into lines of at most `max_ems`: at a space if the line has one, and otherwise anywhere,
/// as Japanese or a long URL needs.
fn wrap(text: &str, max_ems: f64) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    for character in Vec::from_iter(text.split_whitespace()).join(" ").chars() {
        let ems: f64 = line.chars().chain([character]).map(logs::char_ems).sum();
        if ems > max_ems && character != ' ' {
            let rest = line.split_off(line.rfind(' ').map_or(line.len(), |space| space + 1));
            lines.push(std::mem::replace(&mut line, rest));
        }
        line.push(character);
    }
    if !line.is_empty() {
        lines.push(line);
    }
    lines
}

/// Draws wrapped text, and returns its height.
fn draw_caption(out: &mut String, text: &str, width: f64, ink: &str) -> f64 {
    let lines = wrap(text, (width - 2.0 * CAPTION_MARGIN) / CAPTION_FONT_SIZE);
    for (index, line) in lines.iter().enumerate() {
        let y = LINE_HEIGHT * (index + 1) as f64;
        let _ = write!(
            out,
            r#"<text x="{CAPTION_MARGIN}" y="{y:.0}" font-size="{CAPTION_FONT_SIZE}" fill="{ink}">"#
        );
        escape(out, line.trim_end());
        out.push_str("</text>");
    }
    LINE_HEIGHT * lines.len() as f64 + 8.0
}

/// Draws a client's button as a rounded rectangle with its text.
fn draw_client(out: &mut String, element: &HtmlElement, (left, top): (f64, f64), colors: &Colors) {
    let rect = element.get_bounding_client_rect();
    let x = rect.left() - left;
    let y = rect.top() - top;
    let width = rect.width();
    let _ = write!(
        out,
        r#"<rect x="{x:.1}" y="{y:.1}" width="{width:.1}" height="{:.1}" rx="10" fill="none" stroke="{}"/>"#,
        rect.height(),
        colors.soft
    );
    let _ = write!(
        out,
        r#"<text x="{:.1}" y="{:.1}" font-size="12.5" text-anchor="middle" fill="{}">"#,
        x + width / 2.0,
        y + rect.height() / 2.0 + 4.5,
        colors.ink
    );
    let words: Vec<String> = element
        .inner_text()
        .split_whitespace()
        .map(str::to_string)
        .collect();
    escape(out, &words.join(" "));
    out.push_str("</text>");
}

/// Copies an element's children in document order.
fn copy_children(out: &mut String, window: &Window, element: &Element) {
    let children = element.child_nodes();
    for index in 0..children.length() {
        let Some(child) = children.item(index) else {
            continue;
        };
        if child.node_type() == Node::TEXT_NODE {
            escape(out, &child.text_content().unwrap_or_default());
        } else if let Ok(child) = child.dyn_into::<Element>() {
            copy_element(out, window, &child);
        }
    }
}

/// The parts of a shape that one copy of it paints.
#[derive(PartialEq)]
enum Paint {
    StrokeOnly,
    FillOnly,
    Both,
}

/// Copies an element, with its computed style as attributes.
fn copy_element(out: &mut String, window: &Window, element: &Element) {
    let Ok(Some(style)) = window.get_computed_style(element) else {
        return;
    };
    let get = |name: &str| portable_color(style.get_property_value(name).unwrap_or_default());
    let name = element.tag_name();
    let is_hidden = || {
        // The stage parks its unused message sprites off screen.
        let transform = element.get_attribute("transform").unwrap_or_default();
        get("display") == "none"
            || get("opacity") == "0"
            || transform.starts_with(OFFSCREEN_TRANSFORM)
    };
    // An SVG `title` is a tooltip, which the exported image does not need.
    if name == "title" || is_hidden() {
        return;
    }
    // An image has no buttons, so a crashed node gets the cross that it has without one.
    if element.has_attribute("data-restart") {
        open_tag(out, element, &name);
        attribute(out, "stroke", &get("color"));
        let _ = write!(
            out,
            r#"><path d="{CROSS}" stroke-width="2.2" stroke-linecap="round"/></g>"#
        );
        return;
    }
    // An element that is not a shape, such as a group, needs no style other than its opacity.
    if !SHAPES.contains(&name.as_str()) {
        open_tag(out, element, &name);
        if get("opacity") != "1" {
            attribute(out, "opacity", &get("opacity"));
        }
        out.push('>');
        copy_children(out, window, element);
        let _ = write!(out, "</{name}>");
        return;
    }
    let fill = get("fill");
    let stroke = get("stroke");
    let is_visible = |paint: &str| !matches!(paint, "none" | "rgba(0, 0, 0, 0)" | "transparent");
    if get("visibility") == "hidden" || !is_visible(&fill) && !is_visible(&stroke) {
        return;
    }
    // With `paint-order: stroke`, the outline is painted under the fill, as a halo. Few SVG viewers
    // support that, so draw such a shape twice: first only its outline, then only its fill.
    let halo = get("paint-order").starts_with("stroke") && is_visible(&stroke) && is_visible(&fill);
    let layers: &[Paint] = if halo {
        &[Paint::StrokeOnly, Paint::FillOnly]
    } else {
        &[Paint::Both]
    };
    for paint in layers {
        let is_filled = *paint != Paint::StrokeOnly;
        let is_stroked = *paint != Paint::FillOnly;
        open_tag(out, element, &name);
        attribute(out, "fill", if is_filled { &fill } else { "none" });
        for property in ["fill-opacity", "opacity"] {
            if get(property) != "1" {
                attribute(out, property, &get(property));
            }
        }
        if is_stroked && is_visible(&stroke) {
            attribute(out, "stroke", &stroke);
            for property in STROKE_PROPERTIES {
                attribute(out, property, &get(property).replace("px", ""));
            }
        }
        if name == "text" {
            for property in ["font-size", "font-weight", "text-anchor"] {
                attribute(out, property, &get(property).replace("px", ""));
            }
        }
        out.push('>');
        copy_children(out, window, element);
        let _ = write!(out, "</{name}>");
    }
}

/// Converts a mixed color, which browsers report as `color(srgb 1 0.5 0)`, to a form that every SVG
/// viewer knows. Other values are unchanged.
fn portable_color(value: String) -> String {
    let channels = value
        .strip_prefix("color(srgb ")
        .and_then(|rest| rest.strip_suffix(')'));
    let channel = |text: &str| Some(format!("{:.0}", text.parse::<f64>().ok()? * 255.0));
    let rgb: Option<Vec<String>> = channels.and_then(|all| all.split(' ').map(channel).collect());
    rgb.map_or(value, |rgb| format!("rgb({})", rgb.join(", ")))
}

/// Writes an unterminated opening tag with the element's geometry attributes.
fn open_tag(out: &mut String, element: &Element, name: &str) {
    let _ = write!(out, "<{name}");
    for attribute_name in element.get_attribute_names() {
        let Some(key) = attribute_name.as_string() else {
            continue;
        };
        // Skip the attributes that only matter in the DOM, and the paint attributes, which
        // `copy_element` writes from the computed style.
        let skipped_names = ["class", "style", "tabindex", "role", "fill", "opacity"];
        let is_skipped = skipped_names.contains(&key.as_str())
            || ["data-", "aria-", "stroke-"]
                .iter()
                .any(|start| key.starts_with(start));
        // Keep `stroke-dashoffset`. It sets how much of a node's election timer ring is drawn, and
        // `copy_element` does not write it.
        if !is_skipped || key == "stroke-dashoffset" {
            attribute(out, &key, &element.get_attribute(&key).unwrap_or_default());
        }
    }
}

fn attribute(out: &mut String, name: &str, value: &str) {
    let _ = write!(out, " {name}=\"");
    escape(out, &value.replace('"', ""));
    out.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caption_without_spaces_is_wrapped_too() {
        let note = "過半数が必要です。".repeat(10);
        let lines = wrap(&note, 20.0);
        assert!(lines.iter().all(|line| line.chars().count() <= 20));
        assert_eq!(lines.concat(), note);
    }

    #[test]
    fn caption_is_wrapped_and_escaped() {
        let mut out = String::new();
        let two_line_width = 240.0;
        let height = draw_caption(
            &mut out,
            "S1 leads <b> & S2 follows, as it must.",
            two_line_width,
            "black",
        );
        assert_eq!(out.matches("<text").count(), 2);
        assert!(out.contains("&lt;b&gt; &amp;") && !out.contains("<b>"));
        assert!(height > 2.0 * LINE_HEIGHT);
    }
}
