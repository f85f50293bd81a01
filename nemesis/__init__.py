"""The nemesis, which plans faults, injects them and undoes them.

Read ``kinds.py`` first: it lists every fault. ``faults/`` has a class for each. ``links/``,
``disks/`` and ``clocks/`` carry them out; partitions pass through ``links/proxy/proxy_layer.py``.
"""
