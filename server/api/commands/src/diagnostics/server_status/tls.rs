//! The TLS sections of `serverStatus`: `security` and `transportSecurity`.

use super::saturating_i64;
use quire_bson::{DocBuilder, RawValue};
use quire_server_state::Context;

pub(super) const SECURITY: &str = "security";
pub(super) const VERSIONS: &str = "transportSecurity";

pub(super) fn security(b: &mut DocBuilder, context: &Context<'_>) {
    let Some(tls) = context.server.host().tls() else { return };
    let status = tls.status();
    b.append_str("SSLServerSubjectName", &status.subject);
    b.append_bool("SSLServerHasCertificateAuthority", status.has_trusted_cas);
    b.append("SSLServerCertificateExpirationDate", RawValue::DateTime(status.expires_millis));
}

/// Appends connection counts by TLS version since startup. TLS 1.0 and 1.1 are never accepted.
pub(super) fn versions(b: &mut DocBuilder, context: &Context<'_>) {
    let Some(tls) = context.server.host().tls() else { return };
    let [with_1_2, with_1_3] = tls.status().connections;
    for (version, count) in [("1.0", 0), ("1.1", 0), ("1.2", with_1_2), ("1.3", with_1_3)] {
        b.append_i64(version, saturating_i64(count));
    }
    b.append_i64("unknown", 0);
}
