package manifest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// Document is a JSON value and its position in the input.
type Document struct {
	Raw    json.RawMessage
	Origin Origin
}

// Reader reads documents.
type Reader struct {
	// Stdin is read for the path "-".
	Stdin io.Reader
	// Recursive includes subdirectories, except symbolic links to them.
	Recursive bool
	// Expand turns each YAML document or JSON value into the documents to return.
	Expand func(Document) ([]Document, error)
	// DuplicateKey, if set, is told about each duplicate YAML key, of which the last one wins as in
	// Envoy. Otherwise a duplicate key is an error.
	DuplicateKey func(error)

	// isKubernetes, if set, selects the YAML documents to parse by Kubernetes' rules.
	isKubernetes func(raw []byte) bool
	// anySize lifts the API's limit from YAML documents that are never sent. Aliases remain limited.
	anySize bool
	// texts is [Input.Texts].
	texts map[string][]byte
	// warnings, if set, collects those about text that is ignored.
	warnings *[]wire.FieldError
}

// Read reads files, directories and standard input. Paths may have wildcards. Finding no document at
// all is an error.
func (r Reader) Read(paths []string) ([]Document, error) {
	var docs []Document
	var errs []error
	var expanded []string
	for _, path := range paths {
		matches, err := inputfile.Expand(path)
		expanded = append(expanded, matches...)
		errs = append(errs, err)
	}
	for _, path := range expanded {
		files, err := r.files(path)
		errs = append(errs, err)
		for _, file := range files {
			found, err := r.ReadFile(file)
			if foreign, ok := errors.AsType[foreignError](err); ok && file != path && foreign.cause != nil {
				err = foreign.cause // the user has not chosen this file, which only has to be moved away
			}
			docs, errs = append(docs, found...), append(errs, err)
		}
	}
	err := errors.Join(errs...)
	if err == nil && len(docs) == 0 {
		err = fmt.Errorf("found no document in %s", strings.Join(paths, ", "))
	}
	return docs, err
}

// files returns the files that a path stands for.
func (r Reader) files(path string) ([]string, error) {
	if path == "-" {
		return []string{path}, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	files, err := r.list(path)
	if err == nil && len(files) == 0 {
		err = fmt.Errorf("found no .yaml, .yml or .json file in %s", path)
		if below, _ := (Reader{Recursive: true}).list(path); len(below) > 0 {
			err = fmt.Errorf("%w; add -R to read its subdirectories", err)
		}
	}
	return files, err
}

// list returns the YAML and JSON files in a directory, sorted by name. It skips hidden entries.
func (r Reader) list(dir string) (files []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		switch path := filepath.Join(dir, entry.Name()); {
		case strings.HasPrefix(entry.Name(), "."):
		case entry.IsDir() && r.Recursive:
			below, failed := r.list(path)
			files, err = append(files, below...), errors.Join(err, failed)
		case !entry.IsDir() && (hasExtension(path, ".yaml", ".yml", ".json") || entry.Name() == kindKustomization):
			files = append(files, path)
		}
	}
	return files, err
}

func hasExtension(name string, extensions ...string) bool {
	return slices.Contains(extensions, strings.ToLower(filepath.Ext(name)))
}

// stdinName stands for standard input in positions.
const stdinName = "stdin"

// ReadFile reads one file, or standard input.
func (r Reader) ReadFile(path string) ([]Document, error) {
	name, read := path, func() ([]byte, error) { return inputfile.ReadDocuments(path) }
	if path == "-" {
		name, read = stdinName, func() ([]byte, error) { return inputfile.ReadDocumentsFrom(stdinName, r.Stdin) }
	}
	if text, ok := r.texts[path]; ok {
		return r.Parse(name, text)
	}
	text, err := read()
	if err != nil {
		return nil, err
	}
	if r.texts != nil {
		r.texts[path] = text
	}
	return r.Parse(name, text)
}

// Parse reads the text of a file.
func (r Reader) Parse(name string, text []byte) ([]Document, error) {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	text, ignored := unwrapHelm(text)
	if ignored > 0 && r.warnings != nil {
		const detail = "this is ignored as a part of Helm's NOTES; if it is another file, pass it with its own -f"
		*r.warnings = append(*r.warnings, wire.FieldError{Path: fmt.Sprintf("%s:%d", name, ignored), Detail: detail})
	}
	values, err := r.parse(name, text)
	var docs []Document
	errs := []error{err}
	for _, v := range values {
		items, err := r.Expand(v)
		docs, errs = append(docs, items...), append(errs, err)
	}
	err = errors.Join(errs...)
	// YAML reads many foreign files as one long string, which only the caller would refuse.
	isText := len(values) == 1 && bytes.HasPrefix(values[0].Raw, []byte(`"`))
	if err != nil || isText {
		if problem := ForeignFormat(name, text); problem != "" {
			return nil, foreignError{fmt.Errorf("%s:1: %s", name, problem), err}
		}
	}
	return docs, err
}

// jsonStart matches text whose first key and value are written as in JSON.
var jsonStart = regexp.MustCompile(`^[\s\[]*\{\s*"[^"]*"\s*:\s*["\[{]`)

// parse parses text as JSON or YAML. Unless the name ends in .json, text that starts with a bracket
// may be either, since YAML's flow style looks the same.
func (r Reader) parse(name string, text []byte) ([]Document, error) {
	if hasExtension(name, ".json") {
		return parseJSON(name, text)
	}
	if start := bytes.TrimSpace(text); len(start) == 0 || start[0] != '{' && start[0] != '[' {
		return r.parseYAML(name, text)
	}
	asJSON, jsonErr := parseJSON(name, text)
	if jsonErr == nil {
		return asJSON, nil
	}
	asYAML, yamlErr := r.parseYAML(name, text)
	meantAsJSON := jsonStart.Match(text) && !hasExtension(name, ".yaml", ".yml") && !bytes.Contains(text, []byte("\n---"))
	if yamlErr != nil && meantAsJSON {
		return asJSON, jsonErr
	}
	return asYAML, yamlErr
}

func parseJSON(name string, text []byte) (docs []Document, _ error) {
	index := sync.OnceValue(func() *envoyfile.LineIndex { return envoyfile.IndexJSON(text) })
	for d, err := range envoyfile.ReadJSON(text) {
		origin := documentOrigin(name, d.Number, index)
		if err != nil {
			return docs, origin.syntaxError(err.Error())
		}
		docs = append(docs, Document{d.JSON, origin})
	}
	return docs, nil
}

func (r Reader) parseYAML(name string, text []byte) ([]Document, error) {
	var docs []Document
	var errs []error
	index := sync.OnceValue(func() *envoyfile.LineIndex { return envoyfile.IndexYAML(context.Background(), text) })
	limit := wire.MaxBodyBytes
	if r.anySize {
		limit += 2 * len(text)
	}
	for d, err := range envoyfile.Manifests(context.Background(), text, limit, r.isKubernetes) {
		origin := documentOrigin(name, d.Number, index)
		if err != nil {
			errs = append(errs, origin.syntaxError(err.Error()))
			continue
		}
		for _, duplicate := range d.Twice {
			if r.DuplicateKey == nil {
				errs = append(errs, origin.syntaxError(duplicate))
			} else {
				r.DuplicateKey(origin.syntaxError(duplicate))
			}
		}
		docs = append(docs, Document{d.JSON, origin})
	}
	return docs, errors.Join(errs...)
}
