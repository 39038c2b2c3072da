// The two views of a poll: the lecturer's at /poll, and a student's at /poll#CODE.

import { Client } from "./client.js";
import { followNodes } from "./nodes.js";
import { Poll, randomWord } from "./poll.js";

const $ = (id) => document.getElementById(id);
const isStudent = location.hash.length > 1;
const tab = storage("sessionStorage");
const poll = new Poll(isStudent ? location.hash.slice(1) : tab.poll);
const voter = (storage("localStorage").voter ??= randomWord(12));
const login = { user: "", password: "" };
const lecturer = new Client(login);

/** The revision of the question on the screen. */
let shown;

/** A browser that blocks cookies has no storage. The values then last until the page is reloaded. */
function storage(name) {
  try {
    return window[name] ?? {};
  } catch {
    return {};
  }
}

/** Screen readers announce each write, even of the same text. */
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

function show(state) {
  if (!state) return showEnd();
  if (state.revision !== shown) {
    shown = state.revision;
    $("question").textContent = state.text;
    $("answers").replaceChildren(...state.answers.map(makeRow));
  }
  const total = state.counts.reduce((sum, count) => sum + count, 0);
  // The others must not sway a student who has not voted yet.
  const reveals = !isStudent || state.own >= 0;
  state.counts.forEach((count, at) => {
    const row = $("answers").children[at];
    row.style.setProperty("--share", reveals ? count / (total || 1) : 0);
    setText(row.querySelector(".count"), reveals ? String(count) : "");
    if (isStudent) row.ariaPressed = at === state.own;
  });
  const hint = reveals ? "Your vote counts. You can change it." : "Tap your answer.";
  setText($("total"), isStudent ? hint : `${total} ${total === 1 ? "vote" : "votes"}`);
}

function showEnd() {
  setText($("question"), "This poll has ended.");
  for (const id of ["answers", "total", "connection", "nodes"]) $(id).replaceChildren();
}

function showNode(node) {
  setText($("connection"), node ? "" : "Reconnecting…");
  if (node && !isStudent) invite(node);
}

/** Latecomers need a node that is still alive. */
function invite(node) {
  const link = `${node}/poll#${poll.code}`;
  if ($("link").getAttribute("href") === link) return;
  $("link").href = link;
  // Browsers supply this scheme themselves.
  $("link").textContent = link.replace(/^http:\/\//, "");
  $("code").src = `${node}/poll/code.svg?text=${encodeURIComponent(link)}`;
}

function showError(error) {
  $("error").textContent = `Refused: ${error.message}`;
}

function makeRow(answer, at) {
  const row = $("row").content.firstElementChild.cloneNode(true);
  row.querySelector(".text").textContent = answer;
  row.disabled = !isStudent;
  row.onclick = async () => {
    row.ariaBusy = true;
    await poll.vote(voter, shown, at).catch(showError);
    row.ariaBusy = false;
  };
  return row;
}

function follow() {
  const refused = (error) => (error.kind === "unauthenticated" ? showEnd() : showError(error));
  poll.follow(voter, show, showNode, { onlyVisible: isStudent }).catch(refused);
  // Only the wall asks for the nodes: a room full of phones would keep them busy.
  if (!isStudent) followNodes(poll.student, poll.question, $("nodes"), $("node")).catch(refused);
}

function showForm(visible) {
  $("form").hidden = !visible;
  $("results").hidden = visible;
  $("running").hidden = !tab.poll;
}

/** Runs a step that needs the lecturer's rights. */
async function asLecturer(step) {
  Object.assign(login, { user: $("user").value, password: $("password").value });
  $("error").textContent = "";
  $("fields").disabled = true;
  await step().catch((error) => {
    if (error.kind === "unauthenticated") $("login").hidden = false;
    showError(error);
  });
  $("fields").disabled = false;
}

async function ask() {
  const answers = $("choices").value.split("\n").filter((line) => line.trim());
  if (answers.length < 2 || answers.length > 8) throw new Error("give 2 to 8 answers");
  const isNew = !tab.poll;
  await lecturer.discover();
  if (isNew) await poll.open(lecturer);
  await poll.ask(lecturer, $("text").value, answers);
  tab.poll = poll.code;
  if (isNew) follow();
  showForm(false);
}

async function end() {
  await poll.close(lecturer);
  delete tab.poll;
  location.replace(`${$("link").origin}/poll`);
}

async function startLecturer() {
  invite(location.origin);
  $("invite").hidden = $("next").hidden = false;
  $("local").hidden = !/^(localhost$|127\.|\[::1\])/.test(location.hostname);
  $("form").onsubmit = (event) => {
    event.preventDefault();
    asLecturer(ask);
  };
  $("next").onclick = () => showForm(true);
  $("back").onclick = () => showForm(false);
  $("end").onclick = () => asLecturer(end);
  const open = await new Client().ask("/v1/access").catch(() => null);
  $(open ? "unguarded" : "login").hidden = false;
}

onhashchange = () => location.reload();
if (isStudent || tab.poll) follow();
else showForm(true);
if (!isStudent) startLecturer();
