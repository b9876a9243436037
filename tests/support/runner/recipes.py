"""How each suite is set up and run. Most need only `pytest` or `node_test`."""

import json
import os
import re
import shutil
from pathlib import Path

import install
from job import QUIRED, REPOSITORY, TARGET, TESTS, TOOLS, Aborted, CommandFailed, Job, path_from

PYTHON_HARNESS = TESTS / "support/python"
NODE_DRIVER = TESTS / "compatibility/drivers/node"
MONGOSH = TESTS / "compatibility/drivers/mongosh"


# Test frameworks


def nextest(job: Job, profile: str) -> None:
    """Runs the Rust tests that a profile of .config/nextest.toml selects."""
    install.optional_tools(job, "seaweedfs")
    program = install.tool(job, "nextest") / "cargo-nextest"
    command = [program, "nextest", "run", "--locked", "--workspace", "--profile", profile]
    if job.options.repeat > 1:
        command += ["--stress-count", str(job.options.repeat)]

    # By default, nextest writes its report into the checkout. Only a settings file can change that.
    store = job.log.with_suffix("")
    settings = job.log.with_suffix(".toml")
    settings.write_text(f"store.dir = {json.dumps(str(store))}\n")
    command += ["--tool-config-file", f"runner:{settings}"]

    report = store / profile / "junit.xml"
    job.test(*command, *job.options.arguments, report=report, cwd=REPOSITORY)


def pytest(job: Job, *arguments: str, packages_of: Path | None = None) -> None:
    """Runs pytest with the packages in the suite's requirements.txt, or else with those of the harness."""
    has_requirements = (job.directory / "requirements.txt").exists()
    python = install.python(job, packages_of or (job.directory if has_requirements else PYTHON_HARNESS))
    install.credentials_if_secured(job)

    # Apart from tier 3, the two expressions are complements, so no test is lost or run twice.
    if job.options.tier and len(job.suite.tiers) == 2:
        marked_tier = job.suite.tiers[1]
        marker = f"tier{marked_tier}"
        arguments += ("-m", marker if job.options.tier == marked_tier else f"not {marker} and not tier3")

    report = job.new_report()
    job.test(python, "-m", "pytest", f"--junitxml={report}", *arguments, *job.options.arguments, report=report)


def node_test(job: Job) -> None:
    """Runs Node.js's test runner with the packages in the suite's package-lock.json."""
    use_node_modules(job, job.directory)
    install.credentials_if_secured(job)

    report = job.new_report()
    to_log = ("--test-reporter=spec", "--test-reporter-destination=stdout")
    to_report = ("--test-reporter=junit", f"--test-reporter-destination={report}")
    job.test("node", "--test", *to_log, *to_report, *job.options.arguments, report=report)


def use_node_modules(job: Job, folder: Path) -> None:
    job.environment["NODE_PATH"] = str(install.node_modules(job, folder))


def use_mongosh(job: Job) -> Path | None:
    """Puts mongosh on the path, and returns its node_modules. Returns None if the registry lacks a dependency."""
    try:
        modules = install.node_modules(job, MONGOSH)
    except CommandFailed:
        job.without("mongosh", "npm could not install it")
        return None

    job.add_to_path(modules / ".bin")
    job.environment["QUIRE_MONGOSH"] = str(modules / ".bin/mongosh")
    return modules


# Rust


def rust(job: Job) -> None:
    nextest(job, "default")


def rust_slow(job: Job) -> None:
    nextest(job, "slow")


# Compatibility


def node_secured(job: Job) -> None:
    job.environment["QUIRE_SECURED"] = "yes"
    node_test(job)


def mongosh(job: Job) -> None:
    if use_mongosh(job):
        node_test(job)


def anywhere(job: Job) -> None:
    """QUIRE_CLIENTS="mongoose go java rust" adds clients."""
    use_node_modules(job, NODE_DRIVER)
    use_mongosh(job)
    for name in os.environ.get("QUIRE_CLIENTS", "").split():
        install.client(job, job.directory / "clients" / name)
    pytest(job)


def unified(job: Job) -> None:
    """Tier 1 has the retryable writes. Tier 2 has the other areas, and the tests of the format's interpreter."""
    use_node_modules(job, job.directory)
    if job.options.tier != 1 and not job.options.arguments:
        node_test(job)

    areas = {None: [], 1: ["--only", "retryable_writes"], 2: ["--except", "retryable_writes"]}
    run_specification_tests(job, *areas[job.options.tier])


def unified_timeouts(job: Job) -> None:
    use_node_modules(job, job.directory / "timeouts")
    run_specification_tests(job, "--only", "csot")


def run_specification_tests(job: Job, *areas: str) -> None:
    files = install.specification_tests(job)
    install.credentials_if_secured(job)

    report = job.new_report()
    job.test("node", "run.js", "--files", files, "--junit", report, *areas, *job.options.arguments, report=report)


def differential(job: Job) -> None:
    install.optional_tools(job, "mongodb-8.0.23")
    pytest(job)


# Features


def bucket(job: Job) -> None:
    install.optional_tools(job, "seaweedfs")
    pytest(job)


def console(job: Job) -> None:
    installed = shutil.which("chromium") or shutil.which("chromium-browser") or shutil.which("google-chrome")
    chromium = os.environ.get("QUIRE_CHROMIUM") or installed
    if not chromium:
        job.without("chromium", "install it, or set QUIRE_CHROMIUM to its path")
        return

    job.environment["QUIRE_CHROMIUM"] = chromium
    install.optional_tools(job, "mongodb-8.0.23")
    pytest(job)


def migration(job: Job) -> None:
    install.optional_tools(job, "mongodb-8.0.23")
    if job.options.tier != 1:
        install.optional_tools(job, "mongodb-5.0.3", "mongodb-7.0.34", "mongodb-8.3.7")
    if os.environ.get("QUIRE_LONG"):
        install.optional_tools(job, "mongodb-6.0.16")
    pytest(job)


def readme(job: Job) -> None:
    if os.environ.get("QUIRE_SECURED") == "yes":
        raise Aborted("the snippets do not authenticate; unset QUIRE_SECURED")

    job.environment["QUIRE_NODE_MODULES"] = str(install.node_modules(job, NODE_DRIVER))
    if use_mongosh(job):
        pytest(job)


def recovery(job: Job) -> None:
    install.optional_tools(job, "mongodb-8.0.23", "mongo-tools")
    pytest(job)


def release(job: Job) -> None:
    next_format = path_from("QUIRE_NEXT_BIN", TARGET / "debug/examples/next_format")
    if not next_format.exists():
        raise Aborted(f"{next_format} not found; run make suite-release, or set QUIRE_NEXT_BIN")
    job.environment["QUIRE_NEXT_BIN"] = str(next_format)

    use_node_modules(job, NODE_DRIVER)
    install.optional_tools(job, "mongodb-8.0.23")
    if job.options.tier != 1:
        install.optional_tools(job, "seaweedfs", "helm", "kubernetes", "prometheus")
    pytest(job)


def search(job: Job) -> None:
    if job.options.tier == 1:
        # That file is in tier 2, but pytest would have to import the frameworks to see its marker.
        pytest(job, "--ignore=test_frameworks.py", packages_of=PYTHON_HARNESS)
        return

    models = TOOLS / "models"
    if not models.exists():
        job.announce("downloading the embedding model in tests/features/search/corpus.py from Hugging Face")
    job.environment["HF_HUB_CACHE"] = str(models)
    pytest(job)


# Ecosystem and packages


def django_atomic(job: Job) -> None:
    job.environment["LIBRARY_ATOMIC"] = "yes"
    pytest(job)


def harnesses(job: Job) -> None:
    job.environment["QUIRE_ORCHESTRATION"] = str(install.python(job, job.directory))
    node_test(job)


def projects(job: Job) -> None:
    # Make mongodb-memory-server use this binary instead of downloading one. To compare, set QUIRE_BIN to a mongod.
    version = re.search(r"db version v(.*)", job.run(QUIRED, "--version"))[1]
    job.environment |= {"MONGOMS_SYSTEM_BINARY": str(QUIRED), "MONGOMS_VERSION": version, "NODE_ENV": "test"}

    express = install.npm_project(
        job,
        job.directory / "mongo_express",
        "mongo-express@1.0.2",
        "7f9e2a6aeecc61b520b3f790263df2a3e38018bb9659f278ddeedba3c15a2941",
    )
    # The manifest of browser bundles, which the tests do not load.
    (express / "build-assets.json").write_text("{}")
    job.check("mongo-express", "node", "../node_modules/mocha/bin/mocha.js", "--timeout=60000", cwd=express)

    loader = install.npm_project(
        job,
        job.directory / "graphql_mongoose_loader",
        "@entria/graphql-mongoose-loader@4.3.2",
        "2a4f9509813c016c00486b8caa7b0399a82c56f96dbd7a7397d2819edd31fb03",
    )
    # Its dependencies call functions that Node.js 23 removed.
    old_node = install.tool(job, "node-22") / "node"
    job.check("graphql-mongoose-loader", old_node, "../node_modules/jest/bin/jest.js", "--ci", cwd=loader)

    use_node_modules(job, TESTS / "ecosystem/harnesses")
    job.check("startup through mongodb-memory-server", "node", "start.js")


def testcontainers(job: Job) -> None:
    if not shutil.which("mvn"):
        job.without("maven", "it builds the Java client")
        return
    shell_modules = use_mongosh(job)
    if not shell_modules:
        return

    install.client(job, job.directory / "java")
    use_node_modules(job, job.directory)
    job.run(job.directory / "image", shell_modules, os.environ["QUIRE_IMAGE"], os.environ["QUIRE_IMAGE_MONGOSH"])

    # Ryuk, which removes leftover containers, is an image that would have to be pulled.
    job.environment |= {"TESTCONTAINERS_RYUK_DISABLED": "true", "TESTCONTAINERS_CHECKS_DISABLE": "true"}
    pytest(job)


def packages(job: Job) -> None:
    job.environment["QUIRE_NODE_MODULES"] = str(install.node_modules(job, NODE_DRIVER))
    pytest(job, "--override-ini", "pythonpath=../deploy/packages/python")
