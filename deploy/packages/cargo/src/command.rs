//! A minimal OP_MSG client for admin commands, so that this package does not depend on a driver.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};

const OP_MSG: u32 = 2013;
const HEADER_BYTES: usize = 16;

/// Replies to these commands are small.
const REPLY_BYTES_MAX: usize = 1 << 20;

pub(crate) type Field<'a> = (&'a str, FieldValue<'a>);

#[derive(Clone, Copy)]
pub(crate) enum FieldValue<'a> {
    Text(&'a str),
    Bool(bool),
    Number(i64),
}

/// Runs a command. If the server rejects it, the error contains the server's message.
pub(crate) fn run(port: u16, fields: &[Field<'_>]) -> io::Result<()> {
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    server.write_all(&message(fields))?;
    let mut header = [0; HEADER_BYTES];
    server.read_exact(&mut header)?;
    let length = u32::from_le_bytes([header[0], header[1], header[2], header[3]]) as usize;
    if !(HEADER_BYTES..=REPLY_BYTES_MAX).contains(&length) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "quired: invalid reply length"));
    }
    let mut reply = vec![0; length - HEADER_BYTES];
    server.read_exact(&mut reply)?;
    // Search for the BSON element `ok: 1.0`: type byte, name, terminator and value.
    let ok = [b"\x01ok\0".as_slice(), &1_f64.to_le_bytes()].concat();
    if reply.windows(ok.len()).any(|part| part == ok) {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::Other, format!("quired: {}", error_message(&reply))))
}

/// Extracts `errmsg` from a reply.
fn error_message(reply: &[u8]) -> String {
    const NAME: &[u8] = b"\x02errmsg\0";
    let Some(start) = reply.windows(NAME.len()).position(|part| part == NAME) else {
        return "the command failed without an error message".to_owned();
    };
    // A BSON string has a length prefix and a zero terminator.
    let text = reply.get(start + NAME.len() + 4..).unwrap_or_default();
    String::from_utf8_lossy(text.split(|byte| *byte == 0).next().unwrap_or_default()).into_owned()
}

fn message(fields: &[Field<'_>]) -> Vec<u8> {
    let mut document = Vec::new();
    for (name, value) in fields.iter().chain([&("$db", FieldValue::Text("admin"))]) {
        document.push(match value {
            FieldValue::Text(_) => 2,
            FieldValue::Bool(_) => 8,
            FieldValue::Number(_) => 18,
        });
        document.extend(name.as_bytes());
        document.push(0);
        match value {
            FieldValue::Text(text) => {
                document.extend((text.len() as u32 + 1).to_le_bytes());
                document.extend(text.as_bytes());
                document.push(0);
            }
            FieldValue::Bool(flag) => document.push(u8::from(*flag)),
            FieldValue::Number(number) => document.extend(number.to_le_bytes()),
        }
    }
    document.push(0);
    let document_length = document.len() as u32 + 4;
    // The flag bits and the section's kind byte come between the header and the document.
    let length = HEADER_BYTES as u32 + 5 + document_length;
    let mut message = Vec::with_capacity(length as usize);
    for number in [length, 1, 0, OP_MSG, 0] {
        message.extend(number.to_le_bytes());
    }
    message.push(0);
    message.extend(document_length.to_le_bytes());
    message.extend(document);
    message
}
