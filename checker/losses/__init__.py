"""The search for acknowledged changes that later reads lack, which many checkers share."""
