package contexts

import (
	"strings"
	"testing"
)

func TestCheckName(t *testing.T) {
	for name, valid := range map[string]bool{
		"a":                      true,
		"ann@prod:8080/eu-1":     true,
		strings.Repeat("ä", 128): true,
		strings.Repeat("a", 129): false,
		"":                       false,
		"-a":                     false,
		"a b":                    false,
	} {
		if err := CheckName(name); (err == nil) != valid {
			t.Errorf("CheckName(%q) = %v, want valid: %t", name, err, valid)
		}
	}
}
