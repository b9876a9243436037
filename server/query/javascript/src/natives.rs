//! Native functions exposed to scripts: `sleep`, `print`, hashing, id generation and encodings.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};
use quire_bson::{ObjectId, hex_text};
use quire_query::scripts::Check;
use rquickjs::prelude::Func;
use rquickjs::{Ctx, Exception, Object, Result};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Interval at which a sleeping script checks for interruption.
const SLEEP_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Maximum length of a printed line.
const LINE_BYTES_MAX: usize = 1_000;

/// Receives the lines that a script prints.
pub(crate) type PrintSink = Arc<dyn Fn(&str) + Send + Sync>;

pub(crate) fn object<'js>(ctx: &Ctx<'js>, check: &Check, sink: PrintSink) -> Result<Object<'js>> {
    let natives = Object::new(ctx.clone())?;
    let check = check.clone();
    natives
        .set("sleep", Func::from(move |ctx: Ctx<'_>, millis: f64| sleep(&ctx, &check, millis)))?;
    let print = move |mut text: String| {
        text.truncate(text.floor_char_boundary(LINE_BYTES_MAX));
        sink(&text);
    };
    natives.set("print", Func::from(print))?;
    natives.set("md5", Func::from(|text: String| hex_text(&Md5::digest(text))))?;
    natives.set("objectId", Func::from(|| ObjectId::new().to_hex()))?;
    natives.set("uuid", Func::from(uuid))?;
    natives.set("decimal", Func::from(decimal))?;
    natives.set("base64", Func::from(checked_base64))?;
    natives.set(
        "hex",
        Func::from(|text: String| hex_text(&STANDARD.decode(text).unwrap_or_default())),
    )?;
    natives.set("fromHex", Func::from(from_hex))?;
    Ok(natives)
}

fn sleep(ctx: &Ctx<'_>, check: &Check, millis: f64) -> Result<()> {
    let wanted = Duration::try_from_secs_f64(millis.max(0.0) / 1000.0).unwrap_or(Duration::MAX);
    let began = Instant::now();
    loop {
        if check().is_err() {
            return Err(Exception::throw_internal(ctx, "interrupted"));
        }
        let left = wanted.saturating_sub(began.elapsed());
        if left.is_zero() {
            return Ok(());
        }
        std::thread::sleep(left.min(SLEEP_POLL_INTERVAL));
    }
}

fn uuid() -> String {
    let mut digest = Md5::new();
    digest.update(ObjectId::new().bytes());
    digest.update(format!("{:?}", Instant::now()));
    let mut bytes = digest.finalize();
    for (at, keep, mark) in [(6, 0x0F, 0x40), (8, 0x3F, 0x80)] {
        if let Some(byte) = bytes.get_mut(at) {
            *byte = (*byte & keep) | mark;
        }
    }
    hex_text(&bytes)
}

fn decimal(ctx: Ctx<'_>, text: String) -> Result<String> {
    match text.parse::<quire_bson::Decimal128>() {
        Ok(decimal) => Ok(decimal.to_string()),
        Err(_) => Err(Exception::throw_message(&ctx, "Input is not a valid Decimal128 value.")),
    }
}

fn checked_base64(ctx: Ctx<'_>, text: String) -> Result<String> {
    match STANDARD.decode(&text) {
        Ok(_) => Ok(text),
        Err(_) => Err(Exception::throw_message(&ctx, "BinData data must be base64")),
    }
}

fn from_hex(ctx: Ctx<'_>, text: String) -> Result<String> {
    let digits: Option<Vec<u8>> =
        text.chars().map(|c| c.to_digit(16).and_then(|d| u8::try_from(d).ok())).collect();
    match digits.filter(|digits| digits.len() % 2 == 0) {
        Some(digits) => {
            let pair = |pair: &[u8]| pair.iter().fold(0_u8, |byte, digit| (byte << 4) | digit);
            Ok(STANDARD.encode(digits.chunks(2).map(pair).collect::<Vec<u8>>()))
        }
        None => Err(Exception::throw_message(&ctx, "HexData data must be hexadecimal")),
    }
}
