package testkit

import "os"

// Generated fails the test if a file differs from the text that the code generates for it. With ECP_GENERATE=1,
// which `make generate` sets, it writes the file instead.
func Generated(t TB, file, text string) {
	t.Helper()
	if os.Getenv("ECP_GENERATE") != "" {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil { //nolint:gosec // a file of the repository
			t.Fatalf("%v", err)
		}
		return
	}
	old, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("%v", err)
	}
	if string(old) != text {
		t.Fatalf("%s is out of date: run make generate, and commit the changed files", file)
	}
}
