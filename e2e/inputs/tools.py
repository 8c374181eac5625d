"""Finds the tools that cases need. It installs nothing."""

import functools
import os
import shutil
import subprocess
import sys
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]


def installed() -> list[Path]:
    """Returns the program directories of deploy/tools.sh."""
    cache = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"))
    tools = Path(os.environ.get("SLUICE_TOOLS", cache / "sluice/tools"))
    return [marker.parent / name for marker in sorted(tools.glob("*/.complete")) for name in ("bin", "usr/sbin")]


def extend_environment() -> None:
    additions = {
        "PATH": [Path("/usr/sbin"), *installed()],
        "NODE_PATH": [CHECKOUT / "internal/edge/opcua/testdata/server/node_modules"],
        "PYTHONPATH": [CHECKOUT / "clients/python/src"],
    }
    for variable, paths in additions.items():
        os.environ[variable] = os.pathsep.join(filter(None, [os.environ.get(variable), *map(str, paths)]))
    os.environ["CHECKOUT"] = str(CHECKOUT)
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"


@functools.cache
def succeeds(*command: str) -> bool:
    return shutil.which(command[0]) is not None and subprocess.run(command, capture_output=True, check=False).returncode == 0


def python_for(needs: list[str]) -> str | None:
    """Returns an interpreter that has all the modules among needs."""
    program = "\n".join(need.replace("python:", "import ") for need in needs if need.startswith("python:"))
    candidates = [sys.executable, "/usr/bin/python3", *(str(path / "python") for path in installed())]
    return next((python for python in candidates if succeeds(python, "-c", program)), None)


def missing(needs: list[str], binary: Path) -> list[str]:
    def available(need: str) -> bool:
        match need.split(":"):
            case ["python", _]:
                return python_for(needs) is not None
            case ["node", module]:
                return succeeds("node", "-e", f"require.resolve('{module}')")
            case ["env", variable]:
                return bool(os.environ.get(variable))
            case ["beside", file]:
                return binary.with_name(file).exists()
            case ["root"]:
                return os.geteuid() == 0
        return shutil.which(need) is not None

    return [need for need in needs if not available(need)]
