"""A complete Raft that follows the tutorial. Tests inject bugs by replacing parts of this text."""

import json
import sys

FIRST_INDEX = 1


class Node:
    def __init__(self, node_id, node_ids, saved):
        self.id = node_id
        self.peers = [peer for peer in node_ids if peer != node_id]
        self.majority = len(node_ids) // 2 + 1
        self.role = "follower"
        self.term, self.voted_for, self.log = saved or (0, None, [])
        self.commit_index = self.last_applied = FIRST_INDEX - 1
        self.store = {}
        self.outbox = []

    def send(self, dest, kind, **fields):
        self.outbox.append({"src": self.id, "dest": dest, "body": {"type": kind, **fields}})

    def last_index(self):
        return FIRST_INDEX + len(self.log) - 1

    def term_at(self, index):
        return self.log[index - FIRST_INDEX]["term"] if index >= FIRST_INDEX else -1

    def handle(self, src, body):
        before = [self.term, self.voted_for, list(self.log)]
        if body.get("term", 0) > self.term:
            self.term, self.role, self.voted_for = body["term"], "follower", None
        getattr(self, "on_" + body["type"])(src, body)
        self.apply()
        if before != [self.term, self.voted_for, self.log]:
            self.send("check", "save", data=[self.term, self.voted_for, self.log])
            self.outbox.insert(0, self.outbox.pop())

    def on_election_timeout(self, src, body):
        self.term, self.role, self.voted_for = self.term + 1, "candidate", self.id
        self.votes = {self.id}
        last = self.last_index()
        for peer in self.peers:
            self.send(
                peer,
                "request_vote",
                term=self.term,
                last_log_index=last,
                last_log_term=self.term_at(last),
            )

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
                self.match_index = dict.fromkeys(self.peers, FIRST_INDEX - 1)
                self.on_heartbeat_timeout(src, body)

    def on_heartbeat_timeout(self, src, body):
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        prev = self.next_index[peer] - 1
        self.send(
            peer,
            "append_entries",
            term=self.term,
            prev_log_index=prev,
            prev_log_term=self.term_at(prev),
            entries=self.log[prev + 1 - FIRST_INDEX :],
            leader_commit=self.commit_index,
        )

    def on_append_entries(self, src, body):
        prev, success = body["prev_log_index"], False
        last_new = prev + len(body["entries"])
        if body["term"] == self.term:
            self.role = "follower"
            self.send("check", "reset_timer")
            success = prev <= self.last_index() and self.term_at(prev) == body["prev_log_term"]
        if success:
            for index, entry in enumerate(body["entries"], prev + 1):
                if index > self.last_index() or self.term_at(index) != entry["term"]:
                    self.log[index - FIRST_INDEX :] = [entry]
            self.commit_index = max(self.commit_index, min(body["leader_commit"], last_new))
        self.send(src, "append_entries_res", term=self.term, success=success, match_index=last_new)

    def on_append_entries_res(self, src, body):
        if self.role != "leader" or body["term"] != self.term:
            return
        if not body["success"]:
            self.next_index[src] = max(self.next_index[src] - 1, self.match_index[src] + 1)
            self.replicate(src)
            return
        self.match_index[src] = max(self.match_index[src], body["match_index"])
        self.next_index[src] = self.match_index[src] + 1
        index = sorted([self.last_index(), *self.match_index.values()])[-self.majority]
        if index > self.commit_index and self.term_at(index) == self.term:
            self.commit_index = index

    def on_write(self, src, body):
        if self.role == "leader":
            self.log.append({"term": self.term, "command": body})
            self.on_heartbeat_timeout(src, body)
        else:
            self.send(src, "error", in_reply_to=body["msg_id"])

    on_read = on_write

    def apply(self):
        while self.last_applied < self.commit_index:
            self.last_applied += 1
            command = self.log[self.last_applied - FIRST_INDEX]["command"]
            if command["type"] == "write":
                self.store[command["key"]] = command["value"]
            if self.role == "leader":
                value = self.store.get(command["key"])
                self.send("C1", command["type"] + "_ok", in_reply_to=command["msg_id"], value=value)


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
        first_index=FIRST_INDEX,
    )
    while node.outbox:
        print(json.dumps(node.outbox.pop(0)))
    sys.stdout.flush()
