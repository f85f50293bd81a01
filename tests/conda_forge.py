"""Install programs from conda-forge into a folder, on a machine that has no conda or micromamba.

    python tests/conda_forge.py FOLDER PACKAGE...

``./setup`` runs this under whichever Python the machine has, before Hearsay is installed. So it
imports only py-rattler, and keeps to the syntax of Python 3.11.
"""

import asyncio
import os
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import rattler


async def install(folder: Path, packages: list[str]) -> None:
    # With the cache on the same file system, the files can be linked instead of copied.
    with TemporaryDirectory(dir=folder.parent) as cache:
        solution = await rattler.solve(
            ["conda-forge"],
            packages,
            gateway=rattler.Gateway(cache_dir=Path(cache)),
            virtual_packages=rattler.VirtualPackage.detect(),
        )
        await rattler.install(solution, folder, cache_dir=Path(cache), show_progress=False)


if __name__ == "__main__":
    try:
        asyncio.run(install(Path(sys.argv[1]).absolute(), sys.argv[2:]))
    except Exception as error:  # noqa: BLE001  The errors of py-rattler have no common base.
        sys.exit(f"conda-forge: {error}")
    os._exit(0)  # After an installation, the interpreter can abort as it shuts down.
