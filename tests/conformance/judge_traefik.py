"""Traefik, from conda-forge, takes its routes from three members and follows their changes."""

import subprocess
import sys
from pathlib import Path

from rig import Cluster, fetch, need, until


def prepare():
    need("traefik")
    return ["routes_come_and_go"]


def run(_case):
    cluster = Cluster(3)
    subprocess.Popen([sys.executable, "-m", "http.server", "--bind", "127.0.0.1", "8001"])
    service = "traefik/http/services/files/loadbalancer/servers/0/url"
    cluster.etcdctl("put", service, "http://127.0.0.1:8001")
    flags = ["--global.checknewversion=false", "--entrypoints.web.address=127.0.0.1:8000"]
    subprocess.Popen(["traefik", *flags, f"--providers.etcd.endpoints={','.join(cluster.endpoints)}"])
    # Traefik may find the first route when it starts; the second can only come by its watch.
    for name in ["first", "second"]:
        Path(name).write_text(name)
        router, url = f"traefik/http/routers/{name}/", f"http://127.0.0.1:8000/{name}"
        cluster.etcdctl("put", router + "service", "files")
        cluster.etcdctl("put", router + "rule", f"Path(`/{name}`)")
        until("the route", lambda: fetch(url) == (200, name))
        cluster.etcdctl("del", router, "--prefix")
        until("the end of the route", lambda: fetch(url)[0] == 404)
