// The nodes of the cluster beside the bars, so that the room sees a leader die and the votes stay.

const PAUSE_MS = 300;
// An answer that takes longer means that the picture is no longer the present.
const STALE_MS = 2000;

const pause = () => new Promise((wake) => setTimeout(wake, PAUSE_MS));

/** Shows the members in `list`, and crowns the leader of the group that holds `key`. Ends only if refused. */
export function followNodes(client, key, list, template) {
  const group = { leader: null };
  // Two loops, because a read waits during an election, and the members must stay current.
  return Promise.all([followLeader(client, key, group), followMembers(client, group, list, template)]);
}

async function followLeader(client, key, group) {
  for (; ; await pause()) {
    const stale = setTimeout(() => (group.leader = null), STALE_MS);
    group.leader = await client.leaderOf(key).finally(() => clearTimeout(stale));
  }
}

async function followMembers(client, group, list, template) {
  for (let shown; ; ) {
    const stale = setTimeout(() => (list.ariaBusy = true), STALE_MS);
    const cluster = await client.ask("/v1/cluster").finally(() => clearTimeout(stale));
    list.ariaBusy = false;
    const leader = cluster.members.find((member) => member.connected && member.id === group.leader);
    const nodes = cluster.members.map((member) => [member.id, state(member, leader)]);
    if (String(nodes) !== shown) list.replaceChildren(...nodes.map((node) => draw(node, template)));
    shown = String(nodes);
    await pause();
  }
}

function state(member, leader) {
  if (!member.connected) return "no contact";
  if (member === leader) return "leader";
  if (!leader) return "no leader";
  return member.kind === "learner" ? "learner" : "follower";
}

function draw([id, state], template) {
  const node = template.content.firstElementChild.cloneNode(true);
  node.dataset.state = state;
  node.querySelector("b").textContent = `S${id}`;
  node.querySelector("span").textContent = state;
  return node;
}
