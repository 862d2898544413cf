"""The parts of tests/run.py: processes.py runs programs, driver.py counts their cases, stages.py lists the work."""
