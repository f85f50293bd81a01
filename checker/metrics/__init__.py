"""The measurements of a run, such as rates and latencies, and the limits that users set on them."""
