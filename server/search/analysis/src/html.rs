//! The `htmlStrip` character filter.

use crate::char_filter::TextEditor;
use crate::pattern::LazyRegex;
use crate::stream::TokenFlow;
use crate::token_filter::WordSet;

/// A failed match ends at the next `<`, which keeps stripping linear.
static TAG: LazyRegex = LazyRegex::new(r#"^<[/!?]?[A-Za-z](?:=\s*"[^"<]*"|=\s*'[^'<]*'|[^<>])*>"#);
static ENTITY: LazyRegex = LazyRegex::new("^&#?[0-9A-Za-z]{1,8};");
static SCRIPT_END: LazyRegex = LazyRegex::new(r"(?i-u)</script\s*>");
static STYLE_END: LazyRegex = LazyRegex::new(r"(?i-u)</style\s*>");

/// Tags that do not separate words.
const INLINE_TAGS: &str = "a abbr acronym b basefont bdo big cite code dfn em font i img \
    input kbd label q s samp select small span strike strong sub sup textarea tt u var";
/// The names of U+00A1 to U+00FF.
const LATIN_1_ENTITIES: &str = "iexcl cent pound curren yen brvbar sect uml copy ordf laquo \
    not shy reg macr deg plusmn sup2 sup3 acute micro para middot cedil sup1 ordm raquo frac14 \
    frac12 frac34 iquest Agrave Aacute Acirc Atilde Auml Aring AElig Ccedil Egrave Eacute \
    Ecirc Euml Igrave Iacute Icirc Iuml ETH Ntilde Ograve Oacute Ocirc Otilde Ouml times \
    Oslash Ugrave Uacute Ucirc Uuml Yacute THORN szlig agrave aacute acirc atilde auml aring \
    aelig ccedil egrave eacute ecirc euml igrave iacute icirc iuml eth ntilde ograve oacute \
    ocirc otilde ouml divide oslash ugrave uacute ucirc uuml yacute thorn yuml";

pub(crate) fn strip(editor: &mut TextEditor<'_>, ignored_tags: &WordSet) -> TokenFlow {
    while !editor.rest().is_empty() {
        let rest = editor.rest();
        if let Some((length, replacement)) = markup(rest, ignored_tags) {
            editor.replace(length, replacement)?;
        } else if let Some(found) = ENTITY.find(rest)
            && let Some(c) = entity(&rest[1..found.end - 1])
        {
            editor.replace(found.end, c.encode_utf8(&mut [0; 4]))?;
        } else {
            let length = rest.find(['<', '&']).unwrap_or(rest.len()).max(1);
            editor.replace(length, &rest[..length])?;
        }
    }
    Ok(())
}

/// Returns the length and the replacement of the markup at the start of `text`.
fn markup<'a>(text: &'a str, ignored_tags: &WordSet) -> Option<(usize, &'a str)> {
    if let Some(comment) = text.strip_prefix("<!--") {
        let after = comment.split_once("-->").map_or("", |(_, after)| after);
        return Some((text.len() - after.len(), ""));
    }
    if let Some(section) = text.strip_prefix("<![CDATA[") {
        let (content, after) = section.split_once("]]>").unwrap_or((section, ""));
        return Some((text.len() - after.len(), content));
    }
    let tag = &text[TAG.find(text)?];
    let ends_name = |c: char| c.is_whitespace() || c == '/' || c == '>';
    let name = tag.trim_start_matches(['<', '/']).split(ends_name).next()?.to_ascii_lowercase();
    let opens = !tag.starts_with("</") && !tag.ends_with("/>");
    let through = |end: &LazyRegex| end.find(text).map_or(text.len(), |found| found.end);
    Some(match name.as_str() {
        name if ignored_tags.contains(name) => (tag.len(), tag),
        "script" if opens => (through(&SCRIPT_END), "\n"),
        "style" if opens => (through(&STYLE_END), "\n"),
        name if name.starts_with(['!', '?']) => (tag.len(), ""),
        name if INLINE_TAGS.split(' ').any(|inline| inline == name) => (tag.len(), ""),
        _ => (tag.len(), "\n"),
    })
}

fn entity(name: &str) -> Option<char> {
    if let Some(number) = name.strip_prefix('#') {
        let (digits, radix) = number.strip_prefix(['x', 'X']).map_or((number, 10), |hex| (hex, 16));
        return char::from_u32(u32::from_str_radix(digits, radix).ok()?);
    }
    Some(match name {
        "nbsp" => ' ',
        "apos" => '\'',
        "amp" => '&',
        "lt" => '<',
        "gt" => '>',
        "quot" => '"',
        "OElig" => 'Œ',
        "oelig" => 'œ',
        "ndash" => '–',
        "mdash" => '—',
        "lsquo" => '‘',
        "rsquo" => '’',
        "ldquo" => '“',
        "rdquo" => '”',
        "bull" => '•',
        "hellip" => '…',
        "euro" => '€',
        "trade" => '™',
        _ => LATIN_1_ENTITIES.split(' ').zip('¡'..='ÿ').find(|(known, _)| *known == name)?.1,
    })
}
