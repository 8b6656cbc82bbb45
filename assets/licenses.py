"""Prints the licence texts of all crates in a package, with those of their fonts and C libraries.

Tools that go by a crate's declared licence leave out the texts of the fonts.
"""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

TARGETS = [
    "aarch64-apple-darwin",
    "aarch64-unknown-linux-gnu",
    "wasm32-unknown-unknown",
    "x86_64-pc-windows-msvc",
    "x86_64-unknown-linux-gnu",
]
LICENCE_FILE = re.compile(
    r"(^|/)((un)?licen[cs]e|copying|copyright|notice|fonts/.*\.txt$)", re.IGNORECASE
)
HEAD = """Twinboard contains these crates. Their source code is at https://crates.io.
Their licence files follow the list. A crate without such a file has the standard text of its licence."""


def cargo(*arguments: str) -> str:
    command = ["cargo", *arguments, "--locked", "--all-features"]
    return subprocess.check_output(command, encoding="utf-8")


def licence_files(folder: Path) -> list[Path]:
    files = [own for own in folder.rglob("*") if own.is_file() and own.suffix != ".rs"]
    names = sorted(own.relative_to(folder) for own in files)
    return [name for name in names if LICENCE_FILE.search(name.as_posix())]


def main() -> None:
    targets = [f"--target={target}" for target in TARGETS]
    tree = cargo("tree", "--edges=normal,no-proc-macro", "--prefix=none", *targets)
    used = {" ".join(line.split()[:2]) for line in tree.splitlines()}
    lines = [HEAD, ""]
    owners: dict[str, list[str]] = defaultdict(list)
    for crate in json.loads(cargo("metadata", "--format-version=1"))["packages"]:
        name = f"{crate['name']} v{crate['version']}"
        if name not in used or crate["source"] is None:
            continue
        folder = Path(crate["manifest_path"]).parent
        licence = crate["license"] or crate["license_file"]
        if not licence:
            sys.exit(f"{name} has no licence")
        lines.append(", ".join([f"{name}: {licence}", *crate["authors"]]))
        for file in licence_files(folder):
            text = (folder / file).read_text(encoding="utf-8", errors="replace")
            owners[text.strip()].append(f"{name}: {file.as_posix()}")
    for text, names in owners.items():
        lines += ["", "=" * 80, *names, "", text]
    sys.stdout.buffer.write("\n".join([*lines, ""]).encode())


if __name__ == "__main__":
    main()
