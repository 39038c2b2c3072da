//! The menu beside a node, link or message: its name, its fields and its actions.

use crate::base::browser::document;
use crate::model::action::Action;
use crate::widgets::shortcuts::{self, Shortcut};
use yew::prelude::*;

/// Maximum width of a menu in CSS pixels.
const WIDTH: f64 = 236.0;

/// The height of a menu's button, in CSS pixels.
const BUTTON_HEIGHT: f64 = 33.0;

/// A menu item.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// The visible text.
    pub label: String,
    /// The equivalent keyboard shortcut.
    pub key: Option<Shortcut>,
    /// The actions, in order.
    pub actions: Vec<Action>,
}

impl Item {
    #[must_use]
    pub fn new(label: impl Into<String>, key: Option<Shortcut>, actions: Vec<Action>) -> Item {
        Item {
            label: label.into(),
            key,
            actions,
        }
    }
}

/// A menu's contents.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Content {
    /// The heading.
    pub title: String,
    /// The subheading.
    pub note: String,
    /// Fields as (name, value).
    pub rows: Vec<(String, String)>,
    /// The available actions.
    pub items: Vec<Item>,
    /// Why the items are disabled, if they are.
    pub locked: Option<String>,
}

/// Props of [`Menu`].
#[derive(Properties, PartialEq)]
pub struct MenuProps {
    /// The position at which the menu was opened.
    pub at: (f64, f64),
    /// The horizontal distance to keep from `at`.
    pub clearance: f64,
    /// Whether it takes the keyboard focus.
    pub focus: bool,
    /// Size of the stage.
    pub stage: (f64, f64),
    pub content: Content,
    /// Client requests, which come before the other items.
    pub requests: Vec<(&'static str, Callback<()>)>,
    /// Receives the chosen item's actions.
    pub dispatch: Callback<Action>,
    /// Closes the menu.
    pub close: Callback<()>,
}

/// A context menu on the stage. Arrow keys move between its items, and Escape closes it.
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
    let (x, y) = props.at;
    let (width, height) = props.stage;
    // The menu must not open under the finger: the click that follows a tap would press a button.
    // So it opens `clearance` to the right of that position, or else to the left.
    let space_left = x - props.clearance;
    let space_right = width - x - props.clearance;
    let menu_width = WIDTH.min(space_left.max(space_right) - 4.0);
    let left = if space_right > menu_width {
        x + props.clearance
    } else {
        space_left - menu_width
    };
    // Move the menu up if it would extend below the stage.
    let needed = estimated_height(&props.content) + BUTTON_HEIGHT * props.requests.len() as f64;
    let top = (y - 30.0).min(height - needed).max(0.0);
    let style = format!("left:{left:.0}px;top:{top:.0}px;width:{menu_width:.0}px");
    let onkeydown = {
        let menu = menu.clone();
        let close = props.close.clone();
        Callback::from(move |event: KeyboardEvent| match event.key().as_str() {
            "Escape" => {
                event.stop_propagation();
                close.emit(());
            }
            "ArrowDown" => move_focus(&menu, &event, 1),
            "ArrowUp" => move_focus(&menu, &event, -1),
            "Enter" | " " => event.stop_propagation(),
            _ => {}
        })
    };
    let content = &props.content;
    let item_button = |item: &Item| {
        let dispatch = props.dispatch.clone();
        let close = props.close.clone();
        let actions = item.actions.clone();
        let onclick = Callback::from(move |_| {
            close.emit(());
            for action in actions.clone() {
                dispatch.emit(action);
            }
        });
        html! {
            <button role="menuitem" {onclick} disabled={content.locked.is_some()}>
                <span>{ &item.label }</span>
                { shortcuts::key_hint(item.key) }
            </button>
        }
    };
    let request = |(label, send): &(&'static str, Callback<()>)| {
        let send = send.clone();
        let close = props.close.clone();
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
            { for content.items.iter().map(item_button) }
            if let Some(reason) = &content.locked { <p class="menu-note">{ reason }</p> }
        </div>
    }
}

/// Estimates a menu's height from the style sheet's line heights, erring on the large side.
fn estimated_height(content: &Content) -> f64 {
    let rows = content.rows.len() as f64;
    let title = if content.note.is_empty() { 38.0 } else { 64.0 };
    let fields = if content.rows.is_empty() {
        0.0
    } else {
        24.0 * rows + 16.0
    };
    let buttons = BUTTON_HEIGHT * content.items.len() as f64;
    let locked = if content.locked.is_some() { 44.0 } else { 0.0 };
    title + fields + buttons + locked
}

/// Moves the focus between the buttons of the menu.
fn move_focus(menu: &NodeRef, event: &KeyboardEvent, delta: i32) {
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
    let focused = document().and_then(|document| document.active_element());
    let at = (0..count).find(|i| {
        let button = u32::try_from(*i).ok().and_then(|i| buttons.item(i));
        button.as_ref() == focused.as_ref().map(AsRef::as_ref)
    });
    // Wrap around at the ends. If no button has the focus, start at the first or last one.
    let next = at.map_or(if delta > 0 { 0 } else { count - 1 }, |at| {
        (at + delta).rem_euclid(count)
    });
    if let Some(button) = u32::try_from(next).ok().and_then(|i| buttons.item(i))
        && let Ok(button) = button.dyn_into::<web_sys::HtmlElement>()
    {
        let _ = button.focus();
    }
}
