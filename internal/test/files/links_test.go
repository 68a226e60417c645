package files_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// TestLinks checks that each link in a document leads to an existing file and heading of the
// repository.
func TestLinks(t *testing.T) {
	files := map[string]string{}
	addFiles(t, files, "..", "..")
	checkLinks(t, files)
}

// TestLinksInReleases checks the links of the manual as each archive and package installs it. A
// document links to a file that is not installed by its URL in the repository.
func TestLinksInReleases(t *testing.T) {
	var release struct {
		Archives []struct {
			ID    string
			Files []any
		}
		NFPMs []struct {
			ID       string
			Contents []struct{ Src, Dst string }
		}
	}
	text, err := os.ReadFile("../.goreleaser.yaml")
	if err := errors.Join(err, yaml.Unmarshal(text, &release)); err != nil {
		t.Fatal(err)
	}
	// The entries with a pattern or an option have no documents, and no document links to them.
	for _, archive := range release.Archives {
		t.Run(archive.ID, func(t *testing.T) {
			files := map[string]string{}
			for _, file := range archive.Files {
				if path, ok := file.(string); ok && !strings.Contains(path, "*") {
					addFiles(t, files, filepath.Join("..", path), path)
				}
			}
			checkLinks(t, files)
		})
	}
	for _, pkg := range release.NFPMs {
		t.Run(pkg.ID, func(t *testing.T) {
			files := map[string]string{}
			for _, c := range pkg.Contents {
				if strings.HasPrefix(c.Dst, "/usr/share/doc/") {
					addFiles(t, files, filepath.Join("..", c.Src), c.Dst)
				}
			}
			checkLinks(t, files)
		})
	}
}

// addFiles records that a file or a directory tree is installed at dst. The map leads from installed
// paths to sources.
func addFiles(t *testing.T, files map[string]string, src, dst string) {
	t.Helper()
	err := filepath.WalkDir(src, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && path != src && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "node_modules") {
			return filepath.SkipDir
		}
		files[filepath.Join(dst, strings.TrimPrefix(path, src))] = path
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// checkLinks checks the relative links of the installed documents, and their links to the repository.
func checkLinks(t *testing.T, files map[string]string) {
	t.Helper()
	link := regexp.MustCompile(`\]\((https://github.com/org/envoy-control-plane/\w+/main/)?([^)#:]*)(?:#([^)]*))?\)`)
	code := regexp.MustCompile("`[^`\n]+`") // may look like a link
	for path, source := range files {
		if filepath.Ext(path) != ".md" {
			continue
		}
		text, err := os.ReadFile(source)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(string(text), ""), -1) {
			repository, target, anchor := m[1], m[2], m[3]
			to := source
			if repository != "" {
				to = filepath.Join("..", target)
			} else if target != "" {
				to = files[filepath.Join(filepath.Dir(path), target)]
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s links to %s, which does not exist", path, repository+target)
			} else if anchor != "" && !hasHeading(t, to, anchor) {
				t.Errorf("%s links to %s, which has no heading %q", path, to, anchor)
			}
		}
	}
}

// hasHeading reports whether a document has a heading with this anchor, in
// GitHub's format.
func hasHeading(t *testing.T, file, anchor string) bool {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	dropped := regexp.MustCompile(`[^\w -]`)
	for line := range strings.Lines(string(text)) {
		title := strings.TrimSpace(strings.TrimLeft(line, "#"))
		if strings.HasPrefix(line, "#") && strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(title), ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}

// TestSecurityNamesTests: each test in internal/test/ATTACKS.md, as `package.Test`, exists.
func TestSecurityNamesTests(t *testing.T) {
	text, err := os.ReadFile("../internal/test/ATTACKS.md")
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile("`([a-z0-9/-]+)\\.(Test\\w+)`").FindAllStringSubmatch(string(text), -1)
	if len(named) == 0 {
		t.Fatal("internal/test/ATTACKS.md names no test")
	}
	for _, m := range named {
		files, err := filepath.Glob(filepath.Join("..", m[1], "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(files, func(file string) bool {
			source, err := os.ReadFile(file)
			return err == nil && strings.Contains(string(source), "\nfunc "+m[2]+"(t *testing.T)")
		}) {
			t.Errorf("internal/test/ATTACKS.md names %s, but %s has no such test", m[2], m[1])
		}
	}
}
