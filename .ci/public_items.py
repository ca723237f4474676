"""Lists the public items of a crate, from the JSON output of rustdoc (https://docs.rs/rustdoc-types).

Each line has the form `PATH KIND` or `PATH KIND: DETAIL`, and states one fact that a program can rely on:

    types::EntryId struct
    types::EntryId exhaustive: { index, term }
    types::EntryId impl: Clone for EntryId
    types::EntryId::term struct_field: Term

`exhaustive` lists all members that a `match`, a struct literal or an `impl` must name. So a new variant changes an
existing line, while a compatible addition only adds lines.

A detail names a type without its module, so that the type can move. Two types with the same name therefore look equal.
The list also leaves out:

- hidden types that a program can reach only through a signature, and re-exports from std;
- `Send` and `Sync`, which rustdoc omits for a hidden type;
- the values of constants, and the bounds and associated types of `impl` blocks;
- syntax that the library does not use, such as `async`. An unknown kind of type is shown as `_`.
"""

from collections.abc import Iterable, Iterator
from typing import Any

Json = Any

# The `format_version` of the JSON that this file can read.
FORMAT_VERSION = 57

# No program calls `Drop`, and the other two are internals of `derive`.
UNLISTED_TRAITS = {"Drop", "StructuralPartialEq", "TrivialClone"}


def kind_and_content(value: Json) -> tuple[str, Json]:
    """Unpacks a Rust enum, which is `"kind"` or `{"kind": content}` in JSON."""
    if isinstance(value, str):
        return value, None
    [(kind, content)] = value.items()
    return kind, content


def format_line(path: str, kind: str, detail: str = "") -> str:
    """Formats one line of the list."""
    return f"{path} {kind}: {detail}" if detail else f"{path} {kind}"


def format_names(members: Iterable[Json]) -> str:
    """Formats the names of variants, fields or methods. Their order in the source does not matter."""
    return "{ " + ", ".join(sorted(member["name"] for member in members)) + " }"


def format_type(value: Json) -> str:
    """Formats a type, or another generic argument."""
    kind, content = kind_and_content(value)
    match kind:
        case "primitive" | "generic" | "lifetime":
            text = str(content)
        case "type" | "equality":
            text = format_type(content)
        case "resolved_path":
            text = format_path(content)
        case "qualified_path":
            text = f"{format_type(content['self_type'])}::{content['name']}"
        case "borrowed_ref":
            lifetime = f"{content['lifetime']} " if content["lifetime"] else ""
            mutable = "mut " if content["is_mutable"] else ""
            text = f"&{lifetime}{mutable}{format_type(content['type'])}"
        case "tuple":
            text = f"({', '.join(map(format_type, content))})"
        case "slice":
            text = f"[{format_type(content)}]"
        case "array":
            text = f"[{format_type(content['type'])}; {content['len']}]"
        case "function_pointer":
            text = f"fn{format_signature(content['sig'])}"
        case "impl_trait":
            text = f"impl {format_bounds(content)}"
        case "dyn_trait":
            text = "dyn " + " + ".join(format_path(bound["trait"]) for bound in content["traits"])
        case _:
            text = "_"
    return text


def format_path(path: Json) -> str:
    """Formats the name of a type or trait, with its arguments: `Vec<u8>` or `Fn(u8) -> bool`."""
    name: str = path["path"].split("::")[-1]
    if path["args"] is None:
        return name

    kind, content = kind_and_content(path["args"])
    if kind == "parenthesized":
        return name + format_call(content["inputs"], content["output"])

    arguments = [format_type(argument) for argument in content["args"]]
    for constraint in content["constraints"]:
        arguments.append(f"{constraint['name']} = {format_type(constraint['binding'])}")
    return f"{name}<{', '.join(arguments)}>" if arguments else name


def format_signature(signature: Json) -> str:
    """Formats a signature without the names of its parameters."""
    return format_call([parameter_type for _, parameter_type in signature["inputs"]], signature["output"])


def format_call(inputs: Json, output: Json) -> str:
    """Formats `(A, B) -> C`."""
    parameters = f"({', '.join(map(format_type, inputs))})"
    return f"{parameters} -> {format_type(output)}" if output else parameters


def format_bounds(bounds: Json) -> str:
    """Formats `Send + ?Sized + 'static`. Omits `use<…>`."""
    parts = []
    for kind, content in map(kind_and_content, bounds):
        if kind == "trait_bound":
            modifier = "?" if content["modifier"] == "maybe" else ""
            parts.append(modifier + format_path(content["trait"]))
        elif kind == "outlives":
            parts.append(content)
    return " + ".join(parts)


def format_generics(generics: Json) -> str:
    """Formats `<'a, T: Clone = u8>`. The bounds of a `where` clause follow the parameters."""
    parts = []
    for parameter in generics["params"]:
        _, content = kind_and_content(parameter["kind"])
        # A synthetic parameter stands for an `impl Trait` argument, which the signature already shows.
        if content.get("is_synthetic"):
            continue

        bounds = f": {format_bounds(content['bounds'])}" if content.get("bounds") else ""
        default = f" = {format_type(content['default'])}" if content.get("default") else ""
        parts.append(parameter["name"] + bounds + default)

    for kind, content in map(kind_and_content, generics["where_predicates"]):
        if kind == "bound_predicate":
            parts.append(f"{format_type(content['type'])}: {format_bounds(content['bounds'])}")
    return f"<{', '.join(parts)}>" if parts else ""


def format_detail(kind: str, content: Json) -> str:
    """Formats the declaration of an item, without its name and its members."""
    generics = format_generics(content["generics"]) if "generics" in content else ""
    match kind:
        case "struct_field":
            return format_type(content)
        case "function":
            return generics + format_signature(content["sig"])
        case "constant" | "assoc_const" | "static" | "type_alias":
            return generics + format_type(content["type"])
        case "trait" | "assoc_type":
            return generics + format_bounds(content["bounds"])
    return generics


class Crate:
    """The items of one run of rustdoc."""

    def __init__(self, document: Json) -> None:
        self.index = document["index"]
        self.root = self.index[str(document["root"])]

    def lines(self) -> set[str]:
        """Returns the lines of all items. A re-exported item has lines for each of its paths."""
        return {line.removeprefix("::") for line in self.item_lines("", self.root)}

    def new_names(self) -> dict[str, str]:
        """Maps `Old` to `New` for each `pub use New as Old` of a type or trait."""
        names = {}
        for item in self.index.values():
            if use := item["inner"].get("use"):
                for target in self.items([use["id"]]):
                    kind, _ = kind_and_content(target["inner"])
                    if kind in ("struct", "enum", "trait", "type_alias") and use["name"] != target["name"]:
                        names[use["name"]] = target["name"]
        return names

    def items(self, ids: Json) -> list[Json]:
        """Looks up items. Omits those that rustdoc has left out, such as private fields."""
        return [self.index[key] for key in map(str, ids) if key in self.index]

    def member_lines(self, parent: str, ids: Json) -> Iterator[str]:
        """Lists the members of a module, type or trait, and follows `pub use`."""
        for item in self.items(ids):
            if use := item["inner"].get("use"):
                path = parent if use["is_glob"] else f"{parent}::{use['name']}"
                for target in self.items([use["id"]]):
                    yield from self.item_lines(path, target)
            else:
                yield from self.item_lines(f"{parent}::{item['name']}", item)

    def item_lines(self, path: str, item: Json) -> Iterator[str]:
        """Lists an item and its members."""
        kind, content = kind_and_content(item["inner"])
        if kind != "module":
            yield format_line(path, kind, format_detail(kind, content))

        is_exhaustive = "non_exhaustive" not in item["attrs"]
        match kind:
            case "module":
                yield from self.member_lines(path, content["items"])
            case "function" if content["header"]["is_const"]:
                yield format_line(path, "const")
            case "struct" | "variant":
                yield from self.field_lines(path, content["kind"], is_exhaustive)
                yield from self.impl_lines(path, content.get("impls", []))
            case "enum":
                if is_exhaustive and not content["has_stripped_variants"]:
                    yield format_line(path, "exhaustive", format_names(self.items(content["variants"])))
                yield from self.member_lines(path, content["variants"])
                yield from self.impl_lines(path, content["impls"])
            case "trait":
                required = filter(is_required, self.items(content["items"]))
                yield format_line(path, "exhaustive", format_names(required))
                if content["is_dyn_compatible"]:
                    yield format_line(path, "dyn")
                yield from self.member_lines(path, content["items"])
                yield from self.impl_lines(path, content["implementations"])

    def field_lines(self, path: str, fields: Json, is_exhaustive: bool) -> Iterator[str]:
        """Lists the public fields of a struct or variant. If it has a private field, it is not exhaustive."""
        kind, content = kind_and_content(fields)
        if content is None:
            if is_exhaustive:
                yield format_line(path, "exhaustive", "no fields")
            return

        ids = content if kind == "tuple" else content["fields"]
        has_private_field = None in ids if kind == "tuple" else content["has_stripped_fields"]
        if is_exhaustive and not has_private_field:
            yield format_line(path, "exhaustive", format_names(self.items(ids)))
        yield from self.member_lines(path, ids)

    def impl_lines(self, path: str, ids: Json) -> Iterator[str]:
        """Lists the members of inherent `impl` blocks, and the implementations of traits."""
        for item in self.items(ids):
            block = item["inner"]["impl"]
            if block["trait"] is None:
                yield from self.member_lines(path, block["items"])
            elif not block["blanket_impl"] and not block["is_synthetic"]:
                trait = format_path(block["trait"])
                if trait not in UNLISTED_TRAITS:
                    yield format_line(path, "impl", f"{trait} for {format_type(block['for'])}")


def is_required(member: Json) -> bool:
    """Returns true for a member of a trait that has no default."""
    kind, content = kind_and_content(member["inner"])
    key_of_default = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]
    return not content[key_of_default]
