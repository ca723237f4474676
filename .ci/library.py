#!/usr/bin/env python3
"""Checks that the library still has the public items of its releases, which tests/released/library.txt lists.

Exits with 0 if it has, with 1 if it has not or on an error, and with 77 if the check is skipped: rustdoc's JSON is
unstable, so a Rust version after `rust-version` in Cargo.toml may write a format that the check cannot read.
"""

import argparse
import json
import os
import re
import subprocess
import sys
from pathlib import Path

from public_items import FORMAT_VERSION, Crate

ROOT = Path(__file__).resolve().parent.parent
LIST = "tests/released/library.txt"
# Automake's exit code for a skipped test.
SKIPPED = 77


class UnknownFormat(Exception):
    """Rustdoc has written another version of its JSON format."""


def cargo(*arguments: str) -> str:
    """Runs Cargo, and returns its standard output. RUSTC_BOOTSTRAP unlocks the JSON output of a stable rustdoc."""
    environment = dict(os.environ, RUSTC_BOOTSTRAP="1")
    return subprocess.check_output(["cargo", *arguments], cwd=ROOT, env=environment, encoding="utf-8")


def read_library(*flags: str) -> Crate:
    """Runs rustdoc with these additional flags."""
    json_flags = ["-Zunstable-options", "--output-format=json", "--cap-lints=allow"]
    cargo("rustdoc", "--quiet", "--lib", "--target-dir=target/library", "--", *json_flags, *flags)

    document = json.loads((ROOT / "target/library/doc/raft_lab.json").read_bytes())
    version = document.get("format_version")
    if version != FORMAT_VERSION:
        raise UnknownFormat(f"rustdoc writes JSON format {version}, but .ci/public_items.py reads {FORMAT_VERSION}")
    return Crate(document)


def with_new_names(line: str, new_names: dict[str, str]) -> str:
    """Replaces the old names of renamed types in the line's detail. Its path stays, because programs still use it."""
    item, separator, detail = line.partition(": ")
    tokens = re.split(r"(\w+)", detail)
    return item + separator + "".join(new_names.get(token, token) for token in tokens)


def check(released: list[str], library: Crate) -> bool:
    """Prints each released line that no longer holds. Returns true if there is none."""
    new_names = library.new_names()
    current = {with_new_names(line, new_names): line for line in library.lines()}
    expected = {with_new_names(line, new_names): line for line in released}
    new_lines = {line.partition(": ")[0]: line for key, line in sorted(current.items()) if key not in expected}

    broken = [line for key, line in expected.items() if key not in current]
    for line in broken:
        item, _, _ = line.partition(": ")
        print(f"released: {line}")
        print(f"     now: {new_lines.get(item, 'no such line')}")

    print(f"{LIST}: {len(released)} lines, {len(broken)} broken")
    return not broken


def add_documented_items(released: list[str], library: Crate) -> None:
    """Extends the list. A `#[doc(hidden)]` item is not released, so it is not added."""
    new_names = library.new_names()
    listed = {with_new_names(line, new_names) for line in released}
    documented = read_library().lines() & library.lines()
    added = [line for line in documented if with_new_names(line, new_names) not in listed]

    text = "".join(f"{line}\n" for line in sorted(released + added))
    (ROOT / LIST).write_bytes(text.encode())
    print(f"{LIST}: {len(added)} lines added")


def report_unknown_format(error: UnknownFormat, may_skip: bool) -> int:
    """Returns the exit code. Cargo refuses an older Rust than `rust-version`, so any other version is newer."""
    pinned = json.loads(cargo("metadata", "--no-deps", "--format-version=1"))["packages"][0]["rust_version"]
    # Cargo prints `cargo 1.95.0 (…)`.
    running = cargo("--version").split()[1]
    if running.split(".")[:2] == pinned.split(".")[:2]:
        print(f"error: {error}. Update that file for Rust {pinned}", file=sys.stderr)
        return 1

    label = "skipped" if may_skip else "error"
    print(f"{label}: {error}. Run this with RUSTUP_TOOLCHAIN={pinned}", file=sys.stderr)
    return SKIPPED if may_skip else 1


def main() -> int:
    """Returns the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--add", action="store_true", help="at a release: after the check, add the new items")
    arguments = parser.parse_args()

    released = (ROOT / LIST).read_text(encoding="utf-8").splitlines()
    if not released and not arguments.add:
        sys.exit(f"error: {LIST} is empty")

    try:
        # Hiding a released item is allowed.
        library = read_library("--document-hidden-items")
    except UnknownFormat as error:
        return report_unknown_format(error, may_skip=not arguments.add)

    if not check(released, library):
        print("help: see the library's rules in tests/releases.md")
        return 1

    if arguments.add:
        add_documented_items(released, library)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (OSError, subprocess.CalledProcessError) as failure:
        sys.exit(f"error: {failure}")
