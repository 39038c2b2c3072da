"""Runs the guides that need a Docker engine, and the ports 7878 and 7901 to 7905.

    python3 tests/guides/containers.py IMAGE BINARY

The containers and volumes get other names than in the manual, to leave the user's data alone.
"""

import argparse
import shutil
import tempfile
from pathlib import Path
from shlex import quote

from script import ROOT, Guide

NAME = "raftwerk-guides"
FIVE_VOTERS = "eventually '[ $(rw member list | grep -c voter) = 5 ]'\n"
SPREAD = ".map.ranges | all(.moving == 0) and ([.[].replicas[].node] | unique | length == 5)"


def guides(image: str) -> list[Guide]:
    setup = f"""
        export COMPOSE_PROJECT_NAME={NAME} RAFTWERK_IMAGE={image}
        clean() {{
          NODES=5 docker compose down --volumes --timeout 0
          docker rm --force {NAME}
          docker volume rm --force {NAME} {NAME}_tls {NAME}_backups
        }}
        trap clean EXIT"""
    has_city = "test $(docker compose exec -T -e RAFTWERK_USER node1 /raftwerk get city) = Basel"
    containers = Guide(
        "docs/operate/containers.md",
        setup,
        before={
            "-v raftwerk:/data": "clean",
            "cd deploy/compose/secure": "raftwerk put city Basel; raftwerk status --check; clean",
        },
        skip={"kubectl": "needs Kubernetes", "docker build": "compiles the project"},
        replace={
            "--name raftwerk ": f"--name {NAME} ",
            "raftwerk:/data raftwerk": f"{NAME}:/data {image}",
            "--interactive raftwerk": f"--interactive {image}",
            "raftwerk-secure_": f"{NAME}_",
        },
        check=has_city,
    )
    sharding = Guide(
        "docs/sharding/walkthroughs.md",
        setup,
        before={
            "rw backup": FIVE_VOTERS + f"""eventually 'rw range list --json | jq -e "{SPREAD}"'""",
            "rw range recover": """eventually 'rw status | grep "range recover"'""",
        },
        replace={"raftwerk_node": f"{NAME}_node"},
        check=FIVE_VOTERS + "test $(rw list | grep -c hello) = 4",
    )
    poll = Guide(
        "docs/use/poll.md",
        setup,
        # The reader asks a question.
        before={"range split": "eventually 'raftwerk list --range polls-s --endpoint :7902'"},
        check="raftwerk list --range polls-e --endpoint :7902",
    )
    return [containers, sharding, poll]


def main() -> None:
    parser = argparse.ArgumentParser(description="Runs the commands of the container guides.")
    parser.add_argument("image", help="a local image of the server")
    parser.add_argument("binary", type=Path, help="the client for the host")
    options = parser.parse_args()
    for guide in guides(quote(options.image)):
        with tempfile.TemporaryDirectory() as name:
            directory = Path(name)
            shutil.copy(ROOT / "compose.yaml", directory)
            users_files = shutil.ignore_patterns(".env", "backups")
            shutil.copytree(ROOT / "deploy", directory / "deploy", ignore=users_files)
            guide.run(directory, options.binary)
        print(f"passed {guide.page}", flush=True)


if __name__ == "__main__":
    main()
