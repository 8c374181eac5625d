"""Copies the inputs, with the current names of the commands and routes that their scripts use."""

import re
from pathlib import Path

# A command's words are separated by spaces in a shell script, and are quoted arguments in Python.
RENAMES = [
    (r"\banomalies rule\b", "rule"),
    (r'"anomalies", "rule"', '"rule"'),
    (r"\banomalies list\b", "alert list"),
    (r'"anomalies", "list"', '"alert", "list"'),
    (r'"(policy|template)", "put"', r'"\1", "set"'),
    (r'"policy", "remove"', '"policy", "delete"'),
    (r'"/api/v1/anomalies"', '"/api/v1/alerts"'),
    (r'page\["anomalies"\]', 'page["alerts"]'),
]


def copy(inputs: Path, target: Path) -> None:
    for source in inputs.rglob("*"):
        if not source.is_file():
            continue
        content = source.read_bytes()
        if source.suffix in (".sh", ".py"):
            for earlier, current in RENAMES:
                content = re.sub(earlier.encode(), current.encode(), content)
        path = target / source.relative_to(inputs)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        path.chmod(source.stat().st_mode | 0o200)
