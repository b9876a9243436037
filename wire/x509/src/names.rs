//! X.509 distinguished names, formatted as MongoDB user names.
//!
//! The format is RFC 2253, with the last attribute first: `CN=client,OU=Drivers,O=MDB`.

use der::asn1::{AnyRef, BmpString};
use der::{Tag, Tagged};
use std::fmt::Write as _;
use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::name::Name;

/// The subject or issuer of a certificate, with attributes in certificate order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DistinguishedName {
    /// The relative distinguished names, usually with one attribute each.
    rdns: Vec<Vec<NameAttribute>>,
}

/// One attribute of a distinguished name, such as `CN=client`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameAttribute {
    /// The attribute's short name, such as `CN`, or its dotted OID if it has none.
    pub name: String,
    pub value: String,
}

/// Attribute OIDs and their OpenSSL short names, which MongoDB also uses.
const NAMES: &[(&str, &str)] = &[
    ("2.5.4.3", "CN"),
    ("2.5.4.4", "SN"),
    ("2.5.4.5", "serialNumber"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "street"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("2.5.4.12", "title"),
    ("2.5.4.13", "description"),
    ("2.5.4.17", "postalCode"),
    ("2.5.4.41", "name"),
    ("2.5.4.42", "GN"),
    ("2.5.4.43", "initials"),
    ("2.5.4.46", "dnQualifier"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("1.2.840.113549.1.9.1", "emailAddress"),
];

/// Characters that are escaped with a backslash at any position.
const ESCAPED: &[char] = &[',', '+', '"', '\\', '<', '>', ';'];

impl DistinguishedName {
    /// Converts a parsed distinguished name. Returns `None` if an attribute is not a string.
    pub(crate) fn read(name: &Name) -> Option<DistinguishedName> {
        let rdns = name.iter_rdn().map(|rdn| rdn.iter().map(attribute).collect());
        Some(DistinguishedName { rdns: rdns.collect::<Option<_>>()? })
    }

    pub fn attributes(&self) -> impl Iterator<Item = &NameAttribute> {
        self.rdns.iter().flatten()
    }

    /// Returns the last value of the attribute `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self.attributes().filter(|attribute| attribute.name == name).last()?;
        Some(&found.value)
    }

    /// Formats the name as MongoDB does (RFC 2253).
    pub fn text(&self) -> String {
        let mut text = String::new();
        for rdn in self.rdns.iter().rev() {
            for (n, attribute) in rdn.iter().enumerate() {
                if !text.is_empty() {
                    text.push(if n == 0 { ',' } else { '+' });
                }
                text.push_str(&attribute.name);
                text.push('=');
                push_escaped(&mut text, &attribute.value);
            }
        }
        text
    }
}

fn attribute(parsed: &AttributeTypeAndValue) -> Option<NameAttribute> {
    let (id, value) = (parsed.oid.to_string(), text_of(parsed.value.to_ref())?);
    let known = NAMES.iter().find(|(known, _)| *known == id);
    Some(NameAttribute { name: known.map_or(id, |(_, name)| (*name).to_owned()), value })
}

/// Decodes the ASN.1 string types that occur in names.
pub(crate) fn text_of(value: AnyRef<'_>) -> Option<String> {
    match value.tag() {
        // The character sets are not enforced: real certificates have `*` or `_` in a PrintableString.
        Tag::Utf8String
        | Tag::NumericString
        | Tag::PrintableString
        | Tag::Ia5String
        | Tag::VisibleString => String::from_utf8(value.value().to_vec()).ok(),
        // In practice a TeletexString holds Latin-1, which is also how OpenSSL reads it.
        Tag::TeletexString => Some(value.value().iter().copied().map(char::from).collect()),
        Tag::BmpString => Some(value.decode_as::<BmpString>().ok()?.to_string()),
        _ => None,
    }
}

fn push_escaped(text: &mut String, value: &str) {
    let last = value.chars().count().saturating_sub(1);
    for (n, letter) in value.chars().enumerate() {
        let is_edge = letter == ' ' && (n == 0 || n == last) || letter == '#' && n == 0;
        if letter.is_ascii() && !letter.is_control() {
            if is_edge || ESCAPED.contains(&letter) {
                text.push('\\');
            }
            text.push(letter);
            continue;
        }
        for byte in letter.encode_utf8(&mut [0; 4]).bytes() {
            let _ = write!(text, "\\{byte:02X}");
        }
    }
}
