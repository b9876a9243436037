//! Reads certificates, private keys and CRLs from PEM files.
//!
//! Errors name the file and the problem, and never include file contents.

use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::der::SecretDocument;
use quire_config::{PemFile, SecretText};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, PrivatePkcs8KeyDer,
};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// The size limit for a PEM file, far larger than any CA bundle.
const FILE_BYTES_MAX: u64 = 16 << 20;

const SYSTEM_CA_BUNDLES: &[&str] = &[
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

const ENCRYPTED_KEY_MARKERS: (&str, &str) =
    ("-----BEGIN ENCRYPTED PRIVATE KEY-----", "-----END ENCRYPTED PRIVATE KEY-----");

/// The header that marks a key in the legacy (pre-PKCS#8) encrypted PEM format.
const LEGACY_ENCRYPTION_HEADER: &str = "Proc-Type: 4,ENCRYPTED";

/// A certificate chain, leaf first, and its private key.
pub(super) type CertifiedParts = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

pub(super) fn certificate_and_key(file: &PemFile) -> Result<CertifiedParts, String> {
    let path = &file.path;
    let bytes = read(path)?;
    let certificates = certificates_in(&bytes, path)?;
    let text = std::str::from_utf8(&bytes)
        .map_err(|_| unusable(path, "the file is not valid UTF-8 text"))?;
    let key = private_key(text, file.password.as_ref()).map_err(|why| unusable(path, &why))?;
    Ok((certificates, key))
}

/// Reads all certificates in a file. Fails if there are none.
pub(super) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    certificates_in(&read(path)?, path)
}

/// Reads the system's trusted CA certificates.
pub(super) fn system_authorities() -> Result<Vec<CertificateDer<'static>>, String> {
    let named = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    let mut candidates = named.into_iter().chain(SYSTEM_CA_BUNDLES.iter().map(PathBuf::from));
    let found = candidates.find(|bundle| bundle.is_file());
    let bundle = found.ok_or("no system CA bundle was found; set SSL_CERT_FILE")?;
    certificates(&bundle)
}

pub(super) fn revocations(
    path: &Path,
) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
    let bytes = read(path)?;
    let lists: Result<Vec<_>, _> = CertificateRevocationListDer::pem_slice_iter(&bytes).collect();
    match lists {
        Ok(lists) if lists.is_empty() => {
            Err(unusable(path, "the file contains no certificate revocation list"))
        }
        Ok(lists) => Ok(lists),
        Err(error) => Err(unusable(path, &error.to_string())),
    }
}

pub(super) fn unusable(path: &Path, why: &str) -> String {
    format!("cannot use {}: {why}", path.display())
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, String> {
    let mut bytes = Zeroizing::new(Vec::new());
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| unusable(path, &error.to_string()))?;
    Ok(bytes)
}

fn certificates_in(bytes: &[u8], path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(bytes).collect();
    match certificates {
        Ok(certificates) if certificates.is_empty() => {
            Err(unusable(path, "the file contains no certificate"))
        }
        Ok(certificates) => Ok(certificates),
        // Omit the parser's error, which could quote part of a private key.
        Err(_) => Err(unusable(path, "the file contains invalid PEM data")),
    }
}

fn private_key(
    text: &str,
    password: Option<&SecretText>,
) -> Result<PrivateKeyDer<'static>, String> {
    if let Some(encrypted) = section(text, ENCRYPTED_KEY_MARKERS) {
        let password = password.ok_or("the private key is encrypted, but no password was given")?;
        return decrypt_key(encrypted, password);
    }
    if text.contains(LEGACY_ENCRYPTION_HEADER) {
        return Err(
            "the private key uses the legacy PEM encryption; convert it with 'openssl pkcs8 \
             -topk8'"
                .to_owned(),
        );
    }
    PrivateKeyDer::from_pem_slice(text.as_bytes())
        .map_err(|_| "the file contains no private key".to_owned())
}

fn decrypt_key(encrypted: &str, password: &SecretText) -> Result<PrivateKeyDer<'static>, String> {
    let (_, encrypted) = SecretDocument::from_pem(encrypted)
        .map_err(|_| "the private key is not valid PEM".to_owned())?;
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(encrypted.as_bytes())
        .map_err(|_| "unsupported private key encryption".to_owned())?;
    let decrypted = encrypted.decrypt(password.reveal());
    let decrypted = decrypted
        .map_err(|_| "failed to decrypt the private key; check the password".to_owned())?;
    Ok(PrivatePkcs8KeyDer::from(decrypted.as_bytes().to_vec()).into())
}

fn section<'a>(text: &'a str, (begin, end): (&str, &str)) -> Option<&'a str> {
    let from = text.find(begin)?;
    let rest = text.get(from..)?;
    let to = rest.find(end)?.checked_add(end.len())?;
    rest.get(..to)
}

#[cfg(test)]
mod tests {
    use super::private_key;
    use quire_config::SecretText;
    use rustls::crypto::aws_lc_rs::sign::any_ecdsa_type;

    /// A PKCS#8 key encrypted by OpenSSL with the password "open-sesame".
    const ENCRYPTED_KEY: &str = "\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHsMFcGCSqGSIb3DQEFDTBKMCkGCSqGSIb3DQEFDDAcBAiqtvgPXag/lQICCAAw
DAYIKoZIhvcNAgkFADAdBglghkgBZQMEASoEEAZFS3JGolpZh5ix56P7MGoEgZC9
3utvaSXMIetNFSX4nKzcRrVTTHnW7oRrvh16jVFrZ4/kQIFi43fBPCkcQVsvkkTm
/G7uMTLQWbLnkZu+oB1n5VC9c3D089g1PUctroLosKdOrNYu04lzjEKHfgX52kNz
EigvWOIsG67ex2emYniL0v+0MdI+7w2nCch1Ijpsj5mgVRsBwHFUTj0iN/NuuPU=
-----END ENCRYPTED PRIVATE KEY-----
";

    #[test]
    fn encrypted_key_requires_correct_password() {
        let decrypt_key = |password: Option<&str>| {
            let password = password.map(|password| SecretText::new(password.to_owned()));
            private_key(ENCRYPTED_KEY, password.as_ref())
        };
        assert!(any_ecdsa_type(&decrypt_key(Some("open-sesame")).expect("opened")).is_ok());
        assert!(
            decrypt_key(Some("sesame"))
                .expect_err("closed")
                .contains("failed to decrypt the private key")
        );
        assert!(decrypt_key(None).expect_err("closed").contains("no password was given"));
    }
}
