"""Compares the public API in two rustdoc JSON files.

Usage: signatures.py RELEASED.json CURRENT.json [COMPARABLE.json]

Fails if a released item was removed, changed its type, lost a trait, or gained a member that a program must name. Also
fails if a new public enum or struct is exhaustive. Writes COMPARABLE.json, the input for cargo-semver-checks:
CURRENT.json with our rules applied.
"""

import json
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Item = dict[str, Any]

# These gain a variant with each new Kafka API, which is not a breaking change here.
GROWING_ENUMS = {"ApiKey", "Request", "Response"}
HIDDEN = {"other": "#[doc(hidden)]"}
# Auto traits that stable Rust cannot name.
UNSTABLE_TRAITS = {"Freeze", "UnsafeUnpin"}


def kind_of(item: Item) -> str:
    return str(next(iter(item["inner"])))


class Crate:
    """The items of one rustdoc JSON file, by every path under which a program can name them."""

    def __init__(self, file: str) -> None:
        self.json: Item = json.loads(Path(file).read_text())
        self.items: dict[str, Item] = {}
        self.paths: dict[int, set[str]] = defaultdict(set)
        self.hidden: set[str] = set()
        self.visit("crate", self.item(self.json["root"]), is_hidden=False)
        self.names: set[str] = set().union(*self.paths.values())

    def item(self, item_id: int) -> Item:
        return self.json["index"].get(str(item_id)) or {}

    def visit(self, path: str, item: Item, *, is_hidden: bool) -> None:
        is_hidden |= HIDDEN in item["attrs"]
        kind = kind_of(item)
        inner = item["inner"][kind]
        # A renamed type keeps its released name as an alias.
        if kind == "use":
            aliased = inner["id"]
        elif kind == "type_alias" and not inner["type"].get("resolved_path", {}).get("args"):
            aliased = inner["type"].get("resolved_path", {}).get("id")
        else:
            aliased = None
        if aliased is not None and self.item(aliased):
            self.visit(path, self.item(aliased), is_hidden=is_hidden)
            return
        self.items[f"{path} ({kind})"] = item
        self.paths[item["id"]].add(path)
        if is_hidden:
            self.hidden.add(f"{path} ({kind})")
        for member in self.members(item):
            use = member["inner"].get("use", {})
            name = "" if use.get("is_glob") else f"::{use.get('name') or member['name']}"
            self.visit(path + name, member, is_hidden=is_hidden)

    def members(self, item: Item) -> Iterator[Item]:
        kind = kind_of(item)
        inner = item["inner"][kind]
        if kind not in ("module", "struct", "enum", "variant", "trait"):
            return
        ids = [*inner.get("items", []), *inner.get("variants", []), *field_ids(item)]
        for impl in (self.item(impl_id)["inner"]["impl"] for impl_id in inner.get("impls", [])):
            if impl["trait"] is None:
                ids += impl["items"]
            elif not impl["is_synthetic"] and impl["blanket_impl"] is None:
                yield from (member for member in map(self.item, impl["items"]) if kind_of(member) == "assoc_type")
        for member in map(self.item, ids):
            if member and member["visibility"] in ("public", "default"):
                yield member

    def signature(self, node: object, released: "Crate") -> str:
        """The types in `node` as text, without parameter names, bodies, or ids that differ between builds."""

        def normalize(node: object) -> object:
            if isinstance(node, list):
                return [normalize(child) for child in node]
            if not isinstance(node, dict):
                return node
            if "id" in node and "path" in node:
                names = self.paths.get(node["id"], set()) & released.names
                return [min(names, default=node["path"].split("::")[-1]), normalize(node["args"])]
            if "is_c_variadic" in node:
                return [[normalize(type_) for _, type_ in node["inputs"]], normalize(node["output"])]
            return {key: normalize(node[key]) for key in node if key not in ("const", "value", "has_body", "is_const")}

        return json.dumps(normalize(node))

    def is_private(self, node: object) -> bool:
        """Whether `node` mentions an item of this crate that a program cannot name."""
        if isinstance(node, list):
            return any(map(self.is_private, node))
        if not isinstance(node, dict):
            return False
        if "id" in node and self.item(node["id"]).get("crate_id") == 0 and node["id"] not in self.paths:
            return True
        return any(map(self.is_private, node.values()))

    def traits(self, item: Item, released: "Crate") -> set[str]:
        """The public traits that a type implements, including auto traits such as `Send`."""
        found = set()
        for impl_id in item["inner"][kind_of(item)]["impls"]:
            impl = self.item(impl_id)["inner"]["impl"]
            trait = impl["trait"]
            if trait is None or impl["is_negative"] or impl["blanket_impl"] is not None:
                continue
            if trait["path"] not in UNSTABLE_TRAITS and not self.is_private([trait, impl["for"]]):
                found.add(self.signature(trait, released))
        return found

    def required_members(self, item: Item) -> set[str] | None:
        """The members that a program names to match, construct or implement the item, or None if it cannot."""
        if kind_of(item) == "trait":
            members = ((member["name"], member["inner"][kind_of(member)]) for member in self.members(item))
            return {name for name, inner in members if not has_default(inner)}
        if not self.is_exhaustive(item):
            return None
        ids = [*item["inner"][kind_of(item)].get("variants", []), *field_ids(item)]
        return {self.item(id_)["name"] for id_ in ids}

    def is_exhaustive(self, item: Item) -> bool:
        """Whether a program can match or construct it in a way that one more variant or field would break."""
        if "non_exhaustive" in item["attrs"]:
            return False
        fields = [self.item(field) for field in field_ids(item)]
        return kind_of(item) in ("enum", "variant") or (
            kind_of(item) == "struct" and bool(fields) and all(field["visibility"] == "public" for field in fields)
        )


def field_ids(item: Item) -> list[int]:
    inner = item["inner"].get("struct") or item["inner"].get("variant") or {}
    shape = inner.get("kind")
    if not isinstance(shape, dict):
        return []
    fields = next(iter(shape.values()))
    return list(fields["fields"] if isinstance(fields, dict) else fields)


def has_default(trait_member: Item) -> bool:
    """Whether a trait provides this function, constant or associated type."""
    return any(trait_member.get(key) for key in ("has_body", "value")) or (
        "bounds" in trait_member and trait_member["type"] is not None
    )


def breaking_changes(released: Crate, current: Crate, path: str) -> Iterator[str]:
    before, now = released.items[path], current.items[path]
    kind = kind_of(before)
    if kind in ("function", "struct_field", "constant", "assoc_const", "assoc_type", "static", "type_alias"):
        old, new = released.signature(before["inner"], released), current.signature(now["inner"], released)
        if old != new:
            yield f"changed its type\n  released: {old}\n  current:  {new}"
    if kind == "function" and before["inner"][kind]["header"]["is_const"] > now["inner"][kind]["header"]["is_const"]:
        yield "is no longer const"
    if kind in ("struct", "enum"):
        for trait in sorted(released.traits(before, released) - current.traits(now, released)):
            yield f"no longer implements {trait}"
    old_members = released.required_members(before)
    if old_members is None or (before["name"] in GROWING_ENUMS and path.startswith("crate::protocol::")):
        return
    new_members = current.required_members(now)
    if new_members is None:
        yield "is no longer exhaustive"
    elif added := new_members - old_members:
        yield f"has new required members: {', '.join(sorted(added))}"


def problems(released: Crate, current: Crate) -> Iterator[str]:
    for path in released.items:
        if path in current.items:
            yield from (f"{path} {change}" for change in breaking_changes(released, current, path))
        else:
            yield f"{path} was removed"
    known = {item["id"] for path, item in current.items.items() if path in released.items}
    for path, item in current.items.items():
        is_new_type = kind_of(item) in ("struct", "enum") and item["id"] not in known
        if is_new_type and path not in current.hidden and current.is_exhaustive(item):
            yield f"{path} is new and must be #[non_exhaustive]"


def apply_rules(released: Crate, current: Crate) -> None:
    """Hidden items stay under the guarantee if they were released, and the growing enums may grow."""
    for item in current.json["index"].values():
        item["attrs"] = [attribute for attribute in item["attrs"] if attribute != HIDDEN]
    for name in GROWING_ENUMS:
        path = f"crate::protocol::{name}"
        variants = current.items[f"{path} (enum)"]["inner"]["enum"]["variants"]
        variants[:] = [id_ for id_ in variants if f"{path}::{current.item(id_)['name']} (variant)" in released.items]


def main(released_file: str, current_file: str, comparable_file: str | None = None) -> None:
    released, current = Crate(released_file), Crate(current_file)
    if found := list(problems(released, current)):
        sys.exit("\n".join(found))
    if comparable_file:
        apply_rules(released, current)
        Path(comparable_file).write_text(json.dumps(current.json))
    print(f"{len(released.items)} released paths are compatible")


if __name__ == "__main__":
    main(*sys.argv[1:])
