"""A check and its result."""

import re
from dataclasses import dataclass, field

# The shares of all running checks add up to at most this.
MACHINE = 6
# The share of a check that only computes, so that a delay cannot fail it. One such check at a time runs at the lowest priority.
IDLE = 0


@dataclass(frozen=True)
class Check:
    name: str
    command: tuple[str, ...]
    share: int = MACHINE
    limit_minutes: float = 30
    # Builds. They run again even if they have passed, because their files may since have been built from other source.
    needs: tuple[str, ...] = ()
    # Path prefixes. A check depends on the documentation in `pages`, and on all other files except `ignores`.
    pages: tuple[str, ...] = ()
    ignores: tuple[str, ...] = ()
    environment: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Result:
    status: str
    seconds: float = 0
    tests: int = 0
    log: str = ""
    cpu: str = ""

    @property
    def passed(self) -> bool:
        return self.status == "passed"


def count_passed(log: str) -> int:
    return sum(map(int, re.findall(r"^test result: \w+\. (\d+) passed", log, re.M)))


def failed_tests(log: str) -> list[str]:
    return re.findall(r"^test (\S+) (?:\.\.\. FAILED|did not finish)", log, re.M)
