//! Signs in again without leaving the page, so that unsaved edits survive in memory.

use crate::base::browser::focus;
use crate::base::text::t;
use crate::source::live::endpoint;
use web_sys::HtmlInputElement;
use yew::prelude::*;

#[derive(Clone, Copy, PartialEq)]
enum Step {
    Closed,
    Open,
    Waiting,
    /// The HTTP status, or 0 without a response.
    Failed(u16),
}

#[derive(Properties, PartialEq)]
pub struct SignInProps {
    /// Loads the console anew, which discards unsaved edits.
    pub reload: Callback<MouseEvent>,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

#[function_component]
pub fn SignIn(props: &SignInProps) -> Html {
    let step = use_state_eq(|| Step::Closed);
    let user = use_node_ref();
    let password = use_node_ref();
    use_effect_with(*step, |step| match step {
        Step::Open => focus("#user"),
        Step::Failed(_) => focus("#password"),
        Step::Closed | Step::Waiting => {}
    });
    if *step == Step::Closed {
        // Trunk serves the page itself, so only the browser's own dialog can ask for a password.
        let onclick = if endpoint::proxies().is_empty() {
            Callback::from(move |_| step.set(Step::Open))
        } else {
            props.reload.clone()
        };
        return html! { <button id="sign-in-again" class="primary" {onclick}>{ t!("console.sign_in_again") }</button> };
    }
    let onsubmit = {
        let step = step.clone();
        let fields = [user.clone(), password.clone()];
        move |event: SubmitEvent| {
            event.prevent_default();
            let [user, password] = fields.each_ref().map(|field| {
                let input = field.cast::<HtmlInputElement>();
                input.map(|input| input.value()).unwrap_or_default()
            });
            step.set(Step::Waiting);
            let step = step.clone();
            wasm_bindgen_futures::spawn_local(async move {
                step.set(match endpoint::sign_in(&user, &password).await {
                    Ok(()) => Step::Closed,
                    Err(status) => Step::Failed(status),
                });
            });
        }
    };
    let error = match *step {
        Step::Failed(0) => t!("sign_in.no_response").to_string(),
        Step::Failed(401) => t!("sign_in.wrong").to_string(),
        Step::Failed(status) => t!("sign_in.failed", status),
        _ => String::new(),
    };
    let has_other_node = *step == Step::Failed(0) && endpoint::console_url().is_some();
    html! {
        <form data-state="form" {onsubmit}>
            <input id="user" ref={user} aria-label={t!("sign_in.user")} placeholder={t!("sign_in.user")} required=true
                autocomplete="username" spellcheck="false" autocapitalize="off" autocorrect="off" />
            <input id="password" ref={password} type="password" aria-label={t!("sign_in.password")} placeholder={t!("sign_in.password")}
                required=true autocomplete="current-password" />
            <button id="sign-in" class="primary" disabled={*step == Step::Waiting}>{ t!("sign_in.submit") }</button>
            <span id="error" role="alert">{ error }</span>
            if has_other_node { <button type="button" onclick={&props.reload}>{ t!("sign_in.other_node") }</button> }
        </form>
    }
}
