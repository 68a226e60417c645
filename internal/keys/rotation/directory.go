package rotation

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/pki"
)

// RetiredDir is the subdirectory with the keys of earlier rotations, which old backups need.
const RetiredDir = "retired"

// Step is the last step that a node has completed.
type Step int

// The steps, in order.
const (
	None Step = iota
	Trust
	Sign
	Retire
)

func (s Step) String() string { return [...]string{"none", "Trust", "Sign", "Retire"}[s] }

// stepOf returns the progress of one kind of key.
func stepOf(trusted, signs bool, keys int) Step {
	switch {
	case !trusted:
		return None
	case !signs:
		return Trust
	case keys > 1:
		return Sign
	}
	return Retire
}

// entry is one key or certificate in a file. Its text ends with a newline.
type entry struct{ id, text string }

func fingerprint(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}

// entries splits a key file as the node does.
func (k kind) entries(content []byte) (out []entry) {
	if k.ca != "" {
		for _, c := range certificates(content) {
			out = append(out, entry{fingerprint(c.Raw), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))})
		}
		return out
	}
	for line := range bytes.Lines(content) {
		if line = bytes.TrimSpace(line); len(line) == 0 || line[0] == '#' && k.name != wire.KeyJWT {
			continue
		}
		e := entry{fingerprint(line), string(line) + "\n"}
		switch k.name {
		case wire.KeyGossip:
			key, _ := base64.StdEncoding.DecodeString(string(line))
			e.id = fingerprint(key)
		case wire.KeySecrets:
			ring, _ := keyring.Parse(line)
			e.id = strings.Join(ring.IDs(), "")
		}
		out = append(out, e)
	}
	return out
}

func certificates(bundle []byte) (out []*x509.Certificate) {
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			out = append(out, c)
		}
	}
	return out
}

// Directory is the content of a node's key files, by name.
type Directory struct {
	path  string
	files map[string][]byte
}

// Open reads a node's key files.
func Open(path string) (*Directory, error) {
	d := &Directory{path: path, files: map[string][]byte{}}
	for _, k := range kinds {
		for _, name := range []string{k.file, k.keyFile} {
			if name == "" {
				continue
			}
			var err error
			if d.files[name], err = os.ReadFile(filepath.Join(path, name)); err != nil {
				return nil, err
			}
		}
	}
	return d, nil
}

// Step returns the last step that all of the directory's files have completed. An interrupted step
// therefore counts as not taken.
func (f *File) Step(d *Directory) Step {
	least := Retire
	for _, k := range kinds {
		least = min(least, f.stepIn(d, k))
	}
	return least
}

func (f *File) stepIn(d *Directory, k kind) Step {
	entries := k.entries(d.files[k.file])
	i := slices.IndexFunc(entries, func(e entry) bool { return e.id == f.ids[k.name] })
	signs := i == 0
	if k.ca != "" {
		_, err := pki.ParseCA(k.ca, []byte(f.Files[k.file]), d.files[k.keyFile])
		signs = err == nil
	}
	return stepOf(i >= 0, signs, len(entries))
}

// change replaces one file. A file in RetiredDir is new, and gets the permissions of the one that it
// is named after.
type change struct{ name, content string }

// changes returns the writes that complete a step. A node can start after any of them, and old keys
// are saved before they are removed.
func (f *File) changes(d *Directory, to Step) (out []change, err error) {
	for _, k := range kinds {
		if f.stepIn(d, k) >= to {
			continue
		}
		next := f.Files[k.file]
		old := slices.DeleteFunc(k.entries(d.files[k.file]), func(e entry) bool { return e.text == next })
		switch {
		case to == Trust:
			out = append(out, change{k.file, join(old) + next})
		case to == Sign && k.ca != "":
			out = append(out, change{filepath.Join(RetiredDir, k.keyFile), string(d.files[k.keyFile])},
				change{k.keyFile, f.Files[k.keyFile]})
		case to == Sign:
			out = append(out, change{k.file, next + join(old)})
		default:
			retired := filepath.Join(RetiredDir, k.file)
			earlier, err := os.ReadFile(filepath.Join(d.path, retired))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
			kept := slices.DeleteFunc(k.entries(earlier), func(e entry) bool { return slices.Contains(old, e) })
			out = append(out, change{retired, join(old) + join(kept)}, change{k.file, next})
		}
	}
	return out, nil
}

func join(entries []entry) string {
	var text strings.Builder
	for _, e := range entries {
		text.WriteString(e.text)
	}
	return text.String()
}

// Take writes the files of a step, which must be the one after [File.Step]. It does not update d.
func (f *File) Take(d *Directory, step Step) error {
	changes, err := f.changes(d, step)
	if err != nil {
		return err
	}
	for _, c := range changes {
		if err := d.write(c); err != nil {
			return fmt.Errorf("write %s: %w", filepath.Join(d.path, c.name), err)
		}
	}
	return nil
}

// write keeps the mode and owner, because the node may run as another user than the command.
func (d *Directory) write(c change) error {
	path := filepath.Join(d.path, c.name)
	like, err := os.Stat(filepath.Join(d.path, filepath.Base(c.name)))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(path, []byte(c.content), like.Mode().Perm()); err != nil {
		return err
	}
	if owner, ok := like.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 {
		return os.Lchown(path, int(owner.Uid), int(owner.Gid))
	}
	return nil
}
