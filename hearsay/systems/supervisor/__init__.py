"""Intercept the system calls of any program, without privileges (seccomp user notification)."""
