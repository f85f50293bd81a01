"""The generators, which decide what each client calls next."""
