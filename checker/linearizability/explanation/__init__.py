"""The explanations of why a history is not linearizable, as small proofs that people can follow."""
