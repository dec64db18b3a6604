#!/usr/bin/env python3
"""Runs the demo in an 80-column tmux window and prints one frame as SVG.

usage: local/screenshot.py target/release/zeroscale > docs/demo.svg
"""

import html
import re
import subprocess
import sys
import tempfile
import time

COLUMNS, ROWS = 80, 22
WIDTH, HEIGHT, MARGIN = 9, 20, 14  # pixels: one cell, and the border
FOREGROUND = "#e6edf3"
COLORS = {"38;5;1": "#ff7b72", "38;5;2": "#3fb950", "38;5;6": "#39c5cf", "38;5;8": "#7d8590"}
# Bars and borders become shapes, because their glyphs leave gaps in most fonts.
BARS = "▁▂▃▄▅▆▇█"
LEFT, RIGHT, UP, DOWN = f"h{-WIDTH / 2}", f"h{WIDTH / 2}", f"v{-HEIGHT / 2}", f"v{HEIGHT / 2}"
CORNERS = {"│": (UP, DOWN), "┌": (RIGHT, DOWN), "┐": (LEFT, DOWN), "└": (RIGHT, UP), "┘": (LEFT, UP)}
TOKEN = re.compile(r"\x1b\[([\d;]*)m|[!-~]+(?: [!-~]+)*|(.)\2*|\n")


def capture(program: str) -> str:
    """Returns the last frame, with its escape sequences."""
    with tempfile.TemporaryDirectory() as directory:
        tmux = ["tmux", "-u", "-f", "/dev/null", "-S", f"{directory}/socket"]
        command = ["sh", "-c", 'NO_COLOR= "$0" demo; echo "exit $?"; sleep 5', program]
        subprocess.run([*tmux, "new", "-d", "-x", str(COLUMNS), "-y", "40", *command], check=True)
        screen = ""
        while "exit " not in screen:
            time.sleep(0.5)
            screen = subprocess.check_output([*tmux, "capture-pane", "-ep"], encoding="utf-8")
        if "exit 0" not in screen:
            sys.exit(f"the demo failed:\n{screen}")
        return "\n".join(screen.splitlines()[:ROWS])


def element(text: str, x: int, y: int, color: str, bold: bool) -> str:
    width = len(text) * WIDTH
    if text[0] in BARS:
        height = (BARS.index(text[0]) + 1) * HEIGHT / 8
        return f'<rect x="{x}" y="{y + HEIGHT - height}" width="{width}" height="{height}" fill="{color}"/>'
    if text[0] == "─":
        return f'<path d="M{x} {y + HEIGHT / 2}h{width}" stroke="{color}"/>'
    if text in CORNERS:
        path = "".join(f"M{x + WIDTH / 2} {y + HEIGHT / 2}{arm}" for arm in CORNERS[text])
        return f'<path d="{path}" stroke="{color}"/>'
    weight = ' font-weight="bold"' if bold else ""
    return f'<text x="{x}" y="{y + 15}" textLength="{width}" fill="{color}"{weight}>{html.escape(text)}</text>'


def print_svg(screen: str) -> None:
    width, height = COLUMNS * WIDTH + 2 * MARGIN, ROWS * HEIGHT + 2 * MARGIN
    print(f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}">')
    print("<title>zeroscale demo: pods scale up from zero with the load, and back to zero</title>")
    print('<rect width="100%" height="100%" rx="8" fill="#0d1117"/>')
    print('<g font-family="Menlo, Consolas, DejaVu Sans Mono, monospace" font-size="15" shape-rendering="crispEdges">')
    x, y, color, bold = MARGIN, MARGIN, FOREGROUND, False
    for token in TOKEN.finditer(screen):
        if token[1] is not None:
            for code in re.findall(r"38;5;\d+|\d+", token[1]):
                color = FOREGROUND if code in ("0", "39") else COLORS.get(code, color)
                bold = code == "1" or (bold and code not in ("0", "22"))
        elif token[0] == "\n":
            x, y = MARGIN, y + HEIGHT
        else:
            if token[0].strip():
                print(element(token[0], x, y, color, bold))
            x += len(token[0]) * WIDTH
    print("</g>\n</svg>")


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    print_svg(capture(sys.argv[1]))
