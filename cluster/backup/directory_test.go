package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestUnusableDirectoryErrorsHaveAdvice(t *testing.T) {
	d := &directory{filepath.Join(t.TempDir(), "missing")}
	_, list := d.List(t.Context(), "")
	put := d.Put(t.Context(), "name", 0, strings.NewReader(""))
	for _, err := range []error{list, put, d.withAdvice(syscall.EROFS), d.withAdvice(syscall.EACCES)} {
		if text := fmt.Sprint(err); !strings.Contains(text, unitDirectory) || !strings.Contains(text, "ReadWritePaths="+d.path) {
			t.Errorf("no advice in %q", text)
		}
	}
	if !errors.Is(list, os.ErrNotExist) {
		t.Errorf("the cause is lost: %v", list)
	}
	if err := d.withAdvice(syscall.ENOSPC); err.Error() != syscall.ENOSPC.Error() {
		t.Errorf("a full disk: %v", err)
	}
}

func TestUnitProvidesTheAdvisedDirectory(t *testing.T) {
	setting := "StateDirectory=" + strings.TrimPrefix(unitDirectory, "/var/lib/")
	unit, err := os.ReadFile("../../deploy/packages/envoy-control-plane.service")
	if err != nil || !strings.Contains(string(unit), "\n"+setting+"\n") {
		t.Errorf("the unit lacks %s (%v)", setting, err)
	}
	if err := (&directory{unitDirectory}).withAdvice(syscall.ENOENT); !strings.Contains(err.Error(), setting) {
		t.Errorf("under an older unit: %v", err)
	}
}
