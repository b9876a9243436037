"""Replaces this process with the server."""

import os
import sys

from quired import binary


def main() -> None:
    os.execv(binary(), ["quired", *sys.argv[1:]])


if __name__ == "__main__":
    main()
