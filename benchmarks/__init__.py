"""Measurements.  Each module is a command: ``python -m benchmarks.NAME``."""

from hearsay.base.jit_cache import use_jit_cache

use_jit_cache()
