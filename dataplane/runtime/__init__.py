"""Small building blocks that all layers of the server use."""
