"""Turns a page of the manual into a Bash script, and runs it."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_SECONDS = 600


def blocks(page: str, language: str = "sh") -> list[str]:
    """The page's code blocks in this language, including those inside lists."""
    pattern = rf"^ *```{language}\n(.*?)^ *```"
    found = re.findall(pattern, (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)
    return [textwrap.dedent(block) for block in found]


@dataclass
class Guide:
    """How to follow a page. The dictionaries select blocks by a text that they contain."""

    page: str
    # The prerequisites that the page states.
    setup: str = ""
    # Steps that the page gives in prose. Each runs before the first block that matches.
    before: dict[str, str] = field(default_factory=dict)
    # Blocks that cannot run here, with the reason.
    skip: dict[str, str] = field(default_factory=dict)
    # Placeholders, and input that the reader would type.
    replace: dict[str, str] = field(default_factory=dict)
    # Commands that verify the result.
    check: str = ""
    # Texts that the output must contain.
    prints: tuple[str, ...] = ()

    def script(self) -> str:
        """The blocks run back to back, so they must not depend on a reader's pauses."""
        page = blocks(self.page)
        for text in [*self.before, *self.skip, *self.replace]:
            assert any(text in block for block in page), f"{self.page} has no {text!r}"
        parts = [self.setup]
        steps = dict(self.before)
        for block in page:
            if any(text in block for text in self.skip):
                continue
            parts += [steps.pop(text) for text in list(steps) if text in block]
            for old, new in self.replace.items():
                block = block.replace(old, new)
            # `set -e` ignores a failure on the left of `&&`.
            parts += [*map(check_response, block.splitlines()), "test $? = 0"]
        return "\n".join([*parts, self.check, ""])

    def run(self, directory: Path, binary: Path, wrapper: tuple[str, ...] = ()) -> None:
        """Runs the script in `directory`, with `binary` as `raftwerk`."""
        (directory / "bin").mkdir()
        (directory / "bin/raftwerk").symlink_to(binary.resolve())
        functions = Path(__file__).with_name("functions.sh").read_text()
        (directory / "guide.sh").write_text(functions + self.script())
        path = f"{directory}/bin:{os.environ['PATH']}"
        inherited = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("RAFTWERK_", "ETCD", "NODES"))
        }
        result = subprocess.run(
            ["timeout", "--kill-after=20", str(TIMEOUT_SECONDS), *wrapper, "bash", "guide.sh"],
            cwd=directory,
            env={
                **inherited,
                "PATH": path,
                "TMPDIR": str(directory),
                "NO_PROXY": "*",
                "no_proxy": "*",
            },
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
        )
        assert result.returncode == 0, f"exit status {result.returncode}:\n{result.stdout}"
        for text in self.prints:
            assert text in result.stdout, f"no {text!r} in:\n{result.stdout}"


def check_response(line: str) -> str:
    """If a `curl` line's comment is JSON or one word, it is the response. `...` is a wildcard."""
    match = re.fullmatch(r"(curl .*?) +# (\{.*|\S+)", line)
    if not match:
        return line
    command, expected = match.groups()
    pattern = "*".join(map(shlex.quote, expected.split("...")))
    return f'response=$(command {command} -sS); echo "$response"; [[ $response == {pattern} ]]'
