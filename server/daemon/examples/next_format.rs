//! Stands in for the next release in the upgrade tests: `quired` with one more format version.

fn main() -> std::process::ExitCode {
    quire_documents::FormatVersion::support_next();
    quired::main()
}
