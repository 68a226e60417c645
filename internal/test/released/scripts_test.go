package released_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/released"
)

// TestReleasedScripts: the jobs that call the scripts of deploy/scripts go on to work.
func TestReleasedScripts(t *testing.T) {
	option := regexp.MustCompile(`(?m)^  (--[a-z0-9-]+)\) (valued "\$@" && (\w+)=)?`) // an arm of the loop that reads the arguments
	files, err := filepath.Glob("../../../deploy/scripts/*.sh")
	if err != nil {
		t.Fatal(err)
	}
	var facts []string
	for _, file := range files {
		text, name := string(read(t, file)), filepath.Base(file)
		start, _, _ := strings.Cut(text, "\nwhile ")
		for _, m := range option.FindAllStringSubmatch(text, -1) {
			facts = append(facts, fmt.Sprintf("%s %s: is an option", name, m[1]))
			if m[2] == "" {
				continue
			}
			if preset := regexp.MustCompile(`(?m)(?:^| )` + m[3] + `=(\S+)`).FindStringSubmatch(start); preset != nil {
				facts = append(facts, fmt.Sprintf("%s %s: default %s", name, m[1], preset[1]))
			}
		}
	}
	released.Check(t, "interfaces/scripts.txt", facts)
}
