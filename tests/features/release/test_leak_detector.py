"""Tests the soak test's leak detector on synthetic memory usage."""

import math
import random

import pytest
from leak_detector import MEMORY_MIB_PER_MINUTE_MAX, growth_per_minute

pytestmark = pytest.mark.tier1


def noisy_hour(seed, leak_per_minute):
    """Returns samples in MiB, with a cache that fills, a write buffer that is flushed, large requests and one long fault."""
    rng = random.Random(seed)
    flush_interval = rng.uniform(20, 200)
    fault_start = rng.uniform(0, 3600)

    samples = {}
    for seconds in range(0, 3600, 2):
        cache = 250 * (1 - math.exp(-seconds / 300))
        write_buffer = 16 * (seconds / flush_interval % 1)
        request = rng.uniform(0, 500) if rng.random() < 0.3 else 0
        fault = 100 if 0 <= seconds - fault_start < 120 else 0
        samples[seconds] = rng.gauss(170, 5) + cache + write_buffer + request + fault + leak_per_minute * seconds / 60
    return samples


def test_leak_of_one_mib_a_minute_is_detected():
    assert min(growth_per_minute(noisy_hour(seed, 1)) for seed in range(100)) > MEMORY_MIB_PER_MINUTE_MAX


def test_noise_is_not_a_leak():
    assert max(growth_per_minute(noisy_hour(seed, 0)) for seed in range(100)) < MEMORY_MIB_PER_MINUTE_MAX


def test_leak_in_steps_is_detected():
    samples = {seconds: usage + 8 * (seconds // 480) for seconds, usage in noisy_hour(0, 0).items()}
    assert growth_per_minute(samples) > MEMORY_MIB_PER_MINUTE_MAX


def test_short_run_gives_no_verdict():
    with pytest.raises(ValueError, match="needs 30 minutes"):
        growth_per_minute(dict.fromkeys(range(600), 170))
