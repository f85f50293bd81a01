"""``hearsay init``: write a starter for a user's system, and a job that tests it every night."""
