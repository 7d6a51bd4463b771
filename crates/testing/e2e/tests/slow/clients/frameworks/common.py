"""What the programs share: the server's address, and embeddings that need no model."""

import os
import re
import zlib

URL = os.environ["REDIS_URL"]
DIMENSIONS = 256


def embed(text: str, **_: object) -> list[float]:
    """Texts are near each other if they share words."""
    vector = [0.0] * DIMENSIONS
    for word in re.findall(r"\w+", text.lower()):
        vector[zlib.crc32(word.encode()) % DIMENSIONS] += 1
    return vector


def embed_all(texts: list[str]) -> list[list[float]]:
    return [embed(text) for text in texts]


def expect(found: object, expected: object) -> None:
    assert found == expected, f"expected {expected!r}, found {found!r}"
