"""Tests of how the runner classifies answers that differ from MongoDB's."""

import importlib.machinery
import importlib.util
import json
import pathlib
import unittest

HERE = pathlib.Path(__file__).resolve().parent
LOADER = importlib.machinery.SourceFileLoader("answers_run", str(HERE / "run"))
run = importlib.util.module_from_spec(importlib.util.spec_from_loader(LOADER.name, LOADER))
LOADER.exec_module(run)

STAGE = {"id": "stages/a.py::case[one]", "why": "got error 115: the stage $new is missing"}
OTHER = {"id": "stages/b.py::case", "why": "expected 1, got 2"}


def found(entries, failed, shown=(8, 0)):
    unknown, outdated = run.differences(run.known_differences(json.dumps(entries), shown), failed)
    return len(unknown), len(outdated)


class Differences(unittest.TestCase):
    def test_unknown_difference_is_reported(self):
        self.assertEqual(found([], [STAGE, OTHER]), (2, 0))
        self.assertEqual(found([{"reason": "-", "says": ["stage $new"]}], [STAGE, OTHER]), (1, 0))

    def test_id_matches_case_and_prefix_matches_family(self):
        for case, unknown in [
            ("stages/b.py::case", 1),
            ("stages/b.py::cas", 2),
            ("stages/b.py::", 1),
            ("stages/a.py::case[", 1),
            ("stages/", 0),
        ]:
            with self.subTest(case):
                self.assertEqual(found([{"reason": "-", "cases": [case]}], [STAGE, OTHER])[0], unknown)

    def test_every_pattern_must_match_failure(self):
        entry = {"reason": "-", "says": ["stage $new"], "cases": [STAGE["id"], OTHER["id"]]}
        self.assertEqual(found([entry], [STAGE, OTHER]), (0, 0))
        self.assertEqual(found([entry], [STAGE]), (0, 1))
        self.assertEqual(found([entry, {"reason": "-", "cases": ["stages/"]}], [STAGE, OTHER]), (0, 0))

    def test_before_limits_entry_to_older_versions(self):
        entry = {"reason": "-", "before": "8.2", "cases": [OTHER["id"]]}
        self.assertEqual(found([entry], [OTHER], (8, 0)), (0, 0))
        self.assertEqual(found([entry], [OTHER], (8, 2)), (1, 0))
        self.assertEqual(found([entry], [], (8, 2)), (0, 0))

    def test_varying_case_may_pass(self):
        entry = {"reason": "-", "varies": True, "cases": [OTHER["id"]]}
        self.assertEqual(found([entry], [OTHER]), (0, 0))
        self.assertEqual(found([entry], []), (0, 0))

    def test_every_entry_has_reason_and_patterns(self):
        for one in run.known_differences(run.KNOWN_DIFFERENCES.read_text(), (0, 0)):
            self.assertTrue(one.reason and one.patterns, one.reason)
