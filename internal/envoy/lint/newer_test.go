package lint

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

func TestNewerSettingsAreDocumented(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/proxies/import.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, a := range newerSettings() {
		if !envoyfile.OlderThan(envoyfile.OldestSupported, a.since) {
			t.Errorf("every supported Envoy has %s; remove its row and its fallback", name)
		}
		if row := fmt.Sprintf("| `%s` | %s | %s |", name, a.since, a.otherwise); !strings.Contains(string(guide), row) {
			t.Errorf("docs/proxies/import.md lacks the row %s", row)
		}
	}
}
