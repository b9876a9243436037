//! Parsing of `--replSet`, `--replSetInitiate` and `--advertise`. Does no name resolution or
//! network I/O.

use std::fmt;
use std::net::Ipv6Addr;

const DEFAULT_PORT: u16 = 27017;

/// The replica set that this server belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaSetSetting {
    pub name: String,
    /// Seed members to ask for the replica set configuration, in order and without duplicates.
    pub seeds: Vec<SeedAddress>,
    /// The hosts with which to initiate the replica set automatically; the first host performs the
    /// initiation. Empty if an operator initiates the set.
    pub initiate: Vec<SeedAddress>,
    /// Whether the replica set may restart although all its data directories are copies.
    pub restart_from_copy: bool,
}

/// The host and port of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeedAddress {
    /// A lower-case host name or an IP address (IPv6 without brackets).
    pub host: String,
    pub port: u16,
}

/// How a server started without `--replSet` presents itself to clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SingleNodeMode {
    /// Appear as a MongoDB standalone and reject features that require a replica set.
    Standalone,
    /// No mode was configured. The server appears either as a standalone or as a single-node
    /// replica set, depending on how clients can reach it.
    Auto,
    /// Appear as a standalone, but still support replica set features. Clients keep using the
    /// address they connected to.
    Unadvertised,
    /// Appear as a single-node replica set with this address and optional name.
    Advertised { set: Option<String>, address: SeedAddress },
}

impl SingleNodeMode {
    /// Parses `none`, `host:port` or `name/host:port`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text == "none" {
            return Ok(Self::Unadvertised);
        }
        let Some((_, address)) = text.split_once('/') else {
            return Ok(Self::Advertised { set: None, address: SeedAddress::parse(text)? });
        };
        let set = ReplicaSetSetting::parse(text)?.name;
        Ok(Self::Advertised { set: Some(set), address: SeedAddress::parse(address)? })
    }
}

impl ReplicaSetSetting {
    /// Parses `name` or `name/host:port,host:port`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (name, seeds) = text.split_once('/').unwrap_or((text, ""));
        if name.trim().is_empty() {
            return Err("expected the name of a replica set".to_owned());
        }
        if name.chars().any(char::is_control) {
            return Err("a replica set name must not contain control characters".to_owned());
        }
        // Test harnesses write a set without seeds as `name/`.
        let seeds = if seeds.is_empty() { Vec::new() } else { read_hosts(seeds)? };
        Ok(Self { name: name.to_owned(), seeds, initiate: Vec::new(), restart_from_copy: false })
    }

    /// Parses the members for automatic initiation: `host:port,host:port`.
    pub(crate) fn initiated_with(mut self, hosts: &str) -> Result<Self, String> {
        self.initiate = read_hosts(hosts)?;
        Ok(self)
    }
}

/// Parses a non-empty, comma-separated list of distinct hosts.
fn read_hosts(text: &str) -> Result<Vec<SeedAddress>, String> {
    let mut hosts = Vec::new();
    for host in text.split(',') {
        let host = SeedAddress::parse(host.trim())?;
        if hosts.contains(&host) {
            return Err(format!("duplicate host {host} in the list of replica set members"));
        }
        hosts.push(host);
    }
    Ok(hosts)
}

impl SeedAddress {
    /// Parses `host`, `host:port`, `[::1]` or `[::1]:port`.
    ///
    /// # Errors
    ///
    /// Returns a one-line description of the invalid part.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (host, port) = match text.strip_prefix('[') {
            Some(bracketed) => {
                let (host, rest) =
                    bracketed.split_once(']').ok_or_else(|| format!("missing ']' in '{text}'"))?;
                let address = host.parse::<Ipv6Addr>();
                let address =
                    address.map_err(|_| format!("'{host}' is not an IPv6 address"))?.to_string();
                match rest.strip_prefix(':') {
                    Some(port) => (address, Some(port)),
                    None if rest.is_empty() => (address, None),
                    None => return Err(format!("expected a port after '[{host}]', not '{rest}'")),
                }
            }
            None => {
                let (host, port) = match text.split_once(':') {
                    Some((host, port)) => (host, Some(port)),
                    None => (text, None),
                };
                (host_name(host, text)?, port)
            }
        };
        let port = port.map_or(Ok(DEFAULT_PORT), |port| read_port(port, text))?;
        Ok(Self { host, port })
    }
}

/// Validates and lower-cases a host name or IPv4 address. Underscores are allowed because container
/// names use them.
fn host_name(host: &str, whole: &str) -> Result<String, String> {
    if whole.parse::<Ipv6Addr>().is_ok() {
        return Err(format!("write the IPv6 address as '[{whole}]'"));
    }
    if host.is_empty() {
        return Err(format!("expected a host in '{whole}'"));
    }
    let fits = |letter: char| letter.is_alphanumeric() || matches!(letter, '.' | '-' | '_');
    if !host.chars().all(fits) {
        return Err(format!("'{host}' is not a valid host name"));
    }
    Ok(host.to_lowercase())
}

fn read_port(port: &str, whole: &str) -> Result<u16, String> {
    let digits = !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    match port.parse::<u16>() {
        Ok(number) if digits && number > 0 => Ok(number),
        _ => Err(format!("expected a port from 1 to 65535 in '{whole}'")),
    }
}

impl fmt::Display for SeedAddress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(out, "[{}]:{}", self.host, self.port)
        } else {
            write!(out, "{}:{}", self.host, self.port)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_name_with_optional_seeds() {
        let cases: [(&str, &str, &[&str]); 8] = [
            ("rs0", "rs0", &[]),
            ("rs0/", "rs0", &[]),
            ("my set", "my set", &[]),
            ("rs0/a", "rs0", &["a:27017"]),
            ("rs0/a:27018,b.example.org:27019", "rs0", &["a:27018", "b.example.org:27019"]),
            ("rs0/a, b", "rs0", &["a:27017", "b:27017"]),
            (
                "rs0/10.0.0.1,[::1],[fe80::2]:5",
                "rs0",
                &["10.0.0.1:27017", "[::1]:27017", "[fe80::2]:5"],
            ),
            ("rs0/A.Example:1,db_1", "rs0", &["a.example:1", "db_1:27017"]),
        ];
        for (text, name, seeds) in cases {
            let setting = ReplicaSetSetting::parse(text).expect(text);
            let formatted: Vec<String> = setting.seeds.iter().map(ToString::to_string).collect();
            assert_eq!(
                (setting.name.as_str(), formatted),
                (name, seeds.iter().map(|s| (*s).to_owned()).collect())
            );
        }
    }

    #[test]
    fn parses_advertise_values() {
        let at = |set: Option<&str>, host: &str, port| SingleNodeMode::Advertised {
            set: set.map(str::to_owned),
            address: SeedAddress { host: host.to_owned(), port },
        };
        for (text, expected) in [
            ("none", SingleNodeMode::Unadvertised),
            ("db", at(None, "db", 27017)),
            ("none:27017", at(None, "none", 27017)),
            ("rs0/localhost:32768", at(Some("rs0"), "localhost", 32768)),
            ("[::1]:5", at(None, "::1", 5)),
        ] {
            assert_eq!(SingleNodeMode::parse(text), Ok(expected), "{text}");
        }
        for (text, fragment) in [
            ("", "expected a host"),
            ("a,b", "not a valid host name"),
            ("rs0/", "expected a host"),
            ("/a", "expected the name"),
            ("rs0/a,b", "not a valid host name"),
        ] {
            let error = SingleNodeMode::parse(text).expect_err(text);
            assert!(error.contains(fragment), "{text:?}: {error}");
        }
    }

    #[test]
    fn invalid_names_and_hosts_are_rejected() {
        let cases = [
            ("", "expected the name"),
            (" ", "expected the name"),
            ("/a:1", "expected the name"),
            ("r\ns", "control characters"),
            ("rs0/a,", "expected a host"),
            ("rs0/,a", "expected a host"),
            ("rs0/:27017", "expected a host"),
            ("rs0/a:", "expected a port"),
            ("rs0/a:0", "expected a port"),
            ("rs0/a:+5", "expected a port"),
            ("rs0/a:65536", "expected a port"),
            ("rs0/a:b", "expected a port"),
            ("rs0/a:1:2", "expected a port"),
            ("rs0/a b", "not a valid host name"),
            ("rs0/a/b", "not a valid host name"),
            ("rs0/::1", "write the IPv6 address as '[::1]'"),
            ("rs0/[::1", "missing ']'"),
            ("rs0/[a]", "not an IPv6 address"),
            ("rs0/[::1]27017", "expected a port after"),
            ("rs0/[::1]:x", "expected a port"),
            ("rs0/a,a", "duplicate host a:27017"),
            ("rs0/a,A:27017", "duplicate host a:27017"),
            ("rs0/[::1],[0:0::1]:27017", "duplicate host [::1]:27017"),
        ];
        for (text, expected) in cases {
            let error = ReplicaSetSetting::parse(text).expect_err(text);
            assert!(error.contains(expected), "{text:?}: {error}");
        }
    }
}
