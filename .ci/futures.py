"""Asks the compiler which futures of a release are `Send`. Rustdoc's JSON does not say.

usage: futures.py RELEASE FOLDER

The folders are those of `public_api.py`. This calls the functions of RELEASE in the library
that FOLDER/check.jsonl names, and prints the answers as JSON.
"""

import gc
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from public_api import ROOT, Api, Entry
from rustdoc_json import Json, artifacts

HELPERS = "fn any<T>() -> T { loop {} } fn send(_: impl Send) {}"


def returns_future(entry: Entry) -> bool:
    pattern = r"\basync (unsafe )?fn\b|-> impl core::future::"
    return re.search(pattern, entry.signature) is not None


def call(api: Api, key: str) -> str:
    function = api.paths[key].item if key in api.paths else api.entries[key].item
    assert function is not None
    # A text fits the usual bounds, such as `ToSocketAddrs` and `AsRef<Path>`.
    arguments = [
        '""' if "impl_trait" in type_ else "any()"
        for _, type_ in function.inner["sig"]["inputs"]
    ]
    path = re.sub("<.*>", "", key).removesuffix("()")
    return f"{path}({', '.join(arguments)})"


def refused(expressions: list[str], built: list[Json]) -> set[str]:
    """Finds the expressions that a caller of the library cannot compile."""
    [library] = [one["filenames"][0] for one in built if one["target"]["name"] == ROOT]
    # Cargo gives each crate a folder of its own.
    folders = {Path(file).parent for one in built for file in one["filenames"]}
    lines = [f"fn f{index}() {{ {one}; }}" for index, one in enumerate(expressions)]
    with tempfile.TemporaryDirectory() as folder:
        command = ["rustc", "-", "--edition=2024", "--crate-type=lib", "-Awarnings"]
        command += ["--emit=metadata", "--error-format=json", f"--out-dir={folder}"]
        command += [f"--extern={ROOT}={library}"]
        command += [f"-Ldependency={one}" for one in sorted(folders)]
        source = "\n".join([*lines, f"extern crate {ROOT}; {HELPERS}"])
        result = subprocess.run(
            command, input=source, capture_output=True, text=True, check=False
        )
    numbers = {
        span["line_start"]
        for error in map(json.loads, result.stderr.splitlines())
        for span in error["spans"]
        if span["is_primary"] and span["file_name"] == "<anon>"
    }
    if result.returncode != 0 and (not numbers or max(numbers) > len(lines)):
        sys.exit(f"Cannot compile a caller of {library}: {result.stderr}")
    return {expressions[number - 1] for number in numbers}


def main() -> None:
    # The collector would search millions of parsed objects again and again.
    gc.disable()
    release, folder = map(Path, sys.argv[1:])
    built = artifacts(folder / "check.jsonl")
    api = Api(release / "default")
    calls = {
        key: call(api, key)
        for key, entry in api.entries.items()
        if not entry.is_hidden and returns_future(entry)
    }
    impossible = refused(list(calls.values()), built)
    sends = {}
    for key, expression in calls.items():
        if expression in impossible:
            print(f"NOT CHECKED: whether the future of {key} is Send", file=sys.stderr)
        else:
            sends[key] = f"send({expression})"
    not_send = refused(list(sends.values()), built)
    print(json.dumps({key: send not in not_send for key, send in sends.items()}))


if __name__ == "__main__":
    main()
