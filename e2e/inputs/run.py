"""Runs the reported cases, and lists them as right, wrong, not run or replaced. See README.md."""

import argparse
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cases
import ports
import renames
import tools

CLEANUP_SECONDS = 30


def stop(process: subprocess.Popen[bytes]) -> None:
    """Lets a script clean up, then kills what remains of its process group."""
    with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
        os.killpg(process.pid, signal.SIGTERM)
        process.wait(CLEANUP_SECONDS)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


def judge(case: cases.Case, code: int | None, output: str) -> tuple[str, str]:
    if code is None:
        return "wrong", "timed out"
    for pattern in case.expect:
        if not re.search(pattern, output, re.MULTILINE):
            return "wrong", f"the output lacks {pattern}"
    if case.expect or code == 0:
        return "right", ""
    details = [line.strip() for line in output.splitlines() if line.strip() not in ("", "FAULT", "0 right, 1 wrong")]
    return "wrong", f"exit code {code}: {''.join(details[-1:])[:200]}"


class Runner:
    def __init__(self, options: argparse.Namespace) -> None:
        self.binary: Path = options.binary.absolute()
        self.inputs: Path = options.inputs.resolve()
        self.timeout: int = options.timeout
        self.stopping = threading.Event()
        self.lowest_port: int = options.port

    def command(self, case: cases.Case, binary: Path, port: int, scratch: Path) -> list[str]:
        if case.entry:
            (scratch / "expected.json").write_text(json.dumps([case.entry]))
            (scratch / case.path.name).symlink_to(case.path)
            api = f"http://127.0.0.1:{port + 10}"
            command = [sys.executable, str(self.inputs / "data/run.py"), str(binary), api, str(scratch)]
        else:
            interpreter = "bash" if case.path.suffix == ".sh" else str(tools.python_for(case.needs))
            values = {"binary": binary, "directory": binary.parent, "port": range(port, port + ports.PER_CASE)}
            command = [interpreter, str(case.path), *(word.format(**values) for word in case.arguments.split())]
        if case.servers:
            return ["bash", str(cases.HERE / "serve.sh"), str(binary), case.servers, *command]
        return command

    def execute(self, case: cases.Case, port: int, log: Path) -> int | None:
        """Returns the exit code, or None after a timeout."""
        binary = self.binary.with_name(case.binary or self.binary.name)
        environment = os.environ | case.env | {"PORT": str(port), "SLUICE": str(binary), "INPUTS": str(self.inputs)}
        if case.wrapper:
            environment |= {"SLUICE": str(cases.HERE / case.wrapper), "WRAPPED": str(binary)}
        deadline = time.monotonic() + self.timeout
        with tempfile.TemporaryDirectory() as scratch, log.open("w") as output:
            command = self.command(case, binary, port, Path(scratch))
            process = subprocess.Popen(
                command, cwd=scratch, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0
            )
            while process.poll() is None and time.monotonic() < deadline and not self.stopping.is_set():
                time.sleep(0.1)
            code = process.poll()
            stop(process)
            return code

    def run(self, case: cases.Case) -> tuple[str, str]:
        if case.replaced:
            return "replaced", case.replaced
        if case.manual:
            return "not run", case.manual
        if missing := tools.missing(case.needs, self.binary):
            return "not run", "needs " + ", ".join(missing)
        log = tools.CHECKOUT / "bin/inputs" / f"{case.name}.log"
        log.parent.mkdir(parents=True, exist_ok=True)
        with ports.reserve(self.lowest_port) as reserved:
            code = self.execute(case, reserved[0], log)
        return judge(case, code, log.read_text(errors="replace"))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("only", nargs="*", help="folders, or prefixes of FOLDER/CASE")
    parser.add_argument("--skip", action="append", default=[])
    parser.add_argument("--binary", type=Path, required=True)
    parser.add_argument("--inputs", type=Path, required=True)
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--port", type=int, default=21000)
    parser.add_argument("--timeout", type=int, default=900, help="seconds for one case")
    options = parser.parse_args()
    for path in (options.binary, options.inputs):
        if not path.exists():
            parser.error(f"{path} does not exist")
    return options


def select(options: argparse.Namespace) -> list[cases.Case]:
    known = list(cases.load(options.inputs.resolve()))
    for selector in options.only + options.skip:
        if not any(case.is_among([selector]) for case in known):
            sys.exit(f"no case matches {selector}")
    for case in known:
        if case.is_among(options.skip):
            case.manual = "skipped on request"
    return [case for case in known if not options.only or case.is_among(options.only)]


def run_selected(options: argparse.Namespace) -> None:
    selected = select(options)
    tools.extend_environment()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    runner = Runner(options)
    counts = Counter({"right": 0, "wrong": 0, "not run": 0, "replaced": 0})
    pool = ThreadPoolExecutor(options.jobs)
    try:
        for case, (result, reason) in zip(selected, pool.map(runner.run, selected), strict=True):
            counts[result] += 1
            print(f"{result:9} {case.name}  {reason}".rstrip(), flush=True)
    finally:
        runner.stopping.set()
        pool.shutdown(cancel_futures=True)
    print(", ".join(f"{count} {result}" for result, count in counts.items()))
    sys.exit(1 if counts["wrong"] else 0)


def main() -> None:
    options = parse_arguments()
    with tempfile.TemporaryDirectory() as inputs:
        renames.copy(options.inputs, Path(inputs))
        options.inputs = Path(inputs)
        run_selected(options)


if __name__ == "__main__":
    main()
