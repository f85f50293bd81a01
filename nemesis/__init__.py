"""The nemesis, which plans faults, injects them and undoes them.

Read ``kinds/kinds.py`` first: it lists every fault. Partitions pass through
``links/proxy/proxy_layer.py``.
"""
