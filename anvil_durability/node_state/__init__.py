"""The state of a node that must survive the loss of any drive, and how the node finds it at the start."""
