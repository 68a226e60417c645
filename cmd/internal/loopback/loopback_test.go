package loopback

import (
	"strings"
	"testing"
)

func TestIP(t *testing.T) {
	for host, want := range map[string]string{
		"localhost": "127.0.0.1", "LocalHost.": "127.0.0.1", "cp.localhost": "127.0.0.1",
		"127.0.0.2": "127.0.0.2", "::1": "::1",
		"": "", "0.0.0.0": "", "10.0.0.1": "", "localhost.example.com": "", "mylocalhost": "",
	} {
		if got := IP(host); got != want {
			t.Errorf("IP(%q) = %q, want %q", host, got, want)
		}
	}
}

func TestOnly(t *testing.T) {
	for addresses, want := range map[string]bool{"localhost:1 [::1]:1": true, "localhost:1 cp-1:1": false, "": false} {
		if got := Only(strings.Fields(addresses)); got != want {
			t.Errorf("Only(%q) = %t", addresses, got)
		}
	}
}
