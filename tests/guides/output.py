"""Compares what a page shows in its `output` blocks with what the commands print."""

from __future__ import annotations

import os
import pty
import re
import threading
from itertools import groupby

END = "--- end of output ---"


class Terminal:
    """A pseudoterminal, because several commands print another format into a pipe."""

    def __init__(self) -> None:
        self.reader, self.writer = pty.openpty()
        self.received = bytearray()
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self) -> None:
        try:
            while chunk := os.read(self.reader, 4096):
                self.received += chunk
        except OSError:
            # Linux reports EIO once the last writer has closed the terminal.
            pass

    def close(self) -> list[str]:
        """Returns each block's output, as it remains on the screen."""
        os.close(self.writer)
        self.thread.join(timeout=10)
        os.close(self.reader)
        text = self.received.decode(errors="replace").replace("\r\n", "\n")
        # A progress line is overwritten after a carriage return.
        text = re.sub(r"[^\n]*\r|\x1b\[[0-9;]*[A-Za-z]", "", text)
        return text.split(END + "\n")


def form(text: str) -> str:
    """The text without what varies between runs: numbers, sizes, IDs, padding and row order."""
    text = re.sub(r"\b[\d.]+ (?:[KMG]i)?B\b", "0 B", text)
    text = re.sub(r"\b[0-9a-f]{8,}\b|\d+", "0", text)
    lines = [" ".join(line.split()) for line in text.strip().splitlines()]
    result = []
    # A table's rows start with a node ID. Which node leads, or joins first, is a matter of timing.
    for is_row, group in groupby(lines, key=lambda line: line.startswith("0 ")):
        run = list(group)
        result += sorted(run) if is_row else run
    return "\n".join(result)


def matches(shown: str, printed: str) -> bool:
    """Whether both have the same form. `...` in the page stands for any text."""
    pattern = ".*".join(map(re.escape, form(shown).split("...")))
    return re.fullmatch(pattern, form(printed), re.DOTALL) is not None
