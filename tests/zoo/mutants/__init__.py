"""Deliberately wrong nodes (mutants), which prove that Hearsay would notice such bugs.

The docstring of each mutant has four parts: how the bug works, where it was seen, which conditions
it needs, and what reveals it. The last part often names the invariant that is violated, such as
leader completeness. A node's "tail" is the uncommitted end of its log.  A code such as M04 or S21
is the bug's number in our collection of known bugs.  Its letter says where the bug comes from:

* S: the original implementation of gossip-Raft
* M: pulling and gossip, in other systems or in models
* R: Raft in general: storage, snapshots, membership and clients
* N: real systems since 2023
"""
