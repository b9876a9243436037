//! MongoDB server parameters that have no effect in Quire.
//!
//! Test harnesses and hardened configurations commonly set them. They are accepted so that startup
//! succeeds, and logged with a warning.

const PREFIXES: &[&str] = &[
    "diagnosticDataCollection",
    "flowControl",
    "initialSync",
    "internalPipeline",
    "internalQuery",
    "internalDocumentSource",
    "oplogFetcher",
    "replBatchLimit",
    "tcmalloc",
    "ttlIndexDelete",
    "wiredTiger",
];

const NAMES: &[&str] = &[
    "disableJavaScriptJIT",
    "disableNonTLSConnectionLogging",
    "enableFlowControl",
    "heapProfilingEnabled",
    "journalCommitInterval",
    "numInitialSyncAttempts",
    "numInitialSyncConnectAttempts",
    "orphanCleanupDelaySecs",
    "replWriterThreadCount",
    "skipShardingConfigurationChecks",
    "storageEngineConcurrentReadTransactions",
    "storageEngineConcurrentWriteTransactions",
    "suppressNoTLSPeerCertificateWarning",
    "syncdelay",
    "tlsOCSPStaplingTimeoutSecs",
    "tlsOCSPVerifyTimeoutSecs",
    "tlsX509ExpirationWarningThresholdDays",
    "traceExceptions",
    "ttlMonitorBatchDeletes",
    "watchdogPeriodSeconds",
];

pub(super) fn is_known(name: &str) -> bool {
    NAMES.binary_search(&name).is_ok() || PREFIXES.iter().any(|family| name.starts_with(family))
}

pub(super) fn warning(name: &str) -> String {
    format!("The server parameter '{name}' has no effect on this server")
}

#[cfg(test)]
mod tests {
    use super::{NAMES, is_known};

    #[test]
    fn names_are_sorted() {
        assert!(NAMES.windows(2).all(|pair| pair[0] < pair[1]));
        assert!(is_known("internalQueryMaxBlockingSortMemoryUsageBytes"));
        assert!(!is_known("internal") && !is_known("noSuchParameter"));
    }
}
