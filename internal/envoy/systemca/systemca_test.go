package systemca

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestExplainRejection(t *testing.T) {
	t.Parallel()
	const first = "Error adding/updating cluster(s) a: Invalid path: " + File
	const second = ", b: Invalid path: " + File
	remedy := strings.TrimSuffix(strings.TrimPrefix(ExplainRejection(first+second), first), second)
	if !strings.HasPrefix(remedy, " (") || strings.Count(remedy, "ln -s") != 1 {
		t.Errorf("the remedy is %q", remedy)
	}
	const other = "Error adding/updating cluster(s) a: Invalid path: /etc/own.crt"
	if got := ExplainRejection(other); got != other {
		t.Errorf("another error became %q", got)
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	if got := Check(fstest.MapFS{File[1:]: {}, redHatFile[1:]: {}}); got != "" {
		t.Errorf("with the file: %s", got)
	}
	for present, want := range map[string]string{
		redHatFile:    "sudo ln -sf /etc/pki/tls/certs/ca-bundle.crt " + File,
		suseFile:      "sudo ln -sf /etc/ssl/ca-bundle.pem " + File,
		"/etc/passwd": "install the package ca-certificates",
	} {
		if got := Check(fstest.MapFS{present[1:]: {}}); !strings.Contains(got, want) {
			t.Errorf("with %s: %q lacks %q", present, got, want)
		}
	}
}
