"""The table of test suites.

Tier 1 (`make test`) has the Rust tests, the drivers' specifications and a short end-to-end test of each feature.
Tier 2 (`make test-extended`) has the slow tests, and those that need a browser, Kubernetes, several MongoDB versions,
a model or a framework. Every test of a suite with two tiers runs in exactly one: in the first that is listed here,
unless it has the pytest marker of the other (`tier1` or `tier2`). A test marked `tier3` runs in neither, but only
with its whole suite.

Suites start in this order, so the long ones come first.
"""

import recipes
from job import Suite

# fmt: off
SUITES = [
    Suite("rust",             [1],    ".",                                  recipes.rust,             "the Rust tests", is_rust=True),
    Suite("rust_slow",        [2],    ".",                                  recipes.rust_slow,        "the Rust tests in modules named slow", is_rust=True),
    Suite("python",           [1, 2], "compatibility/drivers/python",       recipes.pytest,           "PyMongo"),
    Suite("hostile",          [1, 2], "features/hostile",                   recipes.pytest,           "a tenant tries to exhaust memory and CPUs", is_heavy=True),
    Suite("unified",          [2, 1], "compatibility/unified",              recipes.unified,          "MongoDB's specification tests"),
    Suite("migration",        [2, 1], "features/migration",                 recipes.migration,        "live migration from MongoDB, and back"),
    Suite("bucket",           [2, 1], "features/bucket",                    recipes.bucket,           "table files in object storage"),
    Suite("recovery",         [2, 1], "features/recovery",                  recipes.recovery,         "backups, dumps and the operations guide"),
    Suite("release",          [2, 1], "features/release",                   recipes.release,          "upgrades, Helm, alerts, tasks and the soak test"),
    Suite("search",           [1, 2], "features/search",                    recipes.search,           "full-text and vector search"),
    Suite("differential",     [2, 1], "compatibility/differential",         recipes.differential,     "generated requests, compared with mongod"),
    Suite("node",             [1],    "compatibility/drivers/node",         recipes.node_test,        "the Node.js driver"),
    Suite("security",         [1, 2], "features/security",                  recipes.pytest,           "restricted users search for secrets"),
    Suite("older_python",     [1],    "compatibility/drivers/older_python", recipes.pytest,           "PyMongo against an emulated MongoDB 4.0"),
    Suite("answers",          [2],    "compatibility/answers",              recipes.pytest,           "recorded MongoDB replies (QUIRE_ANSWERS)"),
    Suite("console",          [2],    "features/console",                   recipes.console,          "the web console, in Chromium"),
    Suite("scaling",          [2],    "features/scaling",                   recipes.pytest,           "requests up to the message size limit"),
    Suite("unified_timeouts", [2],    "compatibility/unified",              recipes.unified_timeouts, "the specification tests of timeoutMS"),
    Suite("node_secured",     [2],    "compatibility/drivers/node",         recipes.node_secured,     "Node.js with authentication and TLS"),
    Suite("mongosh",          [2],    "compatibility/drivers/mongosh",      recipes.mongosh,          "the MongoDB shell"),
    Suite("projects",         [2],    "ecosystem/projects",                 recipes.projects,         "the tests of two open source projects"),
    Suite("anywhere",         [2],    "compatibility/drivers/anywhere",     recipes.anywhere,         "each client at each kind of address"),
    Suite("readme",           [2],    "features/readme",                    recipes.readme,           "the snippets in the documentation"),
    Suite("harnesses",        [2],    "ecosystem/harnesses",                recipes.harnesses,        "tools that start mongod for tests"),
    Suite("django",           [2],    "ecosystem/django",                   recipes.pytest,           "a Django project"),
    Suite("django_atomic",    [2],    "ecosystem/django",                   recipes.django_atomic,    "Django with a transaction per request"),
    Suite("parse",            [2],    "ecosystem/parse",                    recipes.node_test,        "Parse Server"),
    Suite("socketio",         [2],    "ecosystem/socketio",                 recipes.node_test,        "the Socket.IO adapter"),
    Suite("beanie",           [2],    "ecosystem/beanie",                   recipes.pytest,           "the Beanie object mapper"),
    Suite("runner",           [1],    "support/runner",                     recipes.pytest,           "this runner's verdicts and cleanup"),
    Suite("makefile",         [1, 2], "deploy/makefile",                    recipes.pytest,           "the cache, the compilers and static linking"),
    Suite("packages",         [],     "deploy/packages",                    recipes.packages,         "each package; needs a static build"),
    Suite("compose",          [],     "deploy/compose",                     recipes.pytest,           "Docker Compose; use tests/deploy/run"),
    Suite("testcontainers",   [],     "ecosystem/testcontainers",           recipes.testcontainers,   "Testcontainers; use tests/deploy/run"),
]
# fmt: on
