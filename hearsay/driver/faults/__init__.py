"""The driver's timing of faults: when each is due, and how long it waits for the system."""
