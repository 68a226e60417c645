package sample

import (
	"os"
	"testing"
)

func TestPasses(t *testing.T) {
	if _, err := os.Stat("sample_test.go"); err != nil {
		t.Fatal("the test does not run in its package's directory")
	}
}

func TestFailsOnce(t *testing.T) {
	t.Run("subtest", func(t *testing.T) {
		if os.Mkdir(os.Getenv("FLAKES_MARKER"), 0o700) == nil {
			t.Fatal("the first run fails")
		}
	})
}

func TestExits(*testing.T) { os.Exit(3) }
