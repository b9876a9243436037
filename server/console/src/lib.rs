//! The static files of the web console, embedded in the binary.

/// Returns the content type and the content of the file at a URL path.
pub fn asset(path: &str) -> Option<(&'static str, &'static [u8])> {
    match path {
        "/" => Some(("text/html; charset=utf-8", include_bytes!("../web/index.html").as_slice())),
        _ => None,
    }
}
