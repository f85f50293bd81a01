"""Mutation testing: make small mistakes in the code, and list those that no quick test notices.

Run it with ``nox -s mutation -- checker/raft``.  ``mutants.py`` makes the mistakes, and
``plugin.py`` runs the tests against them.

The usual libraries do not fit.  Cosmic Ray runs the whole suite in a new process for each mistake,
which takes minutes here.  mutmut leaves out properties, and derives the name of a module from its
path, which is wrong for the packages that ``hearsay/`` links to.
"""
