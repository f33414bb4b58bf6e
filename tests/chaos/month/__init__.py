"""The plan `month`: thirty days of an office and its shops. See README.md."""
