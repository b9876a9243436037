"""Estimates the steady growth of a server's resource usage from noisy samples.

Requests and faults only add usage for a while, whereas a leak raises its floor. The floor of each minute is the lower quartile of its
samples. The growth is the Theil-Sen slope of the floors: the median slope of all pairs, which a few outliers cannot move.
"""

import itertools
import statistics
from collections import defaultdict

# The share of a run in which caches and the oplog fill.
WARM_UP = 0.5
# The floor varies by several MiB, so its slope over ten minutes varies by as much as the threshold.
MINUTES_MIN = 30

# Half of the leak that must be detected, which leaves equal margins against a miss and a false alarm.
MEMORY_MIB_PER_MINUTE_MAX = 0.5


def growth_per_minute(samples: dict[float, float]) -> float:
    """Returns the growth after the warm-up. `samples` maps the seconds since the start to the usage at that time."""
    warm = max(samples) * WARM_UP
    minutes = defaultdict(list)
    for seconds, usage in samples.items():
        if seconds >= warm:
            minutes[(seconds - warm) // 60].append(usage)
    if len(minutes) < MINUTES_MIN:
        raise ValueError(f"leak detection needs {MINUTES_MIN} minutes after the warm-up, but the run had {len(minutes)}")

    floors = {minute: sorted(usages)[len(usages) // 4] for minute, usages in minutes.items()}
    return statistics.median((floors[later] - floors[earlier]) / (later - earlier) for earlier, later in itertools.combinations(floors, 2))
