"""Makes the Python driver tests' helpers importable."""

from __future__ import annotations

import sys
from pathlib import Path

