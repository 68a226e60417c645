package proxy

import (
	"errors"
	"fmt"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// bootstrapProblems returns the problems in the parts of an imported file that stay in the bootstrap.
func bootstrapProblems(file manifest.Document, found *envoyfile.Imported) (out []wire.FieldError) {
	stays := map[string]bool{"": true}
	for name := range envoyfile.Staying(found.Bootstrap, found.Sources) {
		stays[fmt.Sprintf("cluster %q", name)] = true
	}
	for _, p := range found.Problems {
		if stays[p.Resource] {
			out = append(out, LocateProblem(file, found, p))
		}
	}
	return out
}

// LocateProblem returns a problem with its file and, if known, the first line of its resource.
func LocateProblem(file manifest.Document, found *envoyfile.Imported, p envoyfile.Problem) wire.FieldError {
	e := wire.FieldError{Path: file.Origin.String(), Detail: p.Detail}
	if p.Resource != "" {
		e.Path += " (" + p.Resource + ")"
	}
	for _, r := range found.Resources {
		if r.File == p.File && r.What == p.Resource {
			e.Path, e.Line = manifest.Imported(file, r).Origin.Locate("")
		}
	}
	return e
}

// ListErrors returns an error with a summary and one line for each of errs, or nil if there are none.
func ListErrors(summary string, errs []wire.FieldError) error {
	if len(errs) == 0 {
		return nil
	}
	lines := []string{summary}
	for _, e := range errs {
		lines = append(lines, manifest.Describe(e))
	}
	return errors.New(strings.Join(lines, "\n"))
}
