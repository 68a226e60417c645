// Command nfpmconfig converts the packages of .goreleaser.yaml into configuration files for nfpm,
// the packager that goreleaser embeds, so that both tools build from one definition. host.sh runs
// it in the root of the repository.
//
//	nfpmconfig VERSION DIR   writes one file for each package into DIR
package main

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime"

	"go.yaml.in/yaml/v3"
)

// definition is an entry of goreleaser's nfpms list.
type definition struct {
	Name string `yaml:"package_name"`
	// Programs are the IDs of goreleaser's builds, which are named after their binaries.
	Programs  []string            `yaml:"ids"`
	BinDir    string              `yaml:"bindir"`
	Contents  []any               `yaml:"contents"`
	Overrides map[string]settings `yaml:"overrides"`
	// Other is passed through. nfpm rejects unknown keys, so a new setting cannot get lost.
	Other settings `yaml:",inline"`
}

type settings = map[string]any

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: nfpmconfig VERSION DIR")
		os.Exit(2)
	}
	if err := writeConfigs(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "nfpmconfig:", err)
		os.Exit(1)
	}
}

func writeConfigs(version, dir string) error {
	text, err := os.ReadFile(".goreleaser.yaml")
	if err != nil {
		return err
	}
	var release struct {
		Packages []definition `yaml:"nfpms"`
	}
	if err := yaml.Unmarshal(text, &release); err != nil {
		return fmt.Errorf("parse .goreleaser.yaml: %w", err)
	}
	for _, pkg := range release.Packages {
		config, err := yaml.Marshal(convert(pkg, version))
		if err != nil {
			return fmt.Errorf("encode package %s: %w", pkg.Name, err)
		}
		if err := os.WriteFile(filepath.Join(dir, pkg.Name+".yaml"), config, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// convert returns nfpm's settings for a package with the binaries in bin. It modifies pkg's maps.
func convert(pkg definition, version string) settings {
	for _, program := range pkg.Programs {
		pkg.Contents = append(pkg.Contents, settings{
			"src":       path.Join("bin", program),
			"dst":       path.Join(pkg.BinDir, program),
			"file_info": settings{"mode": 0o755},
		})
	}
	for _, override := range pkg.Overrides {
		override["depends"] = override["dependencies"]
		delete(override, "dependencies")
	}

	config := pkg.Other
	// host.sh chooses the format and the time, and nfpm uses conventional file names by default.
	for _, key := range []string{"id", "formats", "mtime", "file_name_template"} {
		delete(config, key)
	}
	config["name"] = pkg.Name
	config["version"] = version
	config["arch"] = runtime.GOARCH
	config["contents"] = pkg.Contents
	config["overrides"] = pkg.Overrides
	return config
}
