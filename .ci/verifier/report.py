"""What `--report` prints from the logs: where the tests' time went, and the output of the checks that did not pass."""

import re
from pathlib import Path

from .check import Result

SLOWEST = 20
# These explain no failure: tests that have passed or are ignored, and then binaries of which only the heading is left.
PASSED_TESTS = re.compile(r"^(?:test .* \.\.\. (?:ok|ignored)\b.*|running \d+ tests?)\n+", re.M)
PASSED_BINARIES = re.compile(r"^(?: +(?:Running|Doc-tests) .*\n+)?test result: ok\..*\n+", re.M)


def binary_times(log: str) -> list[tuple[float, str]]:
    times, name = [], ""
    for line in log.splitlines():
        # The crate's directory distinguishes the binaries that have the same name.
        if started := re.fullmatch(r" +Running .*?(?:/build/([\w-]+)/\w+/out)?/(\w+)-[0-9a-f]+\)| +(Doc-tests) (\w+)", line):
            name = " ".join(dict.fromkeys(word.replace("_", "-") for word in started.groups() if word))
        elif ended := re.fullmatch(r"test result: .* finished in ([\d.]+)s", line):
            times.append((float(ended[1]), name))
    return times


def ranking(title: str, times: list[tuple[float, str]]) -> list[str]:
    return ["", title, *(f"{seconds:8.1f} s  {name}" for seconds, name in sorted(times, reverse=True))]


def report(results: dict[str, Result]) -> str:
    """The failures come last, because a CI service may keep only the end of the output."""
    logs = {name: Path(result.log).read_text(errors="replace") for name, result in results.items() if result.log}
    everything = "\n".join(logs.values())
    tests = [(float(seconds), name) for name, seconds in re.findall(r"^test (\S+) .* <([\d.]+)s>$", everything, re.M)]
    lines = ranking("Test binaries that took a second or more:", [time for time in binary_times(everything) if time[0] >= 1])
    lines += ranking(f"The {SLOWEST} slowest tests:", sorted(tests)[-SLOWEST:])
    for name, log in logs.items():
        if not results[name].passed:
            lines += ["", f"=== {name}: {results[name].status}", PASSED_BINARIES.sub("", PASSED_TESTS.sub("", log)).strip("\n")]
    return "\n".join(lines)
