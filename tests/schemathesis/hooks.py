"""Schemathesis would add members at any address that it can think of, and a node connects to its members.
So every address in a change becomes that of the node under test."""

import os
import re

import schemathesis

NODE = os.environ["RAFTWERK_NODE"]


def harmless(value):
    if isinstance(value, dict):
        return {name: harmless(one) for name, one in value.items()}
    if isinstance(value, list):
        return [harmless(one) for one in value]
    if isinstance(value, str) and value.startswith("http://"):
        port = re.fullmatch(r"http://[A-Za-z0-9.-]+:([1-9][0-9]{0,4})", value)
        # One that would be refused must stay so.
        return NODE if port and int(port[1]) < 65536 else "http://"
    return value if isinstance(value, (str, int, float)) else None


@schemathesis.hook
def before_call(context, case, kwargs):
    if case.operation.path == "/v1/cluster/members":
        case.body = harmless(case.body)
    if case.operation.path == "/v1/past" and case.meta.generation.mode.is_positive:
        # OpenAPI cannot express that min_age_ms requires a max_age_ms that is at least as large.
        query = case.query or {}
        if "min_age_ms" in query:
            query["max_age_ms"] = max(query["min_age_ms"], query.get("max_age_ms", 0), key=float)
