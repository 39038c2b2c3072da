// The nodes of the cluster beside the bars, so that the room sees a leader die and the votes stay.

const PAUSE_MS = 300;
// An answer that takes longer means that the picture is no longer the present.
const STALE_MS = 2000;

/** Shows the members in `list`, as the node that answers `client` sees them. Ends only if refused. */
export async function followNodes(client, list, template) {
  for (let shown; ; ) {
    const stale = setTimeout(() => (list.ariaBusy = true), STALE_MS);
    const cluster = await client.ask("/v1/cluster").finally(() => clearTimeout(stale));
    list.ariaBusy = false;
    const nodes = cluster.members.map((member) => [member.id, state(member, cluster)]);
    if (String(nodes) !== shown) list.replaceChildren(...nodes.map((node) => draw(node, template)));
    shown = String(nodes);
    await new Promise((wake) => setTimeout(wake, PAUSE_MS));
  }
}

function state(member, cluster) {
  // For a moment, a follower still names a dead node as its leader.
  if (!member.connected) return "no contact";
  if (member.id === cluster.leader) return "leader";
  if (!cluster.leader) return "no leader";
  return member.kind === "learner" ? "learner" : "follower";
}

function draw([id, state], template) {
  const node = template.content.firstElementChild.cloneNode(true);
  node.dataset.state = state;
  node.querySelector("b").textContent = `S${id}`;
  node.querySelector("span").textContent = state;
  return node;
}
