//! The files of the web console, embedded in the binary.
//!
//! `console/web` holds the console's own modules, which browsers load as they are. `console/vendor`
//! bundles the third-party libraries. See `docs/src/design/0013-console.md`.

macro_rules! embed {
    ($directory:literal: $($path:literal),+ $(,)?) => {
        &[$(($path, include_bytes!(concat!("../console/", $directory, $path)))),+]
    };
}

const LIBRARIES: &[(&str, &[u8])] = embed!("vendor/dist": "/libraries.css", "/libraries.mjs");

const FILES: &[(&str, &[u8])] = embed!("web":
    "/components/bucket.js",
    "/components/chart.js",
    "/components/editor.js",
    "/components/elements.js",
    "/components/hooks.js",
    "/components/members.js",
    "/components/plan.js",
    "/components/units.js",
    "/console.css",
    "/driver/client.js",
    "/driver/connection.js",
    "/driver/edits.js",
    "/driver/scram.js",
    "/driver/syntax.js",
    "/driver/values.js",
    "/icon.svg",
    "/index.html",
    "/main.js",
    "/pages/advice.js",
    "/pages/backups.js",
    "/pages/collection.js",
    "/pages/data.js",
    "/pages/document.js",
    "/pages/faults.js",
    "/pages/migration.js",
    "/pages/overview.js",
    "/pages/queries.js",
);

/// Returns the content type and the content of the file at a URL path.
pub(crate) fn asset(path: &str) -> Option<(&'static str, &'static [u8])> {
    let path = if path == "/" { "/index.html" } else { path };
    let (_, content) = FILES.iter().chain(LIBRARIES).find(|(name, _)| *name == path)?;
    let content_type = match path.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some((content_type, content))
}
