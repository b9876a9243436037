//! JWT validation tests, using keys generated for these tests only.

use super::{TokenClaims, TokenError, TokenKeys, TokenOrigin, TokenRules};

const MODULUS: &str = concat!(
    "tF8rBjEMT9mRuY0glIwWl8DvxEebirKWc7SbSY7V40PAERMJ4YKLNjPlBJMR2DWpPfw39k9KOrqgKRCvOjeHh8",
    "WRuXeczxvUnvX6cYn4Bj54SnvIk1W2A1YVJV85FGtOdasIql3sZTjfYbTCayUJTuPQ3TyTea7RCCOJkqg5yaso",
    "GPGmOlpn8jttlRLKNhefsbkwy9wtQg5-97TXh7bsSNcYHwlahojq95xrvNBJS2RzPIhvY6YzcqkVWv_7XGihyk",
    "4YnN2dIw_jRKUJ1M_EZLT9Fc_2RKEwqqhSQW8q1bTXSl3N1b9e_-jUkeb8pwLlsd7h3UBuI3auxQpWwL5hSQ",
);

const X: &str = "OQj9xGPKSD3d_54oOLo927sWrLfnH_fTOp9TqhFQvDE";
const Y: &str = "Rm9E6-gJDeBRS9fnGTa70EEOFl-6bwQvwsMtHkZz7Dw";

/// A test JWT with header `{"alg":"RS256","kid":"r"}`, issuer `https://id.example`, audiences `db`
/// and `web`, and subject `ada`.
const RS256_TOKEN: &str = concat!(
    "eyJhbGciOiJSUzI1NiIsImtpZCI6InIifQ.eyJpc3MiOiJodHRwczovL2lkLmV4YW1wbGUiLCJhdWQiOlsiZGI",
    "iLCJ3ZWIiXSwic3ViIjoiYWRhIiwiZ3JvdXBzIjpbImRldiIsIm9wcyJdLCJleHAiOjIwMDAwMDAwMDAsIm5iZ",
    "iI6MTAwMDAwMDAwMH0.c_Pxxla0wIvBEgvEMKSJf2LJnGwhZPvk4zbr6hg0cXQxOPqfHVWSak5xoLfwjbCU7wY",
    "MFCgXlUat4cClgwWa9Sw2C6Yb16RAocVjhTxLRHOJeGPaCr2bdcBh6jSkMNrXgEE_c8i7oUQmkVPWkbH6nYj5i",
    "5P7y80eGIjrk8RCmeoEqZuiXGK4O9v3AomEemQoJf8_BB8ilDB1YP9j4G39TBhUgPxNfoLYEcSSC15gR0pea9p",
    "dWb1lFBsDLxUFwGlec-k1osFD6EfngN1xiNP_T9_RRar-K19ucFzNlAURb_DmOS4twJwNzmURuFBAiViK7RWDM",
    "RuxgKzRb-nGhh3suQ",
);

/// The claims of the RS256 token, signed with ES256 and key `e`.
const ES256_TOKEN: &str = concat!(
    "eyJhbGciOiJFUzI1NiIsImtpZCI6ImUifQ.eyJpc3MiOiJodHRwczovL2lkLmV4YW1wbGUiLCJhdWQiOlsiZGI",
    "iLCJ3ZWIiXSwic3ViIjoiYWRhIiwiZ3JvdXBzIjpbImRldiIsIm9wcyJdLCJleHAiOjIwMDAwMDAwMDAsIm5iZ",
    "iI6MTAwMDAwMDAwMH0.FA4ls1Bpvls1FQPrALWxcMkT_sVUs1ZcScU-0K1vkw8jsu8WNvVRO3yymUE3bK_P49L",
    "xPMLGAfp_JjVfFeVHsA",
);

const PS256_TOKEN: &str = concat!(
    "eyJhbGciOiJQUzI1NiIsImtpZCI6InIyIn0.eyJpc3MiOiJodHRwczovL2lkLmV4YW1wbGUiLCJhdWQiOlsiZG",
    "IiLCJ3ZWIiXSwic3ViIjoiYWRhIiwiZ3JvdXBzIjpbImRldiIsIm9wcyJdLCJleHAiOjIwMDAwMDAwMDAsIm5i",
    "ZiI6MTAwMDAwMDAwMH0.qCBBA0a-8jIwkDYKv6UJ61OlriidVEuU_Z8ZjM8_Gg3jwSOphS0vGP0ZJ2GdkdyEtx",
    "_lCBkLeth1wn84ml16tMIeRAEWXrApnb6IonKkK59sWnkByblAChBeQrs4bzVSi2RqZdaZRybEYC6L18SFY8F5",
    "zWrtfBOIuf6Ppyj4akKjG8MOMj48glYOyxdZ6tVDwqfNslhPMqLA1qv6SZwbsWPBhOd1VTFp1tACnWksGqaA7k",
    "-FGbGvrsrYq6yBOU_U_LsAF0kgQepiXYo3UINwfbbabxZmc-arl4ArB233nXmYyyHENhx6zZeJWjVuD5RK5HWR",
    "vsViIrnJy3GTfdfGxQ",
);

const RULES: TokenRules<'_> =
    TokenRules { issuer: "https://id.example", audience: "db", now: 1_500_000_000 };

fn key_set(id_of_rsa: &str) -> TokenKeys {
    let text = format!(
        r#"{{"keys":[
            {{"kty":"oct","kid":"o","k":"AAAA"}},
            {{"kty":"RSA","kid":"{id_of_rsa}","use":"sig","n":"{MODULUS}","e":"AQAB"}},
            {{"kty":"EC","kid":"e","crv":"P-256","x":"{X}","y":"{Y}"}}
        ]}}"#
    );
    TokenKeys::read(&text).unwrap()
}

#[test]
fn validly_signed_token_is_accepted() {
    for (token, id) in [(RS256_TOKEN, "r"), (ES256_TOKEN, "r"), (PS256_TOKEN, "r2")] {
        let claims = TokenClaims::read(token, &key_set(id), &RULES).unwrap();
        assert_eq!(claims.text("sub"), Some("ada"));
        assert_eq!(claims.texts("groups"), Some(vec!["dev", "ops"]));
        assert_eq!(claims.texts("sub"), Some(vec!["ada"]));
        assert_eq!((claims.text("groups"), claims.texts("none")), (None, None));
        assert_eq!(claims.expires, 2_000_000_000);
    }
}

#[test]
fn origin_is_parsed_without_verification() {
    let origin = TokenOrigin::read(RS256_TOKEN).unwrap();
    let key = Some("r".to_owned());
    let audience = vec!["db".to_owned(), "web".to_owned()];
    assert_eq!(origin, TokenOrigin { issuer: "https://id.example".to_owned(), audience, key });
    let keys = key_set("r");
    assert!(keys.has(Some("r")) && keys.has(None) && !keys.has(Some("r2")));
    assert!(!keys.has(Some("o")) && !TokenKeys::default().has(None));
    for none in ["", "a.b", "e30.e30.", "a.b.c"] {
        assert_eq!(TokenOrigin::read(none), None, "{none}");
    }
}

#[test]
fn invalid_tokens_are_rejected() {
    let read = |token: &str, rules: TokenRules<'_>| {
        TokenClaims::read(token, &key_set("r"), &rules).unwrap_err()
    };
    for (rules, fault) in [
        (TokenRules { issuer: "https://id.example/", ..RULES }, TokenError::Issuer),
        (TokenRules { audience: "d", ..RULES }, TokenError::Audience),
        (TokenRules { now: 2_000_000_000, ..RULES }, TokenError::Time),
        (TokenRules { now: 999_999_999, ..RULES }, TokenError::Time),
    ] {
        assert_eq!(read(RS256_TOKEN, rules), fault, "{rules:?}");
    }
    assert_eq!(read(PS256_TOKEN, RULES), TokenError::UnknownKey);
    let (signed, signature) = RS256_TOKEN.rsplit_once('.').unwrap();
    let (header, claims) = signed.split_once('.').unwrap();
    let none = "eyJhbGciOiJub25lIn0";
    let (_, of_curve) = ES256_TOKEN.rsplit_once('.').unwrap();
    for (token, fault) in [
        (String::new(), TokenError::Malformed),
        (signed.to_owned(), TokenError::Malformed),
        (format!("{signed}.{of_curve}"), TokenError::Signature),
        (format!("{signed}."), TokenError::Signature),
        (format!("{header}.e30.{signature}"), TokenError::Signature),
        (format!("{none}.{claims}."), TokenError::Algorithm),
        (format!("{none}.{claims}.{signature}"), TokenError::Algorithm),
        ("a".repeat(1 << 20), TokenError::Malformed),
    ] {
        assert_eq!(read(&token, RULES), fault, "{token}");
    }
    assert_eq!(TokenKeys::read("{}"), None);
}

#[test]
fn key_parameters_round_trip() {
    let reported: Vec<_> = key_set("r").fields().collect();
    let owned = |fields: &[(&'static str, &str)]| -> Vec<(&'static str, String)> {
        fields.iter().map(|(name, value)| (*name, (*value).to_owned())).collect()
    };
    let of_rsa = owned(&[("kid", "r"), ("kty", "RSA"), ("n", MODULUS), ("e", "AQAB")]);
    let of_curve = owned(&[("kid", "e"), ("kty", "EC"), ("crv", "P-256"), ("x", X), ("y", Y)]);
    assert_eq!(reported, [of_rsa, of_curve]);
}
