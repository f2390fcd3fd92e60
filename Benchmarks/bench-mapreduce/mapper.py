"""The mapper of a word count for Hadoop Streaming, as tutorials write it."""

import sys

for line in sys.stdin.buffer:
    for word in line.split():
        sys.stdout.buffer.write(word + b"\t1\n")
