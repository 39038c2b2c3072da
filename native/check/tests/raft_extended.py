"""A Raft that also implements the optional stages: one node, retried appends and snapshots."""

import copy
import json
import sys

EMPTY_SNAPSHOT = {"index": 0, "term": 0, "data": {"store": {}, "sessions": {}}}


class Node:
    def __init__(self, node_id, node_ids, saved):
        self.id = node_id
        self.peers = [peer for peer in node_ids if peer != node_id]
        self.majority = len(node_ids) // 2 + 1
        self.role = "follower"
        self.term, self.voted_for, self.log, snapshot = saved or (0, None, [], EMPTY_SNAPSHOT)
        self.restore(snapshot)
        self.outbox = []

    def restore(self, snapshot):
        self.snapshot = snapshot
        self.machine = copy.deepcopy(snapshot["data"])
        self.commit_index = self.last_applied = snapshot["index"]

    def send(self, dest, kind, **fields):
        self.outbox.append({"src": self.id, "dest": dest, "body": {"type": kind, **fields}})

    def last_index(self):
        return self.snapshot["index"] + len(self.log)

    def entries_after(self, index):
        return self.log[index - self.snapshot["index"] :]

    def term_at(self, index):
        if index == self.snapshot["index"]:
            return self.snapshot["term"]
        return self.entries_after(index - 1)[0]["term"] if index <= self.last_index() else None

    def persistent(self):
        return [self.term, self.voted_for, list(self.log), self.snapshot]

    def handle(self, src, body):
        before = self.persistent()
        if body.get("term", 0) > self.term:
            self.term, self.role, self.voted_for = body["term"], "follower", None
        getattr(self, "on_" + body["type"])(src, body)
        if self.role == "leader":
            index = sorted([self.last_index(), *self.match_index.values()])[-self.majority]
            if index > self.commit_index and self.term_at(index) == self.term:
                self.commit_index = index
        self.apply()
        if before != self.persistent():
            self.send("check", "save", data=self.persistent())
            self.outbox.insert(0, self.outbox.pop())

    def on_election_timeout(self, src, body):
        self.term, self.role, self.voted_for = self.term + 1, "candidate", self.id
        last = self.last_index()
        for peer in self.peers:
            fields = {"last_log_index": last, "last_log_term": self.term_at(last)}
            self.send(peer, "request_vote", term=self.term, **fields)
        self.votes = set()
        self.on_request_vote_res(self.id, {"term": self.term, "vote_granted": True})

    def on_request_vote(self, src, body):
        last = self.last_index()
        granted = (
            body["term"] == self.term
            and self.voted_for in (None, src)
            and (body["last_log_term"], body["last_log_index"]) >= (self.term_at(last), last)
        )
        if granted:
            self.voted_for = src
            self.send("check", "reset_timer")
        self.send(src, "request_vote_res", term=self.term, vote_granted=granted)

    def on_request_vote_res(self, src, body):
        if self.role == "candidate" and body["term"] == self.term and body["vote_granted"]:
            self.votes.add(src)
            if len(self.votes) >= self.majority:
                self.role = "leader"
                self.next_index = dict.fromkeys(self.peers, self.last_index() + 1)
                self.match_index = dict.fromkeys(self.peers, 0)
                self.on_heartbeat_timeout(src, body)

    def on_heartbeat_timeout(self, src, body):
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        prev = self.next_index[peer] - 1
        if prev < self.snapshot["index"]:
            self.send(
                peer,
                "install_snapshot",
                term=self.term,
                last_included_index=self.snapshot["index"],
                last_included_term=self.snapshot["term"],
                data=self.snapshot["data"],
            )
            return
        self.send(
            peer,
            "append_entries",
            term=self.term,
            prev_log_index=prev,
            prev_log_term=self.term_at(prev),
            entries=self.entries_after(prev),
            leader_commit=self.commit_index,
        )

    def follow(self, body):
        """Returns whether the request comes from the current leader."""
        if body["term"] == self.term:
            self.role = "follower"
            self.send("check", "reset_timer")
        return body["term"] == self.term

    def on_append_entries(self, src, body):
        prev = body["prev_log_index"]
        last_new = prev + len(body["entries"])
        success = self.follow(body) and (
            prev < self.snapshot["index"] or self.term_at(prev) == body["prev_log_term"]
        )
        if success:
            for index, entry in enumerate(body["entries"], prev + 1):
                if index > self.snapshot["index"] and self.term_at(index) != entry["term"]:
                    self.log[index - self.snapshot["index"] - 1 :] = [entry]
            self.commit_index = max(self.commit_index, min(body["leader_commit"], last_new))
        self.send(src, "append_entries_res", term=self.term, success=success, match_index=last_new)

    def on_append_entries_res(self, src, body):
        if self.role != "leader" or body["term"] != self.term:
            return
        if body["success"]:
            self.match_index[src] = max(self.match_index[src], body["match_index"])
            self.next_index[src] = self.match_index[src] + 1
        else:
            self.next_index[src] = max(self.next_index[src] - 1, self.match_index[src] + 1)
            self.replicate(src)

    def on_compact(self, src, body):
        index = body["index"]
        term = self.term_at(index)
        self.log = self.entries_after(index)
        self.snapshot = {"index": index, "term": term, "data": copy.deepcopy(self.machine)}

    def on_install_snapshot(self, src, body):
        index = body["last_included_index"]
        term = body["last_included_term"]
        success = self.follow(body)
        if success and index > self.commit_index:
            self.log = self.entries_after(index) if self.term_at(index) == term else []
            self.restore({"index": index, "term": term, "data": body["data"]})
        self.send(src, "install_snapshot_res", term=self.term, success=success, match_index=index)

    on_install_snapshot_res = on_append_entries_res

    def on_write(self, src, body):
        if self.role == "leader":
            self.log.append({"term": self.term, "command": body})
            self.on_heartbeat_timeout(src, body)

    on_read = on_append = on_write

    def apply(self):
        # JSON object keys are strings, and the state machine must survive a round trip.
        store = self.machine["store"]
        sessions = self.machine["sessions"]
        for entry in self.entries_after(self.last_applied)[: self.commit_index - self.last_applied]:
            command = entry["command"]
            key = str(command["key"])
            if command["type"] == "write":
                store[key] = command["value"]
            elif command["type"] == "append":
                client = str(command["client_id"])
                if command["seq"] > sessions.get(client, 0):
                    sessions[client] = command["seq"]
                    store[key] = [*store.get(key, []), command["value"]]
            if self.role == "leader":
                kind = command["type"] + "_ok"
                self.send("C1", kind, in_reply_to=command["msg_id"], value=store.get(key))
        self.last_applied = self.commit_index


for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    if body["type"] == "init":
        node = Node(body["node_id"], body["node_ids"], body["saved"])
    else:
        node.handle(message["src"], body)
    node.send(
        "check",
        "state",
        role=node.role,
        term=node.term,
        voted_for=node.voted_for,
        log=node.log,
        commit_index=node.commit_index,
        snapshot_index=node.snapshot["index"],
        snapshot_term=node.snapshot["term"],
    )
    while node.outbox:
        print(json.dumps(node.outbox.pop(0)))
    sys.stdout.flush()
