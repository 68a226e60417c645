package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"strings"
)

// passedTests returns the top-level tests of a package that have passed, according to the output of
// go test -json in files. A missing file or a corrupt line reports no test, so those tests run again.
func passedTests(files []string, pkg string) ([]string, error) {
	var passed []string
	for _, file := range files {
		events, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for line := range bytes.Lines(events) {
			var event struct{ Package, Test string }
			if !bytes.Contains(line, []byte(`"Action":"pass"`)) || json.Unmarshal(line, &event) != nil {
				continue
			}
			topLevel := event.Test != "" && !strings.Contains(event.Test, "/")
			if topLevel && event.Package == pkg {
				passed = append(passed, event.Test)
			}
		}
	}
	return passed, nil
}
