"""Random requests, valid and not. Keys, values and leases are few, so that requests meet."""

import random
from itertools import permutations, product

# Up to 12 keys, etcd's sort keeps equal elements in key order; beyond, their order is arbitrary.
KEYS = [b"\0", b"a", b"a\0", b"a/1", b"a/2", b"ab", b"b", b"c", b"d", b"\x80", b"\xff", b"\xff\xff"]
VALUES = [b"", b"1", b"10", b"2", b"\xff\0", b"long" * 50]
LEASES = [1, 2, -3, 2**63 - 1]


def within(operations, kind):
    """The requests of one kind among these operations, at any depth."""
    for operation in operations:
        if child := operation.get("request_txn"):
            yield from within(child["success"] + child["failure"], kind)
        elif kind in operation:
            yield operation[kind]


def hides_a_duplicate(branch):
    """Whether etcd would overlook that a key is put and deleted: see the tests T5."""
    for (i, one), (j, other) in permutations(enumerate(branch), 2):
        later_child = i < j and "request_txn" in one and "request_txn" in other
        puts, deletes = within([one], "request_put"), within([other], "request_delete_range")
        for put, delete in product(puts, deletes):
            key, end = put["key"], delete.get("range_end", delete["key"] + b"\0")
            if delete["key"] <= key and (end == b"\0" or (later_child and key < end)):
                return True
    return False


class Program(random.Random):
    """The caller keeps the two revisions up to date."""

    now, compacted = 1, 0

    def request(self):
        """The name of a method, and the fields of a request."""
        lease = self.choice(LEASES)
        kinds = [
            (20, "Put", self.put),
            (25, "Range", self.range),
            (5, "DeleteRange", self.delete),
            (35, "Txn", self.txn),
            (2, "Compact", lambda: dict(revision=self.revision(), physical=True)),
            (5, "LeaseGrant", lambda: dict(ID=lease, TTL=self.randint(1000, 2000))),
            (2, "LeaseRevoke", lambda: dict(ID=lease)),
            (2, "LeaseTimeToLive", lambda: dict(ID=lease, keys=True)),
            (1, "LeaseLeases", dict),
        ]
        [(_, method, fields)] = self.choices(kinds, [kind[0] for kind in kinds])
        return method, fields()

    def some(self, chance, **fields):
        return {name: value for name, value in fields.items() if self.random() < chance}

    def revision(self):
        return max(1, self.now + self.randint(-12, 1))

    def key(self):
        return self.choice(KEYS) if self.random() > 0.005 else b""

    def span(self, chance):
        return dict(key=self.key()) | self.some(chance, range_end=self.choice(KEYS + [b"\0"] * 6))

    def put(self):
        return (
            dict(key=self.key())
            | self.some(0.7, value=self.choice(VALUES), prev_kv=True)
            | self.some(0.25, lease=self.choice(LEASES))
            | self.some(0.04, ignore_value=True, ignore_lease=True)
        )

    def delete(self):
        return self.span(0.25) | self.some(0.5, prev_kv=True)

    def range(self):
        filters = [f"{end}_{kind}_revision" for end in ("min", "max") for kind in ("mod", "create")]
        fields = (
            self.span(0.85)
            | self.some(0.5, limit=self.randint(-1, 4), sort_order=self.randrange(3))
            | self.some(0.6, sort_target=self.randrange(5))
            | self.some(0.15, keys_only=True, count_only=True, serializable=True)
            | self.some(0.15, **{name: self.revision() for name in ["revision", *filters]})
        )
        if fields.get("sort_target") and not fields.get("sort_order"):
            fields.pop("limit", None)  # etcd would sort only some keys: see the tests R14.
        return fields

    def compare(self):
        target, operand, value = self.choice(
            [
                ("VERSION", "version", self.randint(-1, 3)),
                ("CREATE", "create_revision", self.revision()),
                ("MOD", "mod_revision", self.revision()),
                ("VALUE", "value", self.choice(VALUES)),
                ("LEASE", "lease", self.choice(LEASES)),
            ]
        )
        fields = dict(target=target, result=self.randrange(4))
        return fields | self.span(0.2) | self.some(0.8, **{operand: value})

    def operation(self, depth):
        kinds = [("put", self.put), ("range", self.range)] * 2 + [("delete_range", self.delete)]
        if depth < 2:
            kinds.append(("txn", lambda: self.txn(depth + 1)))
        name, fields = self.choice(kinds)
        return {"request_" + name: fields()}

    def may_fail_twice(self, branch):
        """Whether a range and a put may both fail; see the tests T29 for which is reported."""
        revisions = [each.get("revision", self.now) for each in within(branch, "request_range")]
        readable = all(self.compacted <= revision <= self.now for revision in revisions)
        fields = set().union(*within(branch, "request_put"))
        return not readable and fields & {"lease", "ignore_value", "ignore_lease"}

    def branch(self, length, depth):
        while True:
            branch = [self.operation(depth) for _ in range(length)]
            if not hides_a_duplicate(branch) and not self.may_fail_twice(branch):
                return branch

    def txn(self, depth=0):
        return dict(
            compare=[self.compare() for _ in range(self.randrange(3))],
            success=self.branch(self.randrange(5 - depth), depth),
            failure=self.branch(self.randrange(3), depth),
        )

    def watch(self):
        # Not from the compaction revision itself, where etcd before 3.5.16 loses deletes.
        oldest = self.compacted + 1
        key, end = sorted(self.sample(KEYS, 2))
        return (
            dict(key=key, range_end=self.choice([b"", end, end, b"\0"]))
            | self.some(0.5, prev_kv=True, start_revision=self.randint(oldest, self.now + 1))
            | self.some(0.3, filters=[self.randrange(2)])
        )
