//! The menu beside a node, link or message: its name, its fields and its actions.

use crate::action::Action;
use crate::keys::{self, Does};
use yew::prelude::*;

/// Maximum width of a menu in CSS pixels.
const WIDTH: f64 = 236.0;

/// Something that can be done from a menu.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// What it does.
    pub label: String,
    /// What the key is to do that does the same.
    pub key: Option<Does>,
    /// The actions, in order.
    pub does: Vec<Action>,
}

impl Item {
    /// A line that does one thing.
    #[must_use]
    pub fn new(label: impl Into<String>, key: Option<Does>, does: Vec<Action>) -> Item {
        Item {
            label: label.into(),
            key,
            does,
        }
    }
}

/// What a menu says.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Content {
    /// First line.
    pub title: String,
    /// Second line, lighter.
    pub note: String,
    /// Fields as (name, value).
    pub rows: Vec<(String, String)>,
    /// What can be done.
    pub items: Vec<Item>,
    /// Why nothing can be done at the moment.
    pub locked: Option<String>,
}

/// Props of [`Menu`].
#[derive(Properties, PartialEq)]
pub struct MenuProps {
    /// Where the pointer was.
    pub at: (f64, f64),
    /// The horizontal distance to keep from `at`.
    pub clearance: f64,
    /// Whether it takes the keyboard focus.
    pub focus: bool,
    /// Size of the stage.
    pub stage: (f64, f64),
    /// What it says.
    pub content: Content,
    /// Client requests, which come before the other items.
    pub requests: Vec<(&'static str, Callback<()>)>,
    /// What to do with a choice.
    pub act: Callback<Action>,
    /// Closing.
    pub close: Callback<()>,
}

/// A menu on the stage. Arrow keys move between its lines, Escape closes it.
#[function_component]
pub fn Menu(props: &MenuProps) -> Html {
    let menu = use_node_ref();
    {
        let menu = menu.clone();
        use_effect_with(props.focus, move |focus| {
            if let Some(element) = menu.cast::<web_sys::HtmlElement>().filter(|_| *focus) {
                let _ = element.focus();
            }
        });
    }
    let ((x, y), (width, height)) = (props.at, props.stage);
    // It must not open under the finger: the click that follows a tap would press one of its buttons.
    let (before, after) = (x - props.clearance, width - x - props.clearance);
    let wide = WIDTH.min(before.max(after) - 4.0);
    let left = if after > wide {
        x + props.clearance
    } else {
        before - wide
    };
    let needed = tall(&props.content) + 33.0 * props.requests.len() as f64;
    let top = (y - 30.0).min(height - needed).max(0.0);
    let style = format!("left:{left:.0}px;top:{top:.0}px;width:{wide:.0}px");
    let onkeydown = {
        let (menu, close) = (menu.clone(), props.close.clone());
        Callback::from(move |event: KeyboardEvent| match event.key().as_str() {
            "Escape" => {
                event.stop_propagation();
                close.emit(());
            }
            "ArrowDown" => step(&menu, &event, 1),
            "ArrowUp" => step(&menu, &event, -1),
            "Enter" | " " => event.stop_propagation(),
            _ => {}
        })
    };
    let content = &props.content;
    let line = |item: &Item| {
        let (act, close, does) = (props.act.clone(), props.close.clone(), item.does.clone());
        let onclick = Callback::from(move |_| {
            close.emit(());
            for action in does.clone() {
                act.emit(action);
            }
        });
        html! {
            <button role="menuitem" {onclick} disabled={content.locked.is_some()}>
                <span>{ &item.label }</span>
                { keys::cap(item.key) }
            </button>
        }
    };
    let request = |(label, send): &(&'static str, Callback<()>)| {
        let (send, close) = (send.clone(), props.close.clone());
        let onclick = move |_| {
            close.emit(());
            send.emit(());
        };
        html! { <button role="menuitem" {onclick} disabled={content.locked.is_some()}>{ *label }</button> }
    };
    html! {
        <div class="menu" {style} ref={menu} tabindex="-1" role="menu"
            aria-label={content.title.clone()} {onkeydown}>
            <p class="menu-title">{ &content.title }</p>
            if !content.note.is_empty() { <p class="menu-note">{ &content.note }</p> }
            if !content.rows.is_empty() {
                <dl>{ for content.rows.iter().map(|(name, value)| html! {
                    <><dt>{ name }</dt><dd>{ value }</dd></> }) }</dl>
            }
            { for props.requests.iter().map(request) }
            { for content.items.iter().map(line) }
            if let Some(why) = &content.locked { <p class="menu-note">{ why }</p> }
        </div>
    }
}

/// How tall a menu is, about: lines of the style sheet, a little too much rather than too little.
fn tall(content: &Content) -> f64 {
    let rows = content.rows.len() as f64;
    let title = if content.note.is_empty() { 38.0 } else { 64.0 };
    let locked = if content.locked.is_some() { 44.0 } else { 0.0 };
    title + 24.0 * rows + 16.0 * rows.min(1.0) + 33.0 * content.items.len() as f64 + locked
}

/// Moves the focus between the buttons of the menu.
fn step(menu: &NodeRef, event: &KeyboardEvent, by: i32) {
    use wasm_bindgen::JsCast;
    event.prevent_default();
    event.stop_propagation();
    let Some(root) = menu.cast::<web_sys::Element>() else {
        return;
    };
    let Ok(buttons) = root.query_selector_all("button:not(:disabled)") else {
        return;
    };
    let count = i32::try_from(buttons.length()).unwrap_or(0);
    if count == 0 {
        return;
    }
    let focused = web_sys::window()
        .and_then(|window| window.document())
        .and_then(|document| document.active_element());
    let at = (0..count).find(|i| {
        let button = u32::try_from(*i).ok().and_then(|i| buttons.item(i));
        button.as_ref() == focused.as_ref().map(AsRef::as_ref)
    });
    let next = at.map_or(if by > 0 { 0 } else { count - 1 }, |at| {
        (at + by).rem_euclid(count)
    });
    if let Some(button) = u32::try_from(next).ok().and_then(|i| buttons.item(i))
        && let Ok(button) = button.dyn_into::<web_sys::HtmlElement>()
    {
        let _ = button.focus();
    }
}
