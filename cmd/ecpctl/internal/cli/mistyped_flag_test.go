package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// FuzzMistypedWord checks that correct flags are never reported, whatever their values, and that a
// flag's value, which may be a secret, is never printed.
func FuzzMistypedWord(f *testing.F) {
	for _, seed := range []string{"-token", "–token=x", "“a", "“a b”", "--", "-", "", "-é"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		cmd := &cobra.Command{}
		cmd.Flags().StringP("token", "t", "", "")
		if got := mistypedWord(cmd, []string{"--token", "x" + text, "-t", "y", "--", text}); got != "" {
			t.Error(got)
		}
		if got := mistypedWord(cmd, []string{text + "=hunter2"}); strings.Contains(got, "hunter2") && !strings.Contains(text, "hunter2") {
			t.Error(got)
		}
	})
}
