"""The search for acknowledged writes that later reads lack, which many checkers share."""
