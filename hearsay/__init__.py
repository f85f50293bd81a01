"""Find consistency bugs in replicated systems.  All public names are imported from here.

* ``check`` checks a history, and ``run`` tests a system; both return a ``Result``.
* ``System``, ``Node`` and ``Client`` describe your system; ``fault`` gives it faults of its own.
* ``Read``, ``Write`` ... and your own subclasses of ``Call`` are what a client is asked to do.
  ``Ok``, ``Failed`` and ``Indeterminate`` are the outcomes that it returns.
* A ``Workload`` chooses the calls, perhaps with ``hearsay.generators``.  A ``Model`` says what the
  right answers are, and a checker is a function from a ``History`` to each ``Anomaly`` in it.
* ``hearsay.strategies`` lets Hypothesis generate and shrink schedules of faults for ``run``.

``__init__.pyi`` lists the names.  Each is imported on first use, so that Hearsay's pytest plugin
does not slow down unrelated test sessions.

The folders of this package are the harness, which joins the other top-level packages. To see how,
read ``driver/driver.py`` first.
"""

from __future__ import annotations

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
