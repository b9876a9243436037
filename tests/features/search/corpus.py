"""Real text and embeddings for search tests: WordNet glosses and all-MiniLM-L6-v2.

Requires Debian's wordnet-base, and numpy, huggingface_hub, tokenizers 1.x and onnxruntime.
`python corpus.py COUNT` prints the path of a file of COUNT x 384 little-endian floats.
"""

import functools
import os
import random
import sys
from pathlib import Path

import numpy as np

MODEL = "Xenova/all-MiniLM-L6-v2"
REVISION = "751bff37182d3f1213fa05d7196b954e230abad9"
DIMENSIONS = 384
BATCH = 32


def glosses() -> list[str]:
    """Returns the distinct glosses in a fixed random order, so that any prefix is a fair sample."""
    directory = Path(os.environ.get("WNSEARCHDIR", "/usr/share/wordnet"))
    found = set()
    for part in ("noun", "verb", "adj", "adv"):
        for line in (directory / f"data.{part}").read_text(encoding="utf-8").splitlines():
            if " | " in line:
                found.add(line.split(" | ", 1)[1].strip())
    texts = sorted(found)
    random.Random(0).shuffle(texts)
    return texts


@functools.cache
def _model():
    import onnxruntime
    from huggingface_hub import hf_hub_download
    from tokenizers import Tokenizer

    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json", revision=REVISION))
    tokenizer.padding = None
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    weights = hf_hub_download(MODEL, "onnx/model_quantized.onnx", revision=REVISION)
    return tokenizer.compile(), onnxruntime.InferenceSession(weights, options)


def embed(texts) -> np.ndarray:
    """Returns one unit-length float32 row per text. A row varies slightly with the rest of its batch."""
    tokenizer, session = _model()
    tokens = [list(tokenizer.encode(text).ids) for text in texts]
    vectors = np.empty((len(tokens), DIMENSIONS), np.float32)
    # Batches of similar length need little padding.
    order = np.argsort([len(each) for each in tokens], kind="stable")
    for start in range(0, len(tokens), BATCH):
        rows = order[start : start + BATCH]
        width = len(tokens[rows[-1]])
        ids = np.array([tokens[row] + [0] * (width - len(tokens[row])) for row in rows], np.int64)
        mask = (ids != 0).astype(np.int64)
        inputs = {"input_ids": ids, "attention_mask": mask, "token_type_ids": np.zeros_like(ids)}
        pooled = (session.run(None, inputs)[0] * mask[:, :, None]).sum(axis=1)
        vectors[rows] = pooled / np.linalg.norm(pooled, axis=1, keepdims=True)
    return vectors


def embeddings_file(count: int) -> Path:
    """Returns the cache file behind `embeddings(count)`, and creates it if necessary."""
    cache = Path(os.environ.get("QUIRE_CACHE") or Path.home() / ".cache/quire")
    path = cache / "corpus" / f"wordnet-minilm-{count}.f32"
    if not path.exists():
        texts = glosses()
        if count > len(texts):
            raise ValueError(f"requested {count} embeddings, but WordNet has {len(texts)} glosses")
        path.parent.mkdir(parents=True, exist_ok=True)
        partial = path.with_suffix(f".{os.getpid()}.tmp")
        embed(texts[:count]).astype("<f4").tofile(partial)
        partial.replace(path)
    return path


def embeddings(count: int) -> np.ndarray:
    """Returns the embeddings of `glosses()[:count]`."""
    return np.fromfile(embeddings_file(count), "<f4").reshape(count, DIMENSIONS)


if __name__ == "__main__":
    print(embeddings_file(int(sys.argv[1])))
