"""Reduces change events to what MongoDB defines: the successive versions of each document.

It does not define the order in which a statement visits documents, nor how a change is described: an array
may be replaced, truncated or changed by element, and a pipeline may cause an update or a replacement. So
the events are replayed as a consumer would replay them, and the results are compared.
"""

from collections import defaultdict
from typing import Any

from canonical import canonical, sort_fields
from steps import Document


def histories(events: list[Document]) -> list[str]:
    mirror: dict[str, dict[str, Document]] = defaultdict(dict)
    versions = defaultdict(list)
    for event in events:
        kind, collection = event["operationType"], event["ns"]["coll"]
        key = canonical(event.get("documentKey"))
        shown = {"before": event.get("fullDocumentBeforeChange")}
        if kind == "rename":
            shown["to"] = event["to"]["coll"]
            mirror[shown["to"]] = mirror.pop(collection, {})
        elif kind == "drop":
            mirror.pop(collection, None)
        elif kind == "delete":
            del mirror[collection][key]
        elif kind == "update":
            apply(event["updateDescription"], mirror[collection][key])
            image = event["fullDocument"]
            assert image is None or unordered(image) == unordered(mirror[collection][key]), event
        else:
            mirror[collection][key] = event["fullDocument"]
        shown["kind"] = "update" if kind == "replace" else kind
        shown["document"] = unordered(mirror[collection].get(key))
        # `$out` fills a collection with a random name and renames it. A failed one leaves any part of that.
        if not collection.startswith("tmp."):
            versions[f"{collection} {key}"].append(canonical(shown))
        elif kind == "rename":
            versions[f"$out {shown['to']}"].append(
                sorted(map(unordered, mirror[shown["to"]].values()))
            )
    return sorted(
        f"{key} #{number}: {version}"
        for key, history in versions.items()
        for number, version in enumerate(history)
    )


def unordered(document: Document | None) -> str:
    """An update description does not say where new fields go."""
    return canonical(sort_fields(document))


def apply(description: Document, document: Document) -> None:
    def locate(path: str) -> tuple[Any, Any]:
        name, *rest = path.split(".")
        parent, key = document, name
        for name in rest:
            parent = parent[key]
            key = int(name) if isinstance(parent, list) else name
        return parent, key

    for truncated in description["truncatedArrays"]:
        parent, key = locate(truncated["field"])
        del parent[key][truncated["newSize"] :]
    for path in description["removedFields"]:
        parent, key = locate(path)
        del parent[key]
    for path, value in description["updatedFields"].items():
        parent, key = locate(path)
        if isinstance(parent, list):
            parent += [None] * (key + 1 - len(parent))
        parent[key] = value
