"""Turns a page of the manual into a Bash script, and runs it."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

from output import END, Terminal, matches

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_SECONDS = 600


def blocks(page: str, language: str = "sh") -> list[str]:
    """The page's code blocks in this language, including those inside lists."""
    pattern = rf"^ *```{language}\n(.*?)^ *```"
    found = re.findall(pattern, (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)
    return [textwrap.dedent(block) for block in found]


def examples(page: str) -> list[tuple[str, str | None]]:
    """The page's `sh` blocks, each with the `output` block that directly follows it, if any."""
    body = r"((?:(?! *```).*\n)*) *```\n"
    pattern = rf"^ *```sh\n{body}(?:\n *```output\n{body})?"
    found = re.findall(pattern, (ROOT / page).read_text(), re.MULTILINE)
    result = [(textwrap.dedent(block), textwrap.dedent(shown) or None) for block, shown in found]
    outputs = [shown for _, shown in result if shown]
    assert outputs == blocks(page, "output"), f"{page} has an output without a command before it"
    return result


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

    def selected(self) -> list[tuple[str, str | None]]:
        """The examples that run here."""
        result = []
        for block, shown in examples(self.page):
            if any(text in block for text in self.skip):
                assert not shown, f"{self.page} shows the output of a skipped block"
            else:
                result.append((block, shown))
        return result

    def script(self, terminal: int | None = None) -> str:
        """The blocks run back to back, so they must not depend on a reader's pauses.

        Blocks whose output the page shows write to the file descriptor `terminal`.
        """
        page = blocks(self.page)
        for text in [*self.before, *self.skip, *self.replace]:
            assert any(text in block for block in page), f"{self.page} has no {text!r}"
        parts = [self.setup]
        steps = dict(self.before)
        for block, shown in self.selected():
            parts += [steps.pop(text) for text in list(steps) if text in block]
            for old, new in self.replace.items():
                block = block.replace(old, new)
            # `set -e` ignores a failure on the left of `&&`.
            lines = [*map(check_response, block.splitlines()), "test $? = 0"]
            if shown and terminal:
                lines = ["{", *lines, f"echo '{END}'", f"}} >&{terminal} 2>&1"]
            parts += lines
        return "\n".join([*parts, self.check, ""])

    def run(self, directory: Path, binary: Path, wrapper: tuple[str, ...] = ()) -> None:
        """Runs the script in `directory`, with `binary` as `raftwerk`."""
        (directory / "bin").mkdir()
        (directory / "bin/raftwerk").symlink_to(binary.resolve())
        functions = Path(__file__).with_name("functions.sh").read_text()
        terminal = Terminal()
        (directory / "guide.sh").write_text(functions + self.script(terminal.writer))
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
            pass_fds=[terminal.writer],
        )
        outputs = terminal.close()
        log = result.stdout + "".join(outputs)
        assert result.returncode == 0, f"exit status {result.returncode}:\n{log}"
        for text in self.prints:
            assert text in log, f"no {text!r} in:\n{log}"
        self.check_outputs(outputs)

    def check_outputs(self, outputs: list[str]) -> None:
        expected = [(block, shown) for block, shown in self.selected() if shown]
        assert len(outputs) > len(expected), "the script ended before its last output"
        differences = [
            f"\n{block}--- the page shows:\n{shown}--- but it prints:\n{printed}"
            for (block, shown), printed in zip(expected, outputs)
            if not matches(shown, printed)
        ]
        assert not differences, "".join(differences)


def check_response(line: str) -> str:
    """If a `curl` line's comment is JSON or one word, it is the response. `...` is a wildcard."""
    match = re.fullmatch(r"(curl .*?) +# (\{.*|\S+)", line)
    if not match:
        return line
    command, expected = match.groups()
    pattern = "*".join(map(shlex.quote, expected.split("...")))
    return f'response=$(command {command} -sS); echo "$response"; [[ $response == {pattern} ]]'
