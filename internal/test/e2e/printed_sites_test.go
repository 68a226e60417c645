//go:build full

package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
)

// checkPrintedSiteFiles previews each site file of the README and the manual, which makes the nodes
// plan and translate it. Applying it would need public hostnames.
func (s *site) checkPrintedSiteFiles() {
	s.t.Helper()
	pages, err := filepath.Glob("../../../docs/*/*.md")
	if err != nil {
		s.t.Fatal(err)
	}
	yamlBlock := regexp.MustCompile("(?s)```yaml(\n.*?)```")
	s.save("wiki.htpasswd", "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n")
	found := 0
	for _, page := range append(pages, readme) {
		for _, block := range yamlBlock.FindAllStringSubmatch(readText(s.t, page), -1) {
			if !strings.Contains(block[1], "\nsites:") {
				continue
			}
			found++
			s.save("sites.yaml", block[1])
			if _, err := s.shell("bin/ecpctl sites diff -f sites.yaml --strict"); err != nil {
				s.t.Errorf("%s: %v", page, err)
			}
		}
	}
	if found == 0 {
		s.t.Error("found no site file in the documents")
	}
}
