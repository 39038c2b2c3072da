//! The form that replaces the console when a login has ended. It signs in without leaving the page, so
//! that the same user's unsaved edits survive in memory.

use super::identity::use_title;
use crate::base::browser::focus;
use crate::base::text::t;
use crate::source::live::endpoint;
use web_sys::HtmlInputElement;
use yew::prelude::*;

#[derive(Clone, Copy, PartialEq)]
enum Step {
    Open,
    Waiting,
    /// The HTTP status, or 0 without a response.
    Failed(u16),
}

#[derive(Properties, PartialEq)]
pub struct SignInProps {
    /// Loads the console anew, which discards unsaved edits.
    pub reload: Callback<()>,
}

#[function_component]
pub fn SignIn(props: &SignInProps) -> Html {
    let step = use_state_eq(|| Step::Open);
    let user = use_node_ref();
    let password = use_node_ref();
    use_title(t!("sign_in.title").to_string());
    use_effect_with(*step, |step| match step {
        // Focusing a field would show the rest of what the user was typing, which may be a secret.
        Step::Open => focus("#signed-out h1"),
        Step::Failed(_) => focus("#password"),
        Step::Waiting => {}
    });
    let onsubmit = {
        let step = step.clone();
        let reload = props.reload.clone();
        let fields = [user.clone(), password.clone()];
        move |event: SubmitEvent| {
            event.prevent_default();
            let [user, password] = fields.each_ref().map(|field| {
                let input = field.cast::<HtmlInputElement>();
                input.map_or_default(|input| input.value())
            });
            step.set(Step::Waiting);
            let step = step.clone();
            let reload = reload.clone();
            wasm_bindgen_futures::spawn_local(async move {
                match endpoint::sign_in(&user, &password).await {
                    Ok(()) if endpoint::login_state().is_final() => reload.emit(()),
                    // The next probe tells who has signed in.
                    Ok(()) => step.set(Step::Open),
                    Err(status) => step.set(Step::Failed(status)),
                }
            });
        }
    };
    let error = match *step {
        Step::Failed(0) => t!("sign_in.no_response").to_string(),
        Step::Failed(401) => t!("sign_in.wrong").to_string(),
        Step::Failed(status) => t!("sign_in.failed", status),
        _ => String::new(),
    };
    let message = if endpoint::can_continue() {
        t!("sign_in.continue")
    } else {
        t!("sign_in.start_again")
    };
    let reload = props.reload.reform(|_: MouseEvent| ());
    let has_other_node = *step == Step::Failed(0) && endpoint::console_url().is_some();
    html! {
        <main id="signed-out">
            <b>{ "Raftwerk" }</b>
            <h1 tabindex="-1">{ t!("sign_in.title") }</h1>
            <p class="soft" role="status">{ message }</p>
            <form data-state="form" {onsubmit}>
                if endpoint::proxies().is_empty() {
                    <label>{ t!("sign_in.user") }
                        <input id="user" ref={user} required=true autocomplete="username" spellcheck="false" autocapitalize="off" autocorrect="off" />
                    </label>
                    <label>{ t!("sign_in.password") }
                        <input id="password" ref={password} type="password" required=true autocomplete="current-password" />
                    </label>
                    <button id="sign-in" class="primary" disabled={*step == Step::Waiting}>{ t!("sign_in.submit") }</button>
                } else {
                    // Trunk serves the page itself, so only the browser's own dialog can ask for a password.
                    <button type="button" class="primary" onclick={&reload}>{ t!("sign_in.submit") }</button>
                }
                <p id="error" role="alert">{ error }</p>
                if has_other_node { <button type="button" onclick={&reload}>{ t!("sign_in.other_node") }</button> }
            </form>
        </main>
    }
}
