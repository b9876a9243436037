package quired

import (
	"embed"
	"errors"
	"os"
	"path/filepath"
	"runtime"
)

// deploy/packages/build adds bin/ARCH/quired and bin/ARCH/digest for each architecture.
//
//go:embed bin
var binaries embed.FS

var architectures = map[string]string{"linux/amd64": "x86_64", "linux/arm64": "aarch64"}

// findBinary returns the path of the embedded server, which it extracts into the user's cache on first use.
func findBinary() (string, error) {
	if path := os.Getenv("QUIRED_BIN"); path != "" {
		return path, nil
	}
	platform := runtime.GOOS + "/" + runtime.GOARCH
	embedded := "bin/" + architectures[platform]
	digest, err := binaries.ReadFile(embedded + "/digest")
	if err != nil {
		return "", errors.New("quired: no binary for " + platform + "; set QUIRED_BIN to the path of one")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	directory := filepath.Join(cache, "quired", string(digest))
	server := filepath.Join(directory, "quired")
	if _, err := os.Stat(server); err == nil {
		return server, nil
	}
	if err := os.MkdirAll(directory, 0o755); err != nil {
		return "", err
	}
	packed, err := binaries.ReadFile(embedded + "/quired")
	if err != nil {
		return "", err
	}
	// Write and rename, so that a concurrent process never sees a partial file.
	part, err := os.CreateTemp(directory, "part")
	if err != nil {
		return "", err
	}
	defer os.Remove(part.Name())
	_, writeErr := part.Write(packed)
	if err := errors.Join(writeErr, part.Chmod(0o755), part.Close()); err != nil {
		return "", err
	}
	return server, os.Rename(part.Name(), server)
}
