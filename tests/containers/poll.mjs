// Votes with the poll app's own modules, while a range is split and the page's node is killed.
// `run.py` starts the cluster, and passes the name of its Compose project.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import dns from "node:dns";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

const project = process.argv[2];
const docker = (line) => promisify(execFile)("docker", line.split(" "));

// Act like a browser that loaded the page from node 1, and that resolves *.localhost itself.
globalThis.location = { origin: "http://node1.localhost:7901" };
const { lookup } = dns;
dns.lookup = (host, ...rest) => lookup(host.endsWith(".localhost") ? "127.0.0.1" : host, ...rest);
console.info = () => {};

// The modules must load after these changes.
const { Client } = await import("../../native/api/poll/client.js");
const { Poll } = await import("../../native/api/poll/poll.js");

async function waitUntil(description, condition) {
  const deadline = Date.now() + 60_000;
  while (!condition()) {
    assert(Date.now() < deadline, `timed out waiting until ${description}`);
    await sleep(100);
  }
}

/** Opens a poll and follows it. `shown` holds the counts on the screen, and `cast` the expected ones. */
async function openPoll(id) {
  const poll = new Poll(`${id}.password`);
  const lecturer = new Client();
  await poll.ask(lecturer, "Which?", ["this", "that"]);
  const room = { poll, shown: null, cast: [0, 0] };
  poll.follow("wall", (state) => (room.shown = state), () => {});
  await waitUntil(`poll ${id} is shown`, () => room.shown);
  return room;
}

let isVoting = true;
const total = (room) => room.cast[0] + room.cast[1];

async function voteUntilStopped(room) {
  while (isVoting) {
    const answer = total(room) % 3 === 0 ? 1 : 0;
    await room.poll.vote(`voter-${total(room)}`, room.shown.revision, answer);
    room.cast[answer]++;
    await sleep(50);
  }
}

async function waitForMoreVotes(rooms) {
  const goals = rooms.map((room) => total(room) + 20);
  await waitUntil("all polls get votes", () => rooms.every((room, at) => total(room) >= goals[at]));
}

// One poll in each range, and a second one in `polls-a`, which the split moves.
const rooms = await Promise.all(["3aaaa", "baaaa", "faaaa", "kaaaa", "waaaa"].map(openPoll));
const voters = rooms.map(voteUntilStopped);
await waitForMoreVotes(rooms);
await docker(`exec ${project}-node2-1 /raftwerk range split polls-a poll/e --new polls-e`);
await waitForMoreVotes(rooms);
await docker(`kill ${project}-node1-1`);
await waitForMoreVotes(rooms);
isVoting = false;
await Promise.all(voters);

for (const room of rooms) {
  const matches = () => String(room.shown.counts) === String(room.cast);
  await waitUntil(`${room.poll.prefix} shows ${room.cast}`, matches);
  console.log(`  ${room.poll.prefix} shows all ${total(room)} votes`);
}
// The watches never end.
process.exit(0);
