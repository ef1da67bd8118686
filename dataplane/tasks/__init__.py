"""The generic framework for background tasks: retry and polling rules, and the worker loop."""
