"""The means to run any program on Linux, be it a node or a client; they know no ``System``."""
