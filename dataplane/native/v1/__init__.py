"""The .proto files of the native API and the code that `make proto` generates from them."""
