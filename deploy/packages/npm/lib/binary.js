// Locates the server in the platform-specific package, which npm installs as an optional dependency.
'use strict';

function binary() {
  if (process.env.QUIRED_BIN) {
    return process.env.QUIRED_BIN;
  }
  const platform = `quired-${process.platform}-${process.arch}`;
  try {
    return require.resolve(`${platform}/bin/quired`);
  } catch {
    throw new Error(
      `${platform} is not installed. npm skips it with --omit=optional, and it exists only for Linux on ` +
        'x64 and arm64. Install it, or set QUIRED_BIN to the path of quired.',
    );
  }
}

module.exports = { binary };
