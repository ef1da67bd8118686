"""The file commands, such as `ls`, `cp`, `sync` and `rm`, and the steps that they share."""
