"""The file formats of particular tools, such as Jepsen, Porcupine and etcd's robustness tests."""
