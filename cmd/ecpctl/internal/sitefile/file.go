package sitefile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/site"
)

// maxFileBytes is the size of a site file, also with its YAML aliases expanded, and of all files that it
// names. ecpctl refuses more.
const maxFileBytes = 10 << 20

// File is a parsed site file.
type File struct {
	// Set has the sites in the order of the file.
	Set wire.SiteSet
	// Notes name the values that are valid, but probably not what their author meant.
	Notes []string

	name string
	// top has the positions of the top-level keys, and sites those of each entry of Set.
	top   positions
	sites []positions
}

// positions holds the lines of a mapping's keys. The key "" stands for the mapping itself.
type positions map[string]position

// position is the line of a key, and that of each item of its value.
type position struct {
	line  int
	items []int
}

// Read reads a site file, or stdin for the path "-". The names in it are relative to its directory.
func Read(path string, stdin io.Reader) (*File, error) {
	paths, err := inputfile.Expand(path)
	if err != nil {
		return nil, err
	}
	if len(paths) > 1 {
		return nil, fmt.Errorf("%s matches %d files, but -f takes one site file", path, len(paths))
	}
	path = paths[0]
	name := path
	var text []byte
	if path == "-" {
		name = "stdin"
		text, err = readLimited(name, stdin)
	} else {
		text, err = readFile(path)
	}
	if errors.Is(err, syscall.EISDIR) {
		return nil, fmt.Errorf(`%w; -f takes one site file, and "ecpctl apply" takes a directory of Gateway API documents`, err)
	}
	if err != nil {
		return nil, err
	}
	defer conserveMemory(text)()
	return parse(name, text, func(named string) ([]byte, error) {
		if !filepath.IsAbs(named) {
			named = filepath.Join(filepath.Dir(path), named)
		}
		return readFile(named)
	})
}

func readFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() { // Windows reports "Incorrect function"
		return nil, &fs.PathError{Op: "read", Path: path, Err: syscall.EISDIR}
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	text, err := readLimited(path, f)
	return text, errors.Join(err, f.Close())
}

func readLimited(name string, r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxFileBytes+1))
	if err == nil && len(text) > maxFileBytes {
		return nil, fmt.Errorf("%s is larger than the limit of %d MiB", name, maxFileBytes>>20)
	}
	return text, err
}

// Locate is the [manifest.Locator] for a request with the file's set. It leaves other paths unchanged.
func (f *File) Locate(path string) (location string, line int) {
	if i, field, ok := manifest.CutItem(path, keySites, len(f.sites)); ok {
		return f.LocateField(i, field)
	}
	if path == "prune" {
		return "--prune", 0
	}
	key, item := keyOf(path)
	if at, ok := f.top[key]; ok && key != "" {
		return f.location(key), at.lineOf(item)
	}
	if field, ok := fieldsByKey()[key]; ok && field.Scope == site.Shared {
		return f.name + ": " + key, 0
	}
	return path, 0
}

// LocateField is like Locate, for a field of the site with an index. The line is that of the site if
// the file omits the field.
func (f *File) LocateField(i int, field string) (location string, line int) {
	key, item := keyOf(field)
	at, ok := f.sites[i][key]
	if !ok {
		at, ok = f.top[key]
	}
	if !ok {
		at = f.sites[i][""]
	}
	return f.location(strings.TrimSuffix(f.Set.Sites[i].Host+": "+key, ": ")), at.lineOf(item)
}

// location has the form that [manifest.Position] turns into "file:line: path".
func (f *File) location(path string) string { return f.name + " (document 1): " + path }

func (p position) lineOf(item int) int {
	if item >= 0 && item < len(p.items) {
		return p.items[item]
	}
	return p.line
}

// keyOf returns the key for a field in JSON, and the index in a path such as "targets[1]", or -1.
func keyOf(field string) (key string, item int) {
	field, index, _ := strings.Cut(field, "[")
	item, err := strconv.Atoi(strings.TrimSuffix(index, "]"))
	if err != nil {
		item = -1
	}
	switch field {
	case "host", site.PathHost, "tls", "tls.mode":
		return "", item
	case "service":
		return keyTargets, item
	case "oidc_providers":
		return "oidc-issuer", item
	}
	return site.FlagFor(strings.TrimPrefix(field, "tls.")), item
}
