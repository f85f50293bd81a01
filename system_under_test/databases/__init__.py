"""The real databases that Hearsay can test as they are, such as etcd and PostgreSQL.

Each uses only the public interface, so it is also an example for users.
"""
