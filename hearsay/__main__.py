"""Let ``python -m hearsay`` do the same as the command ``hearsay``."""

from hearsay.cli.main import main

if __name__ == "__main__":
    main()
