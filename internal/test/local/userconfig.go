package local

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
)

// IsolateConfig makes this process and its children use dir instead of the user's configuration
// directory, so that a test's ecpctl never sees or changes the user's contexts. Call it from TestMain.
func IsolateConfig(dir string) error {
	var errs []error
	// Tests also build and install tools, which still need the user's mirrors.
	if user, err := os.UserConfigDir(); err == nil {
		for variable, file := range map[string]string{"GOENV": "go/env", "PIP_CONFIG_FILE": "pip/pip.conf"} {
			errs = append(errs, os.Setenv(variable, cmp.Or(os.Getenv(variable), filepath.Join(user, file))))
		}
	}
	return errors.Join(append(errs, os.Setenv("XDG_CONFIG_HOME", dir), os.Unsetenv("ECP_CONTEXT"))...)
}
