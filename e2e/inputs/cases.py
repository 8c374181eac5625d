"""Finds the cases in a directory of inputs."""

import dataclasses
import fnmatch
import json
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent


@dataclasses.dataclass
class Case:
    """A script, or an entry of an expected.json. cases.toml explains the settings."""

    name: str
    path: Path
    entry: dict[str, Any] | None = None
    needs: list[str] = dataclasses.field(default_factory=list)
    arguments: str = "{binary}"
    binary: str = ""
    wrapper: str = ""
    env: dict[str, str] = dataclasses.field(default_factory=dict)
    servers: str = ""
    expect: list[str] = dataclasses.field(default_factory=list)
    manual: str = ""
    replaced: str = ""

    def is_among(self, selectors: list[str]) -> bool:
        """A selector is a folder, or a prefix of FOLDER/CASE."""
        return any(self.name == s or self.name.startswith(s if "/" in s else s + "/") for s in selectors)


def entries(folder: Path) -> Iterator[Case]:
    for number, entry in enumerate(json.loads((folder / "expected.json").read_text()), 1):
        case = Case(f"{folder.name}/{number:02}-{entry['file']}", folder / entry["file"], entry, servers="node")
        if not isinstance(entry["right"], list):
            case.manual = f"a person must judge: {entry['right']}"
        yield case


def scripts(folder: Path) -> list[Case]:
    python = "\n".join(path.read_text() for path in folder.glob("*.py"))
    shell = "\n".join(path.read_text() for path in folder.glob("*.sh"))
    imports = re.findall(r"^(?:from|import) (\w+(?:, \w+)*)", f"{python}\n{shell}", re.MULTILINE)
    libraries = {"lib", *", ".join(imports).split(", "), *re.findall(r"(\w+)\.py\b", shell)}
    paths = [path for path in folder.iterdir() if path.suffix in (".sh", ".py", ".c") and path.stem not in libraries]
    return [Case(f"{folder.name}/{path.name}", path) for path in sorted(paths or folder.glob("*.md"))]


def discover(inputs: Path) -> Iterator[Case]:
    for path in sorted(inputs.iterdir()):
        if (path / "expected.json").exists():
            yield from entries(path)
        elif path.is_dir():
            yield from scripts(path)
        elif path.suffix == ".md":
            yield Case(path.name, path)


def load(inputs: Path) -> Iterator[Case]:
    """Yields all cases with their settings. An adapted script follows the one that it replaces."""
    tables = tomllib.loads((HERE / "cases.toml").read_text())
    for case in discover(inputs):
        for pattern, table in tables.items():
            if fnmatch.fnmatchcase(case.name, pattern):
                settings = table | {"needs": case.needs + table.get("needs", [])}
                case = dataclasses.replace(case, **settings)
        yield case
        adapted = HERE / "adapted" / case.name
        if adapted.exists():
            yield dataclasses.replace(case, name=case.name + "+adapted", path=adapted, replaced="")
