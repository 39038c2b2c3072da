"""A Raft node. Test it with: raftwerk check -- python3 my_raft.py

The checker starts one process per node and owns the network, the timers and the disk.
Do not use threads, clocks or random numbers. Print debug output to standard error.
Implement the handlers in the order of their stages, following Figure 2 of the Raft paper.

Messages and their required fields (you may add more):
  request_vote        term, last_log_index, last_log_term
  request_vote_res    term, vote_granted
  append_entries      term, prev_log_index, prev_log_term, entries, leader_commit
  append_entries_res  term, success (add match_index to say what was accepted)
  write, from C1      msg_id, key, value; respond with write_ok: in_reply_to
  read, from C1       msg_id, key; respond with read_ok: in_reply_to, value

A log entry is {"term": 1, "command": <the request's body>}. The first entry has index 1.
"""

from __future__ import annotations

import json
import sys
from typing import Any


class Node:
    def __init__(self, node_id: str, node_ids: list[str], saved: Any) -> None:
        """Called for every start and restart. Keep all state in this object."""
        self.id = node_id
        self.peers = [peer for peer in node_ids if peer != node_id]
        self.role = "follower"  # or "candidate" or "leader"
        self.term = 0
        self.voted_for: str | None = None
        self.log: list[dict[str, Any]] = []
        self.commit_index = 0
        # Stage 4: restore from `saved`, the last data passed to save(), unless it is None.

    def on_election_timeout(self, src: str, body: dict[str, Any]) -> None:
        """Stage 1: become a candidate and send request_vote to every peer."""

    def on_request_vote(self, src: str, body: dict[str, Any]) -> None:
        """Stage 1: respond with request_vote_res. Reset the timer if you grant the vote."""

    def on_request_vote_res(self, src: str, body: dict[str, Any]) -> None:
        """Stage 1: count the vote. With a majority, become leader and send heartbeats."""

    def on_heartbeat_timeout(self, src: str, body: dict[str, Any]) -> None:
        """Stage 1: send append_entries to every peer."""

    def on_append_entries(self, src: str, body: dict[str, Any]) -> None:
        """Stage 1: follow the leader, reset the timer and respond. Stage 2: update the log."""

    def on_append_entries_res(self, src: str, body: dict[str, Any]) -> None:
        """Stage 2: update nextIndex and matchIndex, and commit. Stage 3: retry on rejection."""

    def on_write(self, src: str, body: dict[str, Any]) -> None:
        """Stage 2: as leader, append an entry. Send write_ok to C1 once it is committed."""

    def on_read(self, src: str, body: dict[str, Any]) -> None:
        """Stage 2: like a write, but send read_ok with the key's value."""

    def handle(self, src: str, body: dict[str, Any]) -> None:
        """Dispatches an input. Stage 1: first adopt a higher term, if the body has one."""
        getattr(self, "on_" + body["type"])(src, body)

    def send(self, dest: str, kind: str, **fields: Any) -> None:
        """Example: self.send(src, "request_vote_res", term=self.term, vote_granted=False)"""
        print(json.dumps({"src": self.id, "dest": dest, "body": {"type": kind, **fields}}))

    def reset_timer(self) -> None:
        self.send("check", "reset_timer")

    def save(self, data: Any) -> None:
        """Stage 4: call this after changing the term, vote or log, and before sending."""
        self.send("check", "save", data=data)

    def end_step(self) -> None:
        self.send(
            "check",
            "state",
            role=self.role,
            term=self.term,
            voted_for=self.voted_for,
            log=self.log,
            commit_index=self.commit_index,
        )
        sys.stdout.flush()


def main() -> None:
    # A file argument leaves standard input free for pdb.
    for line in open(sys.argv[1]) if len(sys.argv) > 1 else sys.stdin:
        message = json.loads(line)
        body = message["body"]
        if body["type"] == "init":
            node = Node(body["node_id"], body["node_ids"], body["saved"])
        else:
            node.handle(message["src"], body)
        node.end_step()


if __name__ == "__main__":
    main()
