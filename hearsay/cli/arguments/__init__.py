"""The arguments that commands share, with their help pages and shell completion."""
