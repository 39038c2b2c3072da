"""The suite of etcd3gw, OpenStack's client of the JSON gateway: the tests that need a server."""

import ast
import unittest
from importlib.metadata import distribution

from rig import Cluster


def prepare():
    # Importing the suite would connect to port 2379, and this runs outside the namespaces.
    source = distribution("etcd3gw").locate_file("etcd3gw/tests/test_etcd3gw.py").read_text()
    return [
        node.name
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.FunctionDef)
        and any("_is_etcd3_running" in ast.unparse(mark) for mark in node.decorator_list)
    ]


def run(case):
    Cluster(1)
    name = f"etcd3gw.tests.test_etcd3gw.TestEtcd3Gateway.{case}"
    result = unittest.TextTestRunner().run(unittest.defaultTestLoader.loadTestsFromName(name))
    assert result.wasSuccessful() and result.testsRun == 1 and not result.skipped
