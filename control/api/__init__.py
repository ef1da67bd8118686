"""The REST API of the control plane. It is a thin layer that delegates every write to `control.services`."""
