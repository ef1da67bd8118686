"""The immutable value types that the engine, the gateway and the control plane exchange."""
