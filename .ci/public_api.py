"""Compares what callers reach through `twinboard::` with what a release promised.

usage: public_api.py RELEASE PRESENT

Each of the two folders has the root's Cargo.toml, the answers of `futures.py`, and for each
set of features a folder with rustdoc's JSON of all libraries and cargo's messages.
`.ci/public-api` makes them. Run this in the root of the present workspace.
The exit status is 1 for findings, and 2 for unreadable input.
"""

from __future__ import annotations

import gc
import json
import re
import sys
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from rustdoc_json import Item, Unreadable, Workspace, Writer

ROOT = "twinboard"
TYPES = {"struct", "enum", "trait"}
# Rustdoc also lists auto traits that stable Rust cannot name.
AUTO_TRAITS = {"Send", "Sync", "Unpin", "UnwindSafe", "RefUnwindSafe"}


@dataclass(frozen=True)
class Export:
    """One name in a module. Its source is the item itself, or a `pub use`."""

    name: str
    item: Item | None
    kind: str
    source: Item
    module: Item
    is_hidden: bool
    glob: Item | None = None

    def key(self) -> str:
        """Tells a function or a macro from a module of the same name."""
        return self.name + {"function": "()", "macro": "!"}.get(self.kind, "")

    def place(self) -> str:
        # Rustdoc places a module in its own file, and not at its `pub mod`.
        file = Path(self.module.json["span"]["filename"])
        if self.source.kind == "module" and file.exists():
            lines = file.read_text(encoding="utf-8").splitlines()
            for number, line in enumerate(lines, start=1):
                if re.match(rf"\s*pub mod {self.name};", line):
                    return f"{file}:{number}"
        return self.source.place()


def exports(module: Item, open_globs: tuple[Item, ...] = ()) -> dict[str, Export]:
    """Lists the public names of a module, or the variants of an enum."""
    named: list[Export] = []
    globbed: list[Export] = []
    private: set[str] = set()
    is_enum = module.kind == "enum"
    for child in module.children(module.inner["variants" if is_enum else "items"]):
        if child.kind != "use":
            export = Export(
                child.name, child, child.kind, child, module, child.is_hidden
            )
            if child.is_public or is_enum:
                named.append(export)
            elif child.name:
                private.add(export.key())
            continue
        if not child.is_public:
            continue
        item = child.crate.resolve(child.inner["id"])
        if not child.inner["is_glob"]:
            kind = item.kind if item else child.crate.paths[child.inner["id"]][1]
            hidden = child.is_hidden or (item is not None and item.is_hidden)
            named.append(Export(child.inner["name"], item, kind, child, module, hidden))
        elif item is None:
            raise Unreadable(f"{child.place()}: no JSON for {child.inner['source']}::*")
        elif item not in open_globs:
            for export in exports(item, (*open_globs, module)).values():
                hidden = child.is_hidden or export.is_hidden
                globbed.append(replace(export, is_hidden=hidden, glob=child))
    # The last export of a name wins: a visible glob over a hidden one, a name over both.
    globbed.sort(key=lambda export: not export.is_hidden)
    unshadowed = [export for export in globbed if export.key() not in private]
    return {export.key(): export for export in unshadowed + named}


def walk(
    module: Item, path: str, is_hidden: bool = False, parents: tuple[Item, ...] = ()
) -> Iterator[tuple[str, Export]]:
    parents = (*parents, module)
    for key, export in exports(module).items():
        hidden = is_hidden or export.is_hidden
        yield f"{path}::{key}", replace(export, is_hidden=hidden)
        if export.item and export.kind == "module" and export.item not in parents:
            yield from walk(export.item, f"{path}::{key}", hidden, parents)


def parts(item: Item) -> tuple[str, list[Item]]:
    """Gives the form of an item, and its fields, variants or trait items."""
    if item.kind == "enum":
        return "enum", item.children(item.inner["variants"])
    if item.kind == "trait":
        return "trait", item.children(item.inner["items"])
    match item.inner["kind"]:
        case "unit" | "plain":
            return "unit", []
        case {"tuple": fields}:
            return "tuple", item.children(fields)
        case {"plain": {"fields": fields}} | {"struct": {"fields": fields}}:
            return "braced", item.children(fields)
    raise Unreadable(f"unknown form of {item.name} at {item.place()}")


def is_required(trait_item: Item) -> bool:
    default = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}
    return not trait_item.inner[default[trait_item.kind]]


@dataclass
class Entry:
    """A path, a member of a type, or a trait implementation."""

    signature: str
    item: Item
    parent: str
    is_hidden: bool
    may_be_new: bool
    has_parts: bool = False


class Api:
    """The entries of a release, or those of the present under the release's names."""

    def __init__(self, folder: Path, release: Api | None = None) -> None:
        workspace = Workspace(folder)
        if ROOT not in workspace.crates:
            raise Unreadable(f"{folder} has no JSON of {ROOT}")
        self.release = release
        self.paths = dict(walk(workspace.crates[ROOT].root, ROOT))
        self.entries: dict[str, Entry] = {}
        self.names: dict[Item, str] = {}
        self.is_item_hidden: dict[Item, bool] = {}
        self.promised_types: dict[str, Item] = {}
        self.pending_types: list[Item] = []
        self.name_items()
        for path, export in self.paths.items():
            self.add_path(path, export)
        # Methods may mention further types, whose impls then count too.
        impls = list(workspace.impls())
        while self.pending_types:
            while self.pending_types:
                self.add_type(self.pending_types.pop())
            impls = [impl for impl in impls if not self.add_impl(impl)]

    def name_items(self) -> None:
        """Names each item by the best of the paths that it had in the release."""
        for path in sorted(self.paths, key=lambda path: (len(path), path)):
            export = self.paths[path]
            if export.item is None:
                continue
            was_hidden = self.is_item_hidden.get(export.item, True)
            self.is_item_hidden[export.item] = was_hidden and export.is_hidden
            if self.release is None:
                if was_hidden:
                    self.names[export.item] = path
            elif path in self.release.paths and (old := self.release.paths[path]).item:
                name = self.release.names[old.item]
                # If two paths led to one type and now lead to two, only one keeps the name.
                if name not in self.names.values():
                    self.names.setdefault(export.item, name)

    def name_of(self, item: Item) -> str:
        return self.names.get(item, item.name)

    def promises(self, key: str) -> bool:
        entries = (self.release or self).entries
        return key in entries and not entries[key].is_hidden

    def promise_type(self, item: Item) -> None:
        name = self.name_of(item)
        if name not in self.promised_types:
            self.promised_types[name] = item
            self.pending_types.append(item)
        elif self.promised_types[name] is not item:
            raise Unreadable(f"{item.place()}: two types without a path are {name}")

    def add(self, key: str, entry: Entry, mentioned: list[Item]) -> None:
        self.entries[key] = entry
        if self.promises(key):
            # Callers can use the result of a function even if they cannot name its type.
            for item in mentioned:
                if item not in self.names and (self.release or not item.is_hidden):
                    self.promise_type(item)

    def add_path(self, path: str, export: Export) -> None:
        item, source = export.item, export.source
        writer = Writer((item or source).crate, self.name_of)
        if item is None:
            signature = source.crate.foreign_path(source.inner["id"])
        elif item.kind in TYPES:
            signature = f"{item.kind} {self.name_of(item)}"
        else:
            signature = writer.signature(item)
        may_be_new = item is not None and item.is_non_exhaustive
        parent = path.rpartition("::")[0]
        entry = Entry(signature, source, parent, export.is_hidden, may_be_new)
        self.add(path, entry, writer.mentioned)
        if item and item.kind in TYPES and self.promises(path):
            self.promise_type(item)

    def hides(self, item: Item) -> bool:
        return self.is_item_hidden.get(item, item.is_hidden)

    def add_type(self, item: Item) -> None:
        name = self.name_of(item)
        writer = Writer(item.crate, self.name_of)
        hidden = self.hides(item)
        entry = Entry(writer.signature(item), item, name, hidden, may_be_new=True)
        self.add(
            f"{item.kind} {name}", replace(entry, has_parts=True), writer.mentioned
        )
        if item.kind == "trait" and item.inner["is_dyn_compatible"]:
            self.add(f"dyn {name}", replace(entry, signature=""), [])
        writer = writer.within(item.inner["generics"])
        if item.kind != "trait":
            arguments = ", ".join(writer.parameters.values())
            writer.parameters["Self"] = f"{name}<{arguments}>" if arguments else name
        self.add_parts(name, item, writer, hidden, item.is_non_exhaustive)

    def add_parts(
        self, name: str, owner: Item, writer: Writer, is_hidden: bool, may_be_new: bool
    ) -> None:
        for part in parts(owner)[1]:
            if owner.kind == "struct" and not part.is_public:
                continue
            key = name + ("." if part.kind == "struct_field" else "::") + part.name
            key += "()" if part.kind == "function" else ""
            own = replace(writer, mentioned=[])
            hidden = is_hidden or part.is_hidden
            entry = Entry(own.signature(part), part, name, hidden, may_be_new)
            self.add(key, entry, own.mentioned)
            if part.kind == "variant":
                entry.has_parts = True
                is_open = may_be_new or part.is_non_exhaustive
                self.add_parts(key, part, writer, hidden, is_open)

    def add_impl(self, impl: Item) -> bool:
        """Returns False if the impl is about a type that is not promised, or not yet."""
        inner, trait = impl.inner, impl.inner["trait"]
        if inner["is_negative"]:
            return True
        if inner["is_synthetic"] and trait["path"] not in AUTO_TRAITS:
            return True
        writer = Writer(impl.crate, self.name_of).within(inner["generics"])
        target = writer.parameters["Self"] = writer.type(inner["for"])
        trait_name = writer.path(trait) if trait else ""
        types = list(writer.mentioned)
        if any(self.promised_types.get(self.name_of(one)) is not one for one in types):
            return False
        start = f"impl{writer.generics(inner['generics'])}"
        members = impl.children(inner["items"])
        hidden = impl.is_hidden or any(map(self.hides, types))
        if trait:
            signature = "; ".join(
                f"{member.name}: {writer.signature(member)}"
                for member in sorted(members, key=lambda member: member.name)
                if member.kind == "assoc_type"
            )
            entry = Entry(signature, impl, target, hidden, may_be_new=True)
            self.add(f"{start} {trait_name} for {target}", entry, writer.mentioned)
            return True
        for member in members:
            if member.is_public:
                own = replace(writer, mentioned=[])
                entry = Entry(
                    f"{start} {own.signature(member)}".removeprefix("impl "),
                    member,
                    self.name_of(types[0]),
                    hidden or member.is_hidden,
                    types[0].is_non_exhaustive,
                )
                call = "()" if member.kind == "function" else ""
                self.add(f"{target}::{member.name}{call}", entry, own.mentioned)
        return True

    def place(self, key: str) -> str:
        """Tells where `#[doc(hidden)]` would take an entry out of the API."""
        if key not in self.paths:
            return self.entries[key].item.place()
        export = self.paths[key]
        # A mark on a released item would also hide its released path.
        if export.glob and export.item in self.names:
            return export.glob.place()
        return export.place()


def discriminants(variants: list[Item]) -> dict[str, int]:
    numbers = {}
    number = -1
    for variant in variants:
        explicit = variant.inner["discriminant"]
        number = int(explicit["value"]) if explicit else number + 1
        numbers[variant.name] = number
    return numbers


def changes_of_order(old: list[Item], new: list[Item]) -> Iterator[str]:
    """Finds what changes the result of a derived `Ord`, or of a cast with `as`."""
    before, after = discriminants(old), discriminants(new)
    kept = [one.name for one in old if one.name in after and not one.is_hidden]
    if kept != [name for name in after if name in kept]:
        yield "has its variants in another order"
    elif all(parts(variant)[0] == "unit" for variant in old):
        for name in kept:
            if before[name] != after[name]:
                yield f"casts {name} to {after[name]}, and no longer to {before[name]}"


def changes_of_parts(old: Item, new: Item) -> Iterator[str]:
    """Finds what breaks callers that construct, match or implement the old item."""
    (old_form, old_parts), (new_form, new_parts) = parts(old), parts(new)
    if old.kind == "trait":
        required = {part.name for part in old_parts if is_required(part)}
        for part in new_parts:
            if is_required(part) and part.name not in required:
                yield f"has the new required item {part.name}"
        return
    if old.kind == "enum":
        yield from changes_of_order(old_parts, new_parts)
    if old.is_non_exhaustive or any(part.is_hidden for part in old_parts):
        return
    if old.kind == "struct" and not all(part.is_public for part in old_parts):
        return
    if new.is_non_exhaustive:
        yield "has become non_exhaustive"
    if new_form != old_form:
        yield f"was {old_form}, and is {new_form}"
    for part in new_parts:
        if part.name not in {known.name for known in old_parts}:
            yield f"has the new {part.kind.removeprefix('struct_')} {part.name}"


def breaks(release: Api, present: Api) -> Iterator[str]:
    missing = set(filter(release.promises, release.entries)) - set(present.entries)
    for key, old in release.entries.items():
        if old.is_hidden or old.parent in missing:
            continue
        if key in missing:
            yield f"missing: {key}"
            continue
        new = present.entries[key]
        if new.signature != old.signature:
            yield f"changed: {key} was `{old.signature}`, and is `{new.signature}`"
        elif old.has_parts:
            for change in changes_of_parts(old.item, new.item):
                yield f"changed: {key} {change}"


def additions(release: Api, present: Api) -> Iterator[str]:
    """Lists the outermost keys that would become a promise."""
    visible = {key for key, entry in present.entries.items() if not entry.is_hidden}
    new = {key for key in visible if not release.promises(key)}
    for key in new:
        entry = present.entries[key]
        if not entry.may_be_new and entry.parent not in new:
            yield key


def feature_breaks(release: Path, present: Path) -> Iterator[str]:
    old, new = (
        tomllib.loads((folder / "Cargo.toml").read_text("utf-8")).get("features", {})
        for folder in (release, present)
    )
    for name, enabled in old.items():
        if name not in new:
            yield f"missing: feature {name}"
            continue
        for other in enabled:
            if other in old and other not in new[name]:
                yield f"changed: feature {name} no longer turns on {other}"


def future_breaks(release: Path, present: Path) -> Iterator[str]:
    old, new = (
        json.loads((folder / "futures.json").read_bytes())
        for folder in (release, present)
    )
    for key, is_send in new.items():
        if old.get(key) and not is_send:
            yield f"changed: the future of {key} is no longer Send"


def compare(release_folder: Path, present_folder: Path) -> list[str]:
    findings = list(feature_breaks(release_folder, present_folder))
    default = Api(release_folder / "default")
    others = {path.name for path in release_folder.iterdir() if path.is_dir()}
    for features in ["default", *sorted(others - {"default"})]:
        release = default if features == "default" else Api(release_folder / features)
        present = Api(present_folder / features, release)
        found = list(breaks(release, present))
        for key in additions(release, present):
            if default.promises(key):
                found.append(f"changed: {key} no longer needs a feature")
            else:
                found.append(f"{present.place(key)}: new: {key}")
        note = "" if features == "default" else f" (with {features})"
        findings += sorted(line + note for line in set(found) - set(findings))
    return findings + list(future_breaks(release_folder, present_folder))


def main() -> int:
    if len(sys.argv) != 3:
        print(__doc__, file=sys.stderr)
        return 2
    # The collector would search millions of parsed objects again and again.
    gc.disable()
    try:
        findings = compare(Path(sys.argv[1]), Path(sys.argv[2]))
    except (Unreadable, OSError) as error:
        print(f"Cannot compare the public API: {error}", file=sys.stderr)
        return 2
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        print(
            f"Cannot compare the public API: unknown shape of the input: {error!r}",
            file=sys.stderr,
        )
        return 2
    for finding in findings:
        print(finding)
    if findings:
        print(
            'The public API differs from the release: see "What must keep working" in assets/manual/contributing.md.',
            file=sys.stderr,
        )
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
