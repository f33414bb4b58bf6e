"""The plan `satellites`: two members and their satellites under ordinary faults. See ../README.md."""
