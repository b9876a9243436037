use crate::{CertificateRole, OcspRequest, OcspResponse, OcspStatus, X509Certificate};
use der::asn1::AnyRef;
use der::{Decode, Encode, Tag};
use rcgen::{
    CertificateParams, CustomExtension, DistinguishedName, DnType, Issuer, KeyPair, SerialNumber,
    date_time_ymd,
};

const ROLES: &[u8] =
    b"\x31\x2b\x30\x0f\x0c\x06backup\x0c\x05admin\x30\x18\x0c\x0freadAnyDatabase\x0c\x05admin";

fn params(subject: &[(DnType, &str)]) -> CertificateParams {
    let mut params = CertificateParams::new(["db.example".to_owned()]).unwrap();
    params.distinguished_name = DistinguishedName::new();
    for (kind, value) in subject {
        params.distinguished_name.push(kind.clone(), *value);
    }
    params
}

fn signed(params: &CertificateParams) -> Vec<u8> {
    params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
}

fn subject_of(subject: &[(DnType, &str)]) -> String {
    let bytes = signed(&params(subject));
    X509Certificate::read(&bytes).unwrap().subject().unwrap().text()
}

#[test]
fn subject_is_formatted_as_user_name() {
    let subject = [
        (DnType::CountryName, "US"),
        (DnType::StateOrProvinceName, "New York"),
        (DnType::LocalityName, "New York City"),
        (DnType::OrganizationName, "MongoDB"),
        (DnType::OrganizationalUnitName, "Kernel Users"),
        (DnType::CommonName, "Kernel Client Peer Role"),
    ];
    assert_eq!(
        subject_of(&subject),
        "CN=Kernel Client Peer Role,OU=Kernel Users,O=MongoDB,L=New York City,ST=New York,C=US"
    );
    let strange = DnType::from_oid(&[1, 2, 3, 56]);
    for (kind, value, text) in [
        (DnType::CommonName, "Value,Rando", r"CN=Value\,Rando"),
        (DnType::CommonName, r#"a+b"c\d<e>f;g"#, r#"CN=a\+b\"c\\d\<e\>f\;g"#),
        (DnType::CommonName, "#x", r"CN=\#x"),
        (DnType::CommonName, " x ", r"CN=\ x\ "),
        (DnType::CommonName, "\u{fc}", r"CN=\C3\BC"),
        (DnType::CommonName, "a\nb", r"CN=a\0Ab"),
        (strange, "RandoValue", "1.2.3.56=RandoValue"),
    ] {
        assert_eq!(subject_of(&[(kind, value)]), text);
    }
}

#[test]
fn oversized_oid_arc_is_not_truncated_to_known_attribute() {
    let common_name_modulo_u32 = DnType::from_oid(&[2, 5, 4, (1 << 32) + 3]);
    let bytes = signed(&params(&[(common_name_modulo_u32, "root")]));
    let subject = X509Certificate::read(&bytes).and_then(|certificate| certificate.subject());
    assert_eq!(subject.as_ref().and_then(|subject| subject.get("CN")), None);
}

#[test]
fn parses_roles_names_and_validity() {
    let mut with = params(&[(DnType::CommonName, "db")]);
    let id = [1, 3, 6, 1, 4, 1, 34601, 2, 1, 1];
    with.custom_extensions = vec![CustomExtension::from_oid_content(&id, ROLES.to_vec())];
    (with.not_before, with.not_after) = (date_time_ymd(2026, 3, 1), date_time_ymd(2050, 1, 1));
    let bytes = signed(&with);
    let read = X509Certificate::read(&bytes).unwrap();
    let role = |role: &str| CertificateRole { role: role.to_owned(), database: "admin".to_owned() };
    assert_eq!(read.roles(), Some(vec![role("backup"), role("readAnyDatabase")]));
    assert!(read.has_alternative_names() && read.may_be_signed_by(&read));
    assert_eq!(read.validity, (1_772_323_200_000, 2_524_608_000_000));
    assert_eq!(read.subject().unwrap().get("CN"), Some("db"));
    assert_eq!(read.ocsp_responder(), None);

    let plain = signed(&CertificateParams::default());
    let plain = X509Certificate::read(&plain).unwrap();
    assert!(plain.roles().is_none() && !plain.has_alternative_names());
}

#[test]
fn corrupt_certificates_do_not_panic() {
    let bytes = signed(&params(&[(DnType::CommonName, "db")]));
    for cut in 0..bytes.len() {
        assert!(X509Certificate::read(&bytes[..cut]).is_none(), "{cut}");
    }
    for offset in 0..bytes.len() {
        for value in [0, 0x7f, 0x80, 0x84, 0xff] {
            let mut other = bytes.clone();
            other[offset] = value;
            let Some(read) = X509Certificate::read(&other) else { continue };
            let _ = (read.subject(), read.roles(), read.ocsp_responder());
        }
    }
}

fn value(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    AnyRef::new(Tag::from_der(&[tag]).unwrap(), &parts.concat()).unwrap().to_der().unwrap()
}

const SEQUENCE: u8 = 0x30;

#[test]
fn names_keep_legacy_string_types_and_multi_valued_rdns() {
    let attribute = |id, tag, text| value(SEQUENCE, &[&[6, 3, 0x55, 4, id], &value(tag, &[text])]);
    let rdns = [
        value(0x31, &[&attribute(10, 0x14, b"\xfc")]),
        value(0x31, &[&attribute(11, 0x1e, b"\0\xfc\0b"), &attribute(3, 0x13, b"*.a_b")]),
    ];
    let name = Decode::from_der(&value(SEQUENCE, &[&rdns.concat()])).unwrap();
    let name = crate::DistinguishedName::read(&name).unwrap();
    assert_eq!(name.text(), r"OU=\C3\BCb+CN=*.a_b,O=\C3\BC");
}

#[test]
fn ocsp_responder_is_read_from_authority_information_access() {
    let access = |method, url| {
        value(SEQUENCE, &[&[6, 8, 0x2b, 6, 1, 5, 5, 7, 0x30, method], &value(0x86, &[url])])
    };
    let methods = value(SEQUENCE, &[&access(2, b"http://issuer"), &access(1, b"http://ocsp")]);
    let mut with = params(&[(DnType::CommonName, "db")]);
    let id = [1, 3, 6, 1, 5, 5, 7, 1, 1];
    with.custom_extensions = vec![CustomExtension::from_oid_content(&id, methods)];
    let responder = X509Certificate::read(&signed(&with)).unwrap().ocsp_responder();
    assert_eq!(responder.as_deref(), Some("http://ocsp"));
}

fn ocsp_response(request: &OcspRequest, status: &[u8], until: Option<&str>) -> Vec<u8> {
    let mut id = request.bytes.as_slice();
    for _ in 0..4 {
        id = AnyRef::from_der(id).unwrap().value();
    }
    let time = |text: &str| value(0x18, &[text.as_bytes()]);
    let until = until.map(|until| value(0xa0, &[&time(until)])).unwrap_or_default();
    let single = value(SEQUENCE, &[id, status, &time("20260101000000Z"), &until]);
    let responder = value(0xa2, &[&value(4, &[&[7; 20]])]);
    let answers = value(SEQUENCE, &[&single]);
    let data = value(SEQUENCE, &[&responder, &time("20260101000000Z"), &answers]);
    let basic = value(SEQUENCE, &[&data]);
    let kind = value(6, &[&[0x2b, 6, 1, 5, 5, 7, 0x30, 1, 1]]);
    let typed = value(SEQUENCE, &[&kind, &value(4, &[&basic])]);
    value(SEQUENCE, &[&value(0x0a, &[&[0]]), &value(0xa0, &[&typed])])
}

#[test]
fn ocsp_response_is_matched_to_request() {
    let (authority_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let of_authority = params(&[(DnType::CommonName, "authority")]);
    let authority = of_authority.self_signed(&authority_key).unwrap();
    let issuer = Issuer::new(of_authority, authority_key);
    let certificate = |serial: u8| {
        let mut own = params(&[(DnType::CommonName, "db")]);
        own.serial_number = Some(SerialNumber::from_slice(&[serial]));
        own.signed_by(&key, &issuer).unwrap()
    };
    let (own, other) = (certificate(5), certificate(6));
    let read = |bytes| X509Certificate::read(bytes).unwrap();
    let (own, other, authority) = (read(own.der()), read(other.der()), read(authority.der()));
    assert!(own.may_be_signed_by(&authority) && !authority.may_be_signed_by(&own));
    let request = OcspRequest::new(&own, &authority).unwrap();

    let next_update = Some(1_798_761_600_000);
    for (status, expected) in [
        (&[0x80, 0][..], OcspStatus::Good),
        (&[0xa1, 0], OcspStatus::Revoked),
        (&[0x82, 0], OcspStatus::Unknown),
    ] {
        let response = ocsp_response(&request, status, Some("20270101000000Z"));
        let expected = OcspResponse { status: expected, next_update };
        assert_eq!(request.parse_response(&response), Some(expected));
    }
    let open = ocsp_response(&request, &[0x80, 0], None);
    assert_eq!(request.parse_response(&open).unwrap().next_update, None);
    assert_eq!(OcspRequest::new(&other, &authority).unwrap().parse_response(&open), None);
    for cut in 0..open.len() {
        assert_eq!(request.parse_response(&open[..cut]), None);
    }
}
