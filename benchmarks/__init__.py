"""Measurements.  Each module is a command: ``python -m benchmarks.NAME``."""

from hearsay.base.kernel_cache import use_kernel_cache

use_kernel_cache()
