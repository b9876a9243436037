//! A certificate authority for tests, which signs any certificate. Panics on error.

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName,
    DnType, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    RevokedCertParams, SerialNumber, date_time_ymd,
};

/// A newly generated, self-signed test CA.
pub struct TestAuthority {
    issuer: Issuer<'static, KeyPair>,
    pub pem: String,
}

#[derive(Clone, Copy, Debug)]
pub struct TestSubject<'a> {
    pub name: &'a str,
    pub organisation: &'a str,
    /// Host names and IP addresses; empty for a client certificate.
    pub hosts: &'a [&'a str],
    pub serial: u8,
    pub expiry_year: i32,
}

impl Default for TestSubject<'_> {
    fn default() -> Self {
        let hosts = &["localhost", "127.0.0.1"];
        TestSubject { name: "db", organisation: "Quire", hosts, serial: 2, expiry_year: 2100 }
    }
}

impl TestSubject<'_> {
    fn params(&self) -> CertificateParams {
        let hosts: Vec<String> = self.hosts.iter().map(|host| (*host).to_owned()).collect();
        let mut params = CertificateParams::new(hosts).expect("invalid host names");
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, self.organisation);
        params.distinguished_name.push(DnType::CommonName, self.name);
        params.serial_number = Some(SerialNumber::from_slice(&[self.serial]));
        params.not_after = date_time_ymd(self.expiry_year, 12, 31);
        params
    }

    /// Returns a self-signed certificate and its private key, in PEM.
    pub fn self_signed_pem(&self) -> String {
        let key = new_key();
        let mut params = self.params();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.self_signed(&key).expect("signed").pem() + &key.serialize_pem()
    }
}

impl TestAuthority {
    pub fn new(name: &str) -> TestAuthority {
        let key = new_key();
        let mut params = TestSubject { name, hosts: &[], ..TestSubject::default() }.params();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let pem = params.self_signed(&key).expect("signed").pem();
        TestAuthority { issuer: Issuer::new(params, key), pem }
    }

    pub fn certify(&self, subject: &TestSubject<'_>) -> String {
        let key = new_key();
        let certificate = subject.params().signed_by(&key, &self.issuer).expect("signed");
        certificate.pem() + &key.serialize_pem()
    }

    pub fn revoke(&self, serials: &[u8]) -> String {
        let revoked = |serial: &u8| RevokedCertParams {
            serial_number: SerialNumber::from_slice(&[*serial]),
            revocation_time: date_time_ymd(2026, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2026, 1, 1),
            next_update: date_time_ymd(2100, 1, 1),
            crl_number: SerialNumber::from_slice(&[1]),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).expect("signed").pem().expect("text")
    }
}

/// Generates a P-256 key. The library's default, P-384, would double the cost of a handshake.
fn new_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("key generation failed")
}
