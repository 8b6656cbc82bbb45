"""Reads rustdoc's JSON of several crates, and writes their signatures as text."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

FORMAT_VERSION = 61
Json = Any


class Unreadable(Exception):
    """The input cannot be compared."""


@dataclass(eq=False)
class Item:
    crate: Crate
    json: Json

    def __post_init__(self) -> None:
        [(self.kind, self.inner)] = self.json["inner"].items()
        self.name: str = self.json["name"]
        self.is_public = self.json["visibility"] == "public"
        self.is_hidden = {"other": "#[doc(hidden)]"} in self.json["attrs"]
        self.is_non_exhaustive = "non_exhaustive" in self.json["attrs"]

    def children(self, ids: Iterable[int]) -> list[Item]:
        return [self.crate.items[number] for number in ids]

    def place(self) -> str:
        span = self.json["span"]
        return f"{span['filename']}:{span['begin'][0]}"


def without_blanket_copy(json: Json) -> Json:
    """Rustdoc copies each blanket impl to each type. The copies are most of its output."""
    if "inner" in json and json["inner"].get("impl", {}).get("blanket_impl"):
        return None
    return json


def artifacts(file: Path) -> list[Json]:
    """Reads what cargo has built, from its messages."""
    messages = map(json.loads, file.read_bytes().splitlines())
    return [one for one in messages if one["reason"] == "compiler-artifact"]


def major_version(package_id: str) -> str:
    """Gives the part of a version that cargo keeps in an update: 1 of 1.2.3, 0.2 of 0.2.3."""
    found = re.search(r"[#@]((0\.){0,2}\d+)[^#@]*$", package_id)
    if found is None:
        raise Unreadable(f"no version in {package_id}")
    return found[1]


class Crate:
    def __init__(self, file: Path, workspace: Workspace) -> None:
        document = json.loads(file.read_bytes(), object_hook=without_blanket_copy)
        if document["format_version"] != FORMAT_VERSION:
            raise Unreadable(
                f"{file} has format version {document['format_version']}, "
                f"but {Path(__file__).name} knows only {FORMAT_VERSION}"
            )
        if not document["includes_private"]:
            raise Unreadable(f"{file} was made without --document-private-items")
        self.workspace = workspace
        self.paths = {
            int(number): ("::".join(summary["path"]), summary["kind"])
            for number, summary in document["paths"].items()
        }
        self.items = {
            item["id"]: Item(self, item)
            for item in document["index"].values()
            if item and item["crate_id"] == 0
        }
        self.root = self.items[document["root"]]
        self.libraries = {
            int(number): document["external_crates"][str(summary["crate_id"])]["path"]
            for number, summary in document["paths"].items()
            if summary["crate_id"] != 0
        }

    def foreign_path(self, number: int) -> str:
        """Names a dependency's item. In another major version, it is another item."""
        path = self.paths[number][0]
        if path.split("::")[0] in {"core", "alloc", "std"}:
            return path
        return f"{path}@{self.workspace.versions[Path(self.libraries[number]).stem]}"

    def resolve(self, number: int) -> Item | None:
        """Finds an item in any crate of the workspace. A dependency's item is None."""
        if number in self.items:
            return self.items[number]
        path, kind = self.paths[number]
        if path.split("::")[0] not in self.workspace.crates:
            return None
        return self.workspace.definitions[path, kind]


class Workspace:
    def __init__(self, folder: Path) -> None:
        crates = [Crate(file, self) for file in sorted(folder.glob("*.json"))]
        self.crates = {crate.root.name: crate for crate in crates}
        # A build can have two versions of a crate, so only its file identifies it.
        self.versions = {
            Path(file).stem: major_version(artifact["package_id"])
            for artifact in artifacts(folder / "doc.jsonl")
            for file in artifact["filenames"]
        }
        # Ids count only within one file. Other crates know an item by path and kind.
        self.definitions = {
            crate.paths[number]: item
            for crate in crates
            for number, item in crate.items.items()
            if number in crate.paths
        }

    def impls(self) -> Iterator[Item]:
        for crate in self.crates.values():
            for item in crate.items.values():
                if item.kind == "impl":
                    yield item


def enclosed(start: str, parts: Iterable[str], end: str = "") -> str:
    text = ", ".join(parts)
    return start + text + end if text else ""


def flags(json: Json, *names: str) -> str:
    return "".join(f"{name} " for name in names if json[f"is_{name}"])


def mutability(json: Json) -> str:
    return "mut " if json["is_mutable"] else ""


@dataclass
class Writer:
    """Writes the same text for two spellings of one signature.

    It expands aliases and `Self`, numbers generic parameters, and sorts bounds.
    """

    crate: Crate
    name_of: Callable[[Item], str]
    parameters: dict[str, str] = field(default_factory=dict)
    mentioned: list[Item] = field(default_factory=list)

    def within(self, generics: Json) -> Writer:
        parameters = dict(self.parameters)
        for parameter in generics["params"]:
            letter = "'l" if "lifetime" in parameter["kind"] else "T"
            parameters[parameter["name"]] = f"{letter}{len(parameters)}"
        return replace(self, parameters=parameters)

    def parameter(self, name: str) -> str:
        return self.parameters.get(name, name)

    def generics(self, generics: Json) -> str:
        declared: list[str] = []
        bounds: set[str] = set()
        for parameter in generics["params"]:
            name = self.parameter(parameter["name"])
            match parameter["kind"]:
                case {"type": {"is_synthetic": True}}:
                    continue
                case {"lifetime": {"outlives": others}}:
                    bounds |= {f"{name}: {self.parameter(other)}" for other in others}
                case {"type": {"bounds": own, "default": default}}:
                    bounds |= {f"{name}: {self.bound(bound)}" for bound in own}
                    name += f" = {self.type(default)}" if default else ""
                case {"const": {"type": type_, "default": default}}:
                    name = f"const {name}: {self.type(type_)} = {default}"
                case unknown:
                    raise Unreadable(f"unknown generic parameter {unknown}")
            declared.append(name)
        for predicate in generics["where_predicates"]:
            match predicate:
                case {"bound_predicate": {"type": type_, "bounds": own}}:
                    bounds |= {f"{self.type(type_)}: {self.bound(one)}" for one in own}
                case {"lifetime_predicate": {"lifetime": name, "outlives": others}}:
                    name = self.parameter(name)
                    bounds |= {f"{name}: {self.parameter(other)}" for other in others}
                case _:
                    raise Unreadable(f"unknown predicate {predicate}")
        return enclosed("<", declared + [f"where {one}" for one in sorted(bounds)], ">")

    def bound(self, bound: Json) -> str:
        match bound:
            case {"trait_bound": {"trait": trait, "modifier": modifier}}:
                return ("?" if modifier == "maybe" else "") + self.path(trait)
            case {"outlives": lifetime}:
                return self.parameter(lifetime)
            case {"use": captured}:
                names = [name for one in captured for name in one.values()]
                return f"use<{', '.join(map(self.parameter, names))}>"
        raise Unreadable(f"unknown bound {bound}")

    def bounds(self, bounds: Json) -> str:
        return " + ".join(sorted(map(self.bound, bounds)))

    def argument(self, argument: Json) -> str:
        match argument:
            case {"name": name, "binding": {"equality": term}}:
                return f"{name} = {self.argument(term)}"
            case {"name": name, "binding": {"constraint": bounds}}:
                return f"{name}: {self.bounds(bounds)}"
            case {"type": type_}:
                return self.type(type_)
            case {"lifetime": text} | {"const": {"expr": text}}:
                return self.parameter(text)
        raise Unreadable(f"unknown generic argument {argument}")

    def arguments(self, arguments: Json) -> str:
        match arguments:
            case None:
                return ""
            case {"angle_bracketed": {"args": plain, "constraints": constraints}}:
                texts = map(self.argument, plain + constraints)
                return enclosed("<", (text for text in texts if text != "'_"), ">")
            case {"parenthesized": {"inputs": inputs, "output": output}}:
                return self.call(map(self.type, inputs), output)
        raise Unreadable(f"unknown generic arguments {arguments}")

    def call(self, inputs: Iterable[str], output: Json) -> str:
        return f"({', '.join(inputs)}) -> {self.type(output) if output else '()'}"

    def function(self, function: Json, generics: str = "") -> str:
        header, signature = function["header"], function["sig"]
        abi = "" if header["abi"] == "Rust" else f"extern {header['abi']} "
        inputs = [
            ("self: " if name == "self" else "") + self.type(type_)
            for name, type_ in signature["inputs"]
        ]
        start = flags(header, "const", "async", "unsafe") + abi
        return f"{start}fn{generics}{self.call(inputs, signature['output'])}"

    def path(self, path: Json) -> str:
        item = self.crate.resolve(path["id"])
        if item is None:
            return self.crate.foreign_path(path["id"]) + self.arguments(path["args"])
        if item.kind == "type_alias":
            return self.expand(item, path["args"])
        self.mentioned.append(item)
        return self.name_of(item) + self.arguments(path["args"])

    def expand(self, alias: Item, arguments: Json) -> str:
        given = arguments["angle_bracketed"]["args"] if arguments else []
        lifetimes = [self.argument(one) for one in given if "lifetime" in one]
        others = [self.argument(one) for one in given if "lifetime" not in one]
        writer = replace(self, crate=alias.crate, parameters={})
        for parameter in alias.inner["generics"]["params"]:
            if "lifetime" in parameter["kind"]:
                text = lifetimes.pop(0) if lifetimes else "'_"
            elif others:
                text = others.pop(0)
            else:
                text = writer.type(parameter["kind"]["type"]["default"])
            writer.parameters[parameter["name"]] = text
        return writer.type(alias.inner["type"])

    def type(self, type_: Json) -> str:
        match type_:
            case {"resolved_path": path}:
                return self.path(path)
            case {"generic": name} | {"primitive": name}:
                return self.parameter(name)
            case {"tuple": parts}:
                return f"({', '.join(map(self.type, parts))}{',' * (len(parts) == 1)})"
            case {"slice": element}:
                return f"[{self.type(element)}]"
            case {"array": {"type": element, "len": length}}:
                return f"[{self.type(element)}; {self.parameter(length)}]"
            case {"borrowed_ref": {"type": target} as reference}:
                lifetime = self.parameter(reference["lifetime"] or "'_")
                start = "&" if lifetime == "'_" else f"&{lifetime} "
                return start + mutability(reference) + self.type(target)
            case {"raw_pointer": {"type": target} as pointer}:
                return "*" + mutability(pointer) + self.type(target)
            case {"function_pointer": function}:
                return self.function(function)
            case {"impl_trait": bounds}:
                return f"impl {self.bounds(bounds)}"
            case {"dyn_trait": {"traits": traits, "lifetime": lifetime}}:
                parts = sorted(self.path(one["trait"]) for one in traits)
                parts += [self.parameter(lifetime)] if lifetime else []
                return f"dyn {' + '.join(parts)}"
            case {"qualified_path": {"self_type": owner, "trait": trait} as path}:
                name = path["name"] + self.arguments(path["args"])
                as_trait = f" as {self.path(trait)}" if trait else ""
                return f"<{self.type(owner)}{as_trait}>::{name}"
        raise Unreadable(f"unknown type {type_}")

    def signature(self, item: Item) -> str:
        inner = item.inner
        match item.kind:
            case "module" | "macro":
                return str(item.kind)
            case "struct_field":
                return self.type(inner)
            case "variant":
                value = inner["discriminant"]
                return f"variant = {value['value']}" if value else "variant"
            case "constant" | "assoc_const":
                return f"const {self.type(inner['type'])}"
            case "static":
                return f"static {mutability(inner)}{self.type(inner['type'])}"
        writer = self.within(inner["generics"])
        generics = writer.generics(inner["generics"])
        match item.kind:
            case "function":
                return writer.function(inner, generics)
            case "struct" | "enum":
                return f"{item.kind}{generics}"
            case "trait":
                bounds = writer.bounds(inner["bounds"])
                return f"{flags(inner, 'unsafe')}trait{generics}: {bounds}"
            case "type_alias" | "assoc_type" if inner["type"]:
                return f"type{generics} = {writer.type(inner['type'])}"
            case "assoc_type":
                return f"type{generics}: {writer.bounds(inner['bounds'])}"
        raise Unreadable(f"unknown kind of item {item.kind} at {item.place()}")
