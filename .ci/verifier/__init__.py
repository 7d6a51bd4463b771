"""The implementation of `.ci/verify`.

main       the command line and the final table
catalog    which checks exist, what they read and how much CPU they need; checks.sh has their commands
schedule   runs checks side by side, each under supervise.py
store      results by the hash of a check's inputs
report     test times and the output of failures, from the logs
search     fresh seeds for a limited time
valkey     one unit of Valkey's suite
"""
