"""The parts of tests/run.py: jobs, their tiers, their scheduler, their processes, and the counting of cases."""
