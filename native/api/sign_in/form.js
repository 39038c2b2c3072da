const TIMEOUT_MS = 30_000;
const ERRORS = {
  0: "The node did not respond. Check that it is running and try again.",
  401: "Wrong user or password.",
  403: "This user may not open the console.",
};
const element = (id) => document.getElementById(id);

// Resolves to the HTTP status. Unlike fetch, XMLHttpRequest updates the browser's credential cache,
// which the console's requests then use.
function authenticate(user, password) {
  return new Promise((resolve) => {
    const request = new XMLHttpRequest();
    request.open("GET", "./?prompt", true, encodeURIComponent(user), encodeURIComponent(password));
    request.timeout = TIMEOUT_MS;
    request.onloadend = () => resolve(request.status);
    request.send();
  });
}

document.querySelector("form").addEventListener("submit", async (event) => {
  event.preventDefault();
  element("sign-in").disabled = true;
  element("error").textContent = "";
  const status = await authenticate(element("user").value, element("password").value);
  if (status === 200) {
    try {
      // Otherwise the console would finish an earlier sign-out, and discard this password.
      localStorage.removeItem("raftwerk-sign-out-pending");
    } catch {
      // Storage is disabled.
    }
    return location.reload();
  }
  element("error").textContent = ERRORS[status] ?? `Sign-in failed with status ${status}. Try again.`;
  element("sign-in").disabled = false;
  element("password").select();
});

element("prompt").href = `${location.search || "?"}&prompt${location.hash}`;

if (document.body.dataset.state === "sign-out") {
  // Browsers have no API to clear cached credentials, but invalid ones replace them.
  await authenticate("(signed out)", "none");
  const response = await fetch("./?mode=live", { headers: { accept: "text/html" }, cache: "no-store" }).catch(() => null);
  if ([401, 403].includes(response?.status)) location.replace("./?mode=live");
  else element("message").textContent = "You may still be signed in, for example with a client certificate. Close the browser to sign out.";
}
