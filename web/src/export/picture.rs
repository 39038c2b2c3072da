//! The picture as a drawing that stands on its own: the stage as the browser has drawn it, the clients
//! below it, and the logs.
//!
//! Colours come from a style sheet in the page. Programs that open a drawing know none, so every shape
//! gets what was worked out for it.

use super::logs::{self, Colours};
use crate::look::Look;
use raftwerk_wire::view::ClusterView;
use std::fmt::Write;
use wasm_bindgen::JsCast;
use web_sys::{Document, Element, HtmlElement, Node, Window};

/// Letters of a line, per pixel of its width.
const LETTERS: f64 = 0.125;
const LINE: f64 = 22.0;
/// Elements that no message wears wait at this place.
const PARKED: &str = "translate(-4000";
/// Shapes that are drawn; all else only holds them.
const SHAPES: [&str; 5] = ["path", "circle", "rect", "line", "text"];
/// What a shape is drawn with, beside its fill.
const STROKE: [&str; 5] = [
    "stroke-width",
    "stroke-dasharray",
    "stroke-linecap",
    "stroke-linejoin",
    "stroke-opacity",
];

/// A drawing.
pub struct Picture {
    /// As text.
    pub svg: String,
    /// In pixels.
    pub width: f64,
    /// In pixels.
    pub height: f64,
}

/// Takes the picture; `None` when the page shows none.
#[must_use]
pub fn take(view: &ClusterView, look: &Look, caption: &str) -> Option<Picture> {
    let window = web_sys::window()?;
    let document = window.document()?;
    let board = document.query_selector(".board").ok()??;
    let stage = board.get_bounding_client_rect();
    let colours = colours(&window, &document)?;
    let mut body = String::new();
    let mut top = words(&mut body, caption, stage.width(), &colours.ink);
    let drawings = board.query_selector_all(":scope > svg").ok()?;
    for at in 0..drawings.length() {
        let Some(Ok(drawing)) = drawings.item(at).map(JsCast::dyn_into::<Element>) else {
            continue;
        };
        let frame = drawing.get_attribute("viewBox").unwrap_or_default();
        let _ = write!(
            body,
            r#"<svg y="{top:.0}" width="{:.0}" height="{:.0}" viewBox="{frame}">"#,
            stage.width(),
            stage.height()
        );
        inside(&mut body, &window, &drawing);
        body.push_str("</svg>");
    }
    let clients = document.query_selector_all(".client").ok()?;
    for at in 0..clients.length() {
        if let Some(Ok(pill)) = clients.item(at).map(JsCast::dyn_into::<HtmlElement>) {
            client(
                &mut body,
                &pill,
                (stage.left(), stage.top() - top),
                &colours,
            );
        }
    }
    top += stage.height() + 12.0;
    let (wide, high) = logs::draw(&mut body, view, look, &colours, top);
    let (width, height) = (wide.max(stage.width()), top + high);
    let svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width:.0}\" height=\"{height:.0}\" \
         viewBox=\"0 0 {width:.0} {height:.0}\" font-family=\"system-ui, 'Segoe UI', Roboto, Arial, \
         sans-serif\"><rect width=\"100%\" height=\"100%\" fill=\"{}\"/>{body}</svg>\n",
        colours.paper
    );
    Some(Picture { svg, width, height })
}

/// The colours of the theme that is shown.
#[must_use]
pub fn colours(window: &Window, document: &Document) -> Option<Colours> {
    let probe = document.create_element("i").ok()?;
    document.body()?.append_child(&probe).ok()?;
    let read = |name: &str| {
        let style = window.get_computed_style(&probe).ok().flatten();
        let value = style.and_then(|style| style.get_property_value(name).ok());
        value.unwrap_or_default().trim().to_string()
    };
    let mut terms = Vec::new();
    for hue in 0..=6 {
        probe.set_class_name(&format!("t{hue}"));
        terms.push((read("--hue"), read("--on-hue")));
    }
    let colours = Colours {
        danger: read("--danger"),
        ink: read("--ink"),
        soft: read("--soft"),
        paper: read("--paper"),
        terms,
    };
    probe.remove();
    Some(colours)
}

/// A text in lines; returns the height that they take.
fn words(out: &mut String, text: &str, width: f64, ink: &str) -> f64 {
    let most = (width * LETTERS) as usize;
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < most => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_string()),
        }
    }
    for (at, line) in lines.iter().enumerate() {
        let y = LINE * (at + 1) as f64;
        let _ = write!(
            out,
            r#"<text x="12" y="{y:.0}" font-size="15" fill="{ink}">"#
        );
        escape(out, line);
        out.push_str("</text>");
    }
    LINE * lines.len() as f64 + 8.0
}

/// A client in the dock.
fn client(out: &mut String, pill: &HtmlElement, (left, top): (f64, f64), colours: &Colours) {
    let rect = pill.get_bounding_client_rect();
    let (x, y, width) = (rect.left() - left, rect.top() - top, rect.width());
    let _ = write!(
        out,
        r#"<rect x="{x:.1}" y="{y:.1}" width="{width:.1}" height="{:.1}" rx="10" fill="none" stroke="{}"/>"#,
        rect.height(),
        colours.soft
    );
    let _ = write!(
        out,
        r#"<text x="{:.1}" y="{:.1}" font-size="12.5" text-anchor="middle" fill="{}">"#,
        x + width / 2.0,
        y + rect.height() / 2.0 + 4.5,
        colours.ink
    );
    let words: Vec<String> = pill
        .inner_text()
        .split_whitespace()
        .map(str::to_string)
        .collect();
    escape(out, &words.join(" "));
    out.push_str("</text>");
}

/// Everything in an element, in order.
fn inside(out: &mut String, window: &Window, element: &Element) {
    let children = element.child_nodes();
    for at in 0..children.length() {
        let Some(child) = children.item(at) else {
            continue;
        };
        if child.node_type() == Node::TEXT_NODE {
            escape(out, &child.text_content().unwrap_or_default());
        } else if let Ok(child) = child.dyn_into::<Element>() {
            draw(out, window, &child);
        }
    }
}

/// An element with what the style sheet gives it.
fn draw(out: &mut String, window: &Window, element: &Element) {
    let Ok(Some(style)) = window.get_computed_style(element) else {
        return;
    };
    let get = |name: &str| portable_color(style.get_property_value(name).unwrap_or_default());
    let name = element.tag_name();
    let gone = || {
        let at = element.get_attribute("transform").unwrap_or_default();
        get("display") == "none" || get("opacity") == "0" || at.starts_with(PARKED)
    };
    if name == "title" || gone() {
        return;
    }
    if !SHAPES.contains(&name.as_str()) {
        open(out, element, &name);
        if get("opacity") != "1" {
            attribute(out, "opacity", &get("opacity"));
        }
        out.push('>');
        inside(out, window, element);
        let _ = write!(out, "</{name}>");
        return;
    }
    let (fill, stroke) = (get("fill"), get("stroke"));
    let is_seen = |paint: &str| !matches!(paint, "none" | "rgba(0, 0, 0, 0)" | "transparent");
    if get("visibility") == "hidden" || !is_seen(&fill) && !is_seen(&stroke) {
        return;
    }
    // Few programs know `paint-order`, so a halo is a shape of its own below the other.
    let halo = get("paint-order").starts_with("stroke") && is_seen(&stroke) && is_seen(&fill);
    let layers: &[(bool, bool)] = if halo {
        &[(false, true), (true, false)]
    } else {
        &[(true, true)]
    };
    for (filled, stroked) in layers {
        open(out, element, &name);
        attribute(out, "fill", if *filled { &fill } else { "none" });
        for part in ["fill-opacity", "opacity"] {
            if get(part) != "1" {
                attribute(out, part, &get(part));
            }
        }
        if *stroked && is_seen(&stroke) {
            attribute(out, "stroke", &stroke);
            for part in STROKE {
                attribute(out, part, &get(part).replace("px", ""));
            }
        }
        if name == "text" {
            for part in ["font-size", "font-weight", "text-anchor"] {
                attribute(out, part, &get(part).replace("px", ""));
            }
        }
        out.push('>');
        inside(out, window, element);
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

/// The beginning of a tag, with the attributes that say where and what it is.
fn open(out: &mut String, element: &Element, name: &str) {
    let _ = write!(out, "<{name}");
    for attribute_name in element.get_attribute_names() {
        let Some(key) = attribute_name.as_string() else {
            continue;
        };
        let page = ["class", "style", "tabindex", "role", "fill", "opacity"];
        let other = page.contains(&key.as_str())
            || ["data-", "aria-", "stroke-"]
                .iter()
                .any(|start| key.starts_with(start));
        // The ring of a timer is a dash that was moved.
        if !other || key == "stroke-dashoffset" {
            attribute(out, &key, &element.get_attribute(&key).unwrap_or_default());
        }
    }
}

fn attribute(out: &mut String, name: &str, value: &str) {
    let _ = write!(out, " {name}=\"");
    escape(out, &value.replace('"', ""));
    out.push('"');
}

/// Adds a text so that it stays text.
pub fn escape(out: &mut String, text: &str) {
    for letter in text.chars() {
        match letter {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            // Control characters cannot stand in a drawing.
            c if c.is_control() => out.push(' '),
            c => out.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caption_is_broken_into_lines_and_harmless() {
        let mut out = String::new();
        let height = words(
            &mut out,
            "S1 leads <b> & S2 follows, as it must.",
            160.0,
            "black",
        );
        assert_eq!(out.matches("<text").count(), 2);
        assert!(out.contains("&lt;b&gt; &amp;") && !out.contains("<b>"));
        assert!(height > 2.0 * LINE);
    }
}
