// A Raft node. Test it with: raftwerk check -- node my_raft.js
//
// The checker starts one process per node and owns the network, the timers and the disk.
// Do not use threads, clocks or random numbers. Print debug output to standard error.
// Implement the handlers in the order of their stages, following Figure 2 of the Raft paper.
//
// Messages and their required fields (you may add more):
//   request_vote        term, last_log_index, last_log_term
//   request_vote_res    term, vote_granted
//   append_entries      term, prev_log_index, prev_log_term, entries, leader_commit
//   append_entries_res  term, success (add match_index to say what was accepted)
//   write, from C1      msg_id, key, value; respond with write_ok: in_reply_to
//   read, from C1       msg_id, key; respond with read_ok: in_reply_to, value
//
// A log entry is {"term": 1, "command": <the request's body>}. The first entry has index 1.

class Node {
  // Called for every start and restart. Keep all state in this object.
  constructor(nodeId, nodeIds, saved) {
    this.id = nodeId;
    this.peers = nodeIds.filter((peer) => peer !== nodeId);
    this.role = "follower"; // or "candidate" or "leader"
    this.term = 0;
    this.votedFor = null;
    this.log = [];
    this.commitIndex = 0;
    // Stage 4: restore from `saved`, the last data passed to save(), unless it is null.
  }

  // Stage 1: become a candidate and send request_vote to every peer.
  on_election_timeout(src, body) {}

  // Stage 1: respond with request_vote_res. Reset the timer if you grant the vote.
  on_request_vote(src, body) {}

  // Stage 1: count the vote. With a majority, become leader and send heartbeats.
  on_request_vote_res(src, body) {}

  // Stage 1: send append_entries to every peer.
  on_heartbeat_timeout(src, body) {}

  // Stage 1: follow the leader, reset the timer and respond. Stage 2: update the log.
  on_append_entries(src, body) {}

  // Stage 2: update nextIndex and matchIndex, and commit. Stage 3: retry on rejection.
  on_append_entries_res(src, body) {}

  // Stage 2: as leader, append an entry. Send write_ok to C1 once it is committed.
  on_write(src, body) {}

  // Stage 2: like a write, but send read_ok with the key's value.
  on_read(src, body) {}

  // Dispatches an input. Stage 1: first adopt a higher term, if the body has one.
  handle(src, body) {
    this[`on_${body.type}`](src, body);
  }

  // Example: this.send(src, "request_vote_res", { term: this.term, vote_granted: false });
  // JSON.stringify drops fields that are undefined, so use null.
  send(dest, type, fields = {}) {
    process.stdout.write(JSON.stringify({ src: this.id, dest, body: { type, ...fields } }) + "\n");
  }

  resetTimer() {
    this.send("check", "reset_timer");
  }

  // Stage 4: call this after changing the term, vote or log, and before sending.
  save(data) {
    this.send("check", "save", { data });
  }

  endStep() {
    this.send("check", "state", {
      role: this.role,
      term: this.term,
      voted_for: this.votedFor,
      log: this.log,
      commit_index: this.commitIndex,
    });
  }
}

// A dynamic import works in both CommonJS and ES modules.
import("node:readline").then(({ createInterface }) => {
  let node;
  createInterface({ input: process.stdin }).on("line", (line) => {
    const { src, body } = JSON.parse(line);
    if (body.type === "init") {
      node = new Node(body.node_id, body.node_ids, body.saved);
    } else {
      node.handle(src, body);
    }
    node.endStep();
  });
});
