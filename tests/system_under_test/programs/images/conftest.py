from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.system_under_test.programs.images import cache
from tests.system_under_test.programs.images.shell_image import build_image


@pytest.fixture
def archive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a new image; the cache is empty, and in ``tmp_path``."""
    monkeypatch.setattr(cache, "user_cache_dir", lambda: tmp_path)
    return build_image(tmp_path)
