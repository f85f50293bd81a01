"""The faults of the network: the conditions on links, and the layers that impose them."""
