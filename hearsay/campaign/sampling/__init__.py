"""The choice of a campaign's runs: which options and faults they try, and how long they take."""
