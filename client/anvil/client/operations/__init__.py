"""The operations shared by both clients, written as coroutines that delegate all waiting to a `Session`."""
