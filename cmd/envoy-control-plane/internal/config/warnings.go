package config

import (
	"fmt"
	"io/fs"
	"path/filepath"
)

// Warning is about a setting with which the node accepts clients that it should refuse. A node that already
// had the setting goes on, and says so.
type Warning struct{ Setting, Text string }

// What a warning can be about.
const (
	DataDir = "data-dir"
)

// Warnings returns them for a node that is about to start.
func (c *Config) Warnings() []Warning {
	var found []Warning
	if file := readableByOthers(c.DataDir); file != "" {
		found = append(found, Warning{DataDir, fmt.Sprintf("--data-dir: other users on this host can read %s; run chmod -R o= %s", file, c.DataDir)})
	}
	return found
}

// readableByOthers returns a file below a folder that every user of the host can read, empty if there is none.
func readableByOthers(dir string) string {
	found := ""
	// What cannot be read here is no reason not to start: the node says so itself when it needs it.
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return fs.SkipDir
		}
		mode := fs.FileMode(0)
		if info, err := d.Info(); err == nil {
			mode = info.Mode()
		}
		switch {
		case d.IsDir() && mode&0o001 == 0:
			return fs.SkipDir // nobody else gets to what is in it
		case mode.IsRegular() && mode&0o004 != 0:
			found = path
			return fs.SkipAll
		}
		return nil
	})
	return found
}
