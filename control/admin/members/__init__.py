"""The pages for members, and the page that gives them access to a bucket."""
