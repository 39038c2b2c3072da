"""Random programs run on three nodes and on a real etcd: answers, events and HashKV are equal."""

import json

from client import as_json, request_of
from programs import Program

STEPS = 500
PATHS = dict(
    Put="kv/put",
    Range="kv/range",
    DeleteRange="kv/deleterange",
    Txn="kv/txn",
    Compact="kv/compaction",
    LeaseGrant="lease/grant",
    LeaseRevoke="lease/revoke",
    LeaseTimeToLive="lease/timetolive",
    LeaseLeases="lease/leases",
)


def answer_of(node, method, fields, gateway=False):
    """The answer or the error as JSON, without what may differ between two runs of etcd."""
    if gateway:
        status, answer = node.json("/v3/" + PATHS[method], as_json(request_of(method, fields)))
        if status != 200:
            return dict(code=answer["code"], error=answer["message"])
    else:
        call = node.begin(method, **fields)
        if call.exception():
            return dict(code=call.code().name, error=call.details())
        answer = as_json(call.result())
    for name in "cluster_id", "member_id", "raft_term":
        del answer["header"][name]
    if "grantedTTL" in answer:
        del answer["TTL"]
    for unordered in "keys", "leases":
        answer.get(unordered, []).sort(key=str)
    return answer


def watch_results(node, fields, gateway):
    """The responses to one watcher, as JSON."""
    request = dict(create_request=fields)
    if gateway:
        with node.http("POST", "/v3/watch", as_json(request_of("Watch", request))) as response:
            yield from (json.loads(line)["result"] for line in response)
    else:
        responses = node.Watch().send(**request).responses
        try:
            yield from map(as_json, responses)
        finally:
            responses.cancel()


def events_until(results, revision):
    events = []
    while not events or int(events[-1]["kv"]["mod_revision"]) < revision:
        events += next(results)["events"]
    return [event for event in events if int(event["kv"]["mod_revision"]) <= revision]


class Comparison:
    def __init__(self, program, nodes, etcd):
        self.program, self.nodes, self.etcd = program, nodes, etcd
        self.watches, self.compactions = [], set()

    def ask(self, method, **fields):
        node, gateway = self.program.choice(self.nodes), self.program.random() < 0.3
        if "serializable" in str(fields) or method in ("LeaseTimeToLive", "LeaseLeases"):
            self.catch_up()
        expected = answer_of(self.etcd, method, fields, gateway)
        actual = answer_of(node, method, fields, gateway)
        assert actual == expected, f"{method} {fields} at {self.program.now}, {gateway=}"
        if "header" in expected:
            self.program.now = int(expected["header"]["revision"])
            if method == "Compact":
                self.program.compacted = fields["revision"]
                self.compactions.add(fields["revision"])

    def catch_up(self):
        """Needed before a request that a node may answer from an older state."""
        assert {node.revision() for node in self.nodes} == {self.program.now}

    def open_watch(self):
        self.catch_up()
        fields, gateway = self.program.watch(), self.program.random() < 0.3
        servers = self.program.choice(self.nodes), self.etcd
        pair = [watch_results(server, fields, gateway) for server in servers]
        assert all(next(results)["created"] for results in pair)
        self.watches.append((fields, *pair))

    def compare_watches(self):
        while self.watches:
            fields, actual, expected = self.watches.pop()
            # A last event that passes the filter marks the end.
            self.ask("Put", key=fields["key"])
            if fields.get("filters") == [0]:
                self.ask("DeleteRange", key=fields["key"])
            end = self.program.now
            assert events_until(actual, end) == events_until(expected, end), fields

    def compare_hashes(self):
        self.catch_up()
        # 0 is the current revision. For that of a compaction, etcd returns the hash from before it.
        for revision in sorted({0, self.program.revision()} - self.compactions):
            expected = answer_of(self.etcd, "HashKV", dict(revision=revision))
            for node in self.nodes:
                actual = answer_of(node, "HashKV", dict(revision=revision))
                # etcd 3.5 lacks this field, so its value comes from the request.
                if "hash_revision" in actual:
                    expected.setdefault("hash_revision", str(revision or self.program.now))
                assert actual == expected, revision


def test_a_random_program_gives_the_answers_events_and_hashes_of_etcd(start, seed, pytestconfig):
    # The members of one etcd cluster would not agree with each other: see the tests T28.
    size = 1 if pytestconfig.option.real_etcd else 3
    program = Program(seed)
    both = Comparison(program, start(size).nodes, start(real=True).nodes[0])
    for step in range(STEPS):
        method, fields = program.request()
        if method == "Compact":
            # Whether a compaction cancels a watcher that lags depends on timing.
            both.compare_watches()
        both.ask(method, **fields)
        if step % 20 == 0:
            both.open_watch()
        if step % 50 == 0 or method == "Compact":
            both.compare_hashes()
    both.compare_watches()
    both.compare_hashes()
    assert program.now > STEPS / 5, "too few requests changed something"
