"""One correct store whose habits combine freely, and the same store with one flaw.

``storage.py`` and ``server.py`` are the store, ``store.py`` describes it to Hearsay, and
``trials.py`` chooses its habits and faults.  ``nox -s stress -- habits`` tries new combinations.
"""
