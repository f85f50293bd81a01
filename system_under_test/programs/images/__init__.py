"""OCI container images, which are unpacked once and then run with bubblewrap."""
