//! IP address ranges in CIDR notation, for server parameters and authentication restrictions:
//! `{ranges: ["10.0.0.0/8", "::1"]}`.

use quire_bson::Bson;
use std::net::IpAddr;

/// Maximum number of ranges in one list, since each connection is checked against all of them.
const RANGES_MAX: usize = 256;

/// A list of CIDR ranges, each an address and a prefix length.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CidrRanges(Vec<(IpAddr, u32)>);

impl CidrRanges {
    /// Parses a `{ranges: […]}` parameter value, or returns an error message.
    pub fn parse(value: &Bson) -> Result<CidrRanges, String> {
        let document = value.as_document().ok_or_else(|| format!("{value} is not a document"))?;
        if let Some(unknown) = document.keys().find(|key| *key != "ranges") {
            return Err(format!("'{unknown}' is an unknown field"));
        }
        let Some(ranges) = document.get("ranges") else { return Ok(CidrRanges::default()) };
        let ranges = ranges.as_array().ok_or("'ranges' must be an array")?;
        let text = |range: &Bson| range.as_str().map(str::to_owned);
        let texts: Option<Vec<String>> = ranges.iter().map(text).collect();
        CidrRanges::of(
            &texts.ok_or(
                "every entry of 'ranges' must be a string with an IP address or CIDR range",
            )?,
        )
    }

    pub fn of<T: AsRef<str>>(texts: &[T]) -> Result<CidrRanges, String> {
        if texts.len() > RANGES_MAX {
            return Err(format!("at most {RANGES_MAX} address ranges are allowed"));
        }
        let parsed = texts.iter().map(|text| {
            let text = text.as_ref();
            parse(text).ok_or_else(|| format!("'{text}' is not a valid IP address or CIDR range"))
        });
        parsed.collect::<Result<Vec<_>, String>>().map(CidrRanges)
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.0.iter().any(|&(first, bits)| match (first, address) {
            (IpAddr::V4(first), IpAddr::V4(address)) => {
                let differ = first.to_bits() ^ address.to_bits();
                differ.leading_zeros() >= bits
            }
            (IpAddr::V6(first), IpAddr::V6(address)) => {
                let differ = first.to_bits() ^ address.to_bits();
                differ.leading_zeros() >= bits
            }
            _ => false,
        })
    }
}

fn parse(text: &str) -> Option<(IpAddr, u32)> {
    let (address, bits) = match text.split_once('/') {
        Some((address, bits)) => (address, Some(bits)),
        None => (text, None),
    };
    let address: IpAddr = address.parse().ok()?;
    let all = if address.is_ipv4() { 32 } else { 128 };
    let bits = bits.map_or(Some(all), |bits| bits.parse().ok())?;
    (bits <= all).then_some((address, bits))
}

#[cfg(test)]
mod tests {
    use super::CidrRanges;
    use quire_bson::{Bson, doc};

    fn ranges(texts: &[&str]) -> Result<CidrRanges, String> {
        let texts: Vec<Bson> = texts.iter().map(|text| Bson::from(*text)).collect();
        CidrRanges::parse(&Bson::from(doc! { "ranges": texts }))
    }

    #[test]
    fn address_matches_by_prefix() {
        let table = [
            ("10.0.0.0/8", "10.200.3.4", true),
            ("10.0.0.0/8", "11.0.0.1", false),
            ("192.168.1.7", "192.168.1.7", true),
            ("192.168.1.7", "192.168.1.8", false),
            ("0.0.0.0/0", "1.2.3.4", true),
            ("0.0.0.0/0", "::1", false),
            ("::1", "::1", true),
            ("fd00::/8", "fdff::1", true),
            ("127.0.0.1", "::ffff:127.0.0.1", true),
        ];
        for (range, address, inside) in table {
            let found = ranges(&[range]).unwrap().contains(address.parse().unwrap());
            assert_eq!(found, inside, "{address} in {range}");
        }
        assert!(!CidrRanges::default().contains("::1".parse().unwrap()));
    }

    #[test]
    fn invalid_ranges_are_rejected() {
        for wrong in ["10.0.0.0/33", "10.0.0/8", "/tmp/mongodb-27017.sock", "::1/129", "host"] {
            assert!(ranges(&[wrong]).is_err(), "{wrong}");
        }
        for wrong in [doc! { "range": [] }, doc! { "ranges": "::1" }, doc! { "ranges": [1] }] {
            assert!(CidrRanges::parse(&Bson::from(wrong.clone())).is_err(), "{wrong}");
        }
        assert!(ranges(&["::1"; 257]).is_err());
        assert_eq!(CidrRanges::parse(&Bson::from(doc! {})), Ok(CidrRanges::default()));
    }
}
