"""The journal and the record of messages, which a run writes while it happens.

Reading a journal back and pairing its events gives the history.
"""
