"""The references that exist only in the site. A page asks for one with the line "<!-- generated: NAME -->"."""
import ast
import functools
import importlib
import inspect
import json
import os
import subprocess
import sys
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]


def whole_files(language: str, *patterns: str) -> Iterator[str]:
    for path in (path for pattern in patterns for path in sorted(ROOT.glob(pattern))):
        yield f"## {path.name}\n\n```{language}\n{path.read_text()}```"


def outline(lines: list[str], node: ast.stmt) -> list[str]:
    """The source of a definition, without its code and its private members."""
    if not isinstance(node, (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)):
        return lines[node.lineno - 1:node.end_lineno]
    first = node.body[0]
    end = first.end_lineno if ast.get_docstring(node) else max(node.lineno, first.lineno - 1)
    if isinstance(node, ast.ClassDef) and not ast.get_docstring(node):
        end = node.lineno
    found = lines[min(one.lineno for one in [node, *node.decorator_list]) - 1:end]
    for member in node.body if isinstance(node, ast.ClassDef) else []:
        name = ast.unparse(member.target) if isinstance(member, ast.AnnAssign) else getattr(member, "name", "_")
        if not name.startswith("_") or name == "__init__":
            found += [""] * hasattr(member, "name") + outline(lines, member)
    return found


@functools.cache
def parsed(module: str) -> tuple[list[str], list[ast.stmt]]:
    source = inspect.getsource(sys.modules[module])
    return source.splitlines(), ast.parse(source).body


def definitions(name: str, value: object) -> Iterator[str]:
    """The outline of a public name, and those of its private base classes."""
    public = sys.modules["troupe"].__all__
    places = [(key, name) for key, module in sys.modules.items()
              if key.startswith("troupe.") and vars(module).get(name) is value]
    places += [(base.__module__, base.__name__) for base in getattr(value, "__mro__", ())[1:]
               if base.__module__.startswith("troupe.") and base.__name__ not in public]
    for place, wanted in places:
        lines, nodes = parsed(place)
        for node in nodes:
            targets = ([node.target] if isinstance(node, ast.AnnAssign) else
                       [node.name] if isinstance(node, ast.TypeAlias) else getattr(node, "targets", []))
            if wanted in (getattr(node, "name", ""), *map(ast.unparse, targets)):
                yield "\n".join(outline(lines, node))


def python() -> Iterator[str]:
    sys.path.insert(0, str(ROOT / "sdk/python"))
    for module in map(importlib.import_module, ("troupe", "troupe.testing")):
        yield f"## {module.__name__}"
        for name in module.__all__:
            texts = list(definitions(name, getattr(module, name)))
            if not texts:
                raise SystemExit(f"cannot find the definition of {module.__name__}.{name}")
            yield f"### {name}\n\n````python\n" + "\n\n".join(texts) + "\n````"


def typescript() -> Iterator[str]:
    folder = ROOT / "build/typescript/node_modules/troupe/dist"
    output = subprocess.check_output(
        ["node", Path(__file__).with_name("declarations.cjs"),
         *(folder / f"{name}.d.ts" for name in ("index", "testing", "browser"))],
        env={**os.environ, "NODE_PATH": str(ROOT / "build/typescript/node_modules")})
    shown = set()
    for entry, exports in json.loads(output):
        yield "## troupe" + ("" if entry == "index" else "/" + entry)
        if again := sorted(name for name, text in exports if text in shown):
            yield "This module also exports " + ", ".join(f"`{name}`" for name in again) + "."
        for name, text in sorted(exports, key=lambda one: (one[0].lower(), one[0])):
            if text not in shown:
                yield f"### {name}\n\n````ts\n{text}\n````"
            shown.add(text)


def openapi() -> dict[str, Any]:
    sys.path.insert(0, str(ROOT / "tests/integration"))
    from node import Node  # type: ignore[import-not-found]
    with Node(args=["--examples", "no", "--shards", "1"]) as node:
        with urllib.request.urlopen("http://%s:%d/openapi.json" % node.http) as response:
            return dict(json.load(response))


def routes() -> Iterator[str]:
    document = openapi()
    for path, methods in sorted(document["paths"].items()):
        for method, operation in methods.items():
            if not isinstance(operation, dict) or operation.get("deprecated"):
                continue
            yield f"## `{method.upper()} {path}`"
            yield " ".join(operation.get(key, "") for key in ("summary", "description"))
            parameters = [document["components"]["parameters"][one["$ref"].rpartition("/")[2]] if "$ref" in one else one
                          for one in operation.get("parameters", [])]
            if rows := [f"| `{one['name']}` | {one['in']} | {one.get('description', '').replace('|', '&#124;')} |"
                        for one in parameters if one["in"] != "path"]:
                yield "\n".join(["| parameter | in | meaning |", "|---|---|---|", *rows])


def write_javadoc(folder: Path) -> None:
    """The dependencies are not needed: their types merely get no links."""
    sources = [path for package in ("", "testing/", "spring/")
               for path in ROOT.glob(f"sdk/java/*/src/main/java/io/troupe/{package}*.java")]
    subprocess.run(["javadoc", "-J-XX:TieredStopAtLevel=1", "-quiet", "-Xdoclint:none", "--ignore-source-errors",
                    "-notimestamp", "-windowtitle", "Troupe", "-d", folder, *sources], capture_output=True, check=True)


def java() -> Iterator[str]:
    yield '<a class="md-button" href="javadoc/index.html">Open the Javadoc</a>'


REFERENCES: dict[str, Callable[[], Iterator[str]]] = {
    "python": python, "typescript": typescript, "java": java, "routes": routes,
    "c": lambda: whole_files("c", "proto/include/troupe/*.h"),
    "messages": lambda: whole_files("protobuf", "proto/*.proto", "actors/access/access.proto",
                                    "persistence/record.proto", "sdk/c/queue/queue.proto")}
