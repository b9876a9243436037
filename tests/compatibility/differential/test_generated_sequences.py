"""The differential fuzzer: generated sequences must have the same effect on Quire as on mongod.

QUIRE_SEEDS=7,100-120   runs these seeds instead of the fixed ones
QUIRE_FUZZ_SECONDS=600  also runs fresh seeds for this long
"""

import os
import random
import time

import pytest
from comparison import Comparison, Difference
from sequences import sequence
from shrinker import shrink
from steps import Command, Expire, Restart, Step, Transaction

FIXED_SEEDS = "1-24"
SHRINK_SECONDS = 120


def seeds(ranges: str) -> list[int]:
    bounds = [part.split("-") for part in ranges.split(",") if part]
    return [seed for bound in bounds for seed in range(int(bound[0]), int(bound[-1]) + 1)]


def difference_in(comparison: Comparison, steps: list[Step]) -> Difference | None:
    try:
        comparison.check(steps)
    except Difference as difference:
        return difference
    return None


def check_seed(comparison: Comparison, seed: int) -> None:
    # Shown if the test ends in another way than by a difference, such as a crash.
    print(f"QUIRE_SEEDS={seed}")
    steps = sequence(seed)
    found = [difference_in(comparison, steps)]
    if found[0] is None:
        return
    # Shrinking can arrive at another difference in the same command.
    print(f"Before shrinking: {found[0]}")

    def fails(candidate: list[Step]) -> bool:
        difference = difference_in(comparison, candidate)
        if difference is None or difference.subject != found[0].subject:
            return False
        found.append(difference)
        return True

    reproduction = "\n".join(map(str, shrink(steps, fails, SHRINK_SECONDS)))
    pytest.fail(
        f"QUIRE_SEEDS={seed}: different {found[-1]}\nReproduction:\n{reproduction}", pytrace=False
    )


@pytest.mark.parametrize("seed", seeds(os.environ.get("QUIRE_SEEDS", FIXED_SEEDS)))
def test_seed(comparison: Comparison, seed: int) -> None:
    before = comparison.inconclusive
    check_seed(comparison, seed)
    if comparison.inconclusive > before:
        pytest.skip("the sequence was compared only up to a step whose result MongoDB does not define")


if seconds := float(os.environ.get("QUIRE_FUZZ_SECONDS", 0)):

    def test_fresh_seeds(comparison: Comparison) -> None:
        deadline = time.monotonic() + seconds
        before = comparison.inconclusive
        sequences = 0
        while time.monotonic() < deadline:
            check_seed(comparison, random.SystemRandom().randrange(2**32))
            sequences += 1

        inconclusive = comparison.inconclusive - before
        print(f"{inconclusive} of {sequences} sequences ended without a verdict")
        assert inconclusive <= max(sequences / 2, 5), "the generator mostly produces undefined states"


def test_fixed_seeds_cover_every_kind_of_step() -> None:
    steps = [step for seed in seeds(FIXED_SEEDS) for step in sequence(seed)]
    assert Expire() in steps and Restart(crash=True) in steps and Restart(crash=False) in steps
    assert {step.commit for step in steps if isinstance(step, Transaction)} == {True, False}
    text = "\n".join(map(str, steps))
    for word in (
        "$out",
        "$merge",
        "renameCollection",
        "timeseries",
        "expireAfterSeconds",
        "secondary",
    ):
        assert word in text


def test_shrinking_leaves_only_the_cause() -> None:
    cause = Command(
        {"insert": "first", "documents": [{"_id": 1, "a": 1}, {"_id": 2, "a": 2, "cause": 3}]}
    )
    steps = [*sequence(1), Transaction((cause,), commit=True), *sequence(2)]
    shrunk = shrink(
        steps, lambda steps: any("cause" in str(step) for step in steps), SHRINK_SECONDS
    )
    assert shrunk == [Command({"insert": "first", "documents": [{"_id": 2, "cause": 3}]})]
