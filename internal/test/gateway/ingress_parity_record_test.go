//go:build full

package gateway

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/internal/ingressnginx"
)

// TestIngressNginxRecording sends the requests of [TestIngressParity] to the real ingress-nginx, and
// checks that the recording has its results. With ECP_GENERATE=1, it writes the recording.
func TestIngressNginxRecording(t *testing.T) {
	if !ingressnginx.Available() {
		t.Skip("run make ingress-nginx-record or make soak-ingress-nginx")
	}
	servers := startParityServers(t)
	nginx := &fleet{ip: "127.0.0.1"}
	sections := map[string]string{}
	for _, group := range groupScenarios(parityScenarios()) {
		options := ingressnginx.Options{
			Dir:      t.TempDir(),
			Objects:  append(servers.objects(group), tlsSecret("site", certs["site"])),
			Settings: servers.settings(group[0]),
			Args:     strings.Fields("--default-ssl-certificate=default/site " + group[0].flags),
		}
		err := ingressnginx.Run(t.Context(), options, func() {
			for _, s := range group {
				sections[s.name] = "\n" + s.title() + "\n"
				for _, r := range parseRequests(s.requests) {
					sections[s.name] += fmt.Sprint(r.name, "\n", servers.transcribe(t, nginx, s, r))
				}
			}
		})
		if err != nil {
			t.Fatalf("with %s: %v", group[0].name, err)
		}
	}
	if os.Getenv("ECP_GENERATE") != "" {
		var text strings.Builder
		text.WriteString(recordingHeader)
		for _, s := range parityScenarios() {
			text.WriteString(sections[s.name])
		}
		if err := os.WriteFile(recordingFile, []byte(text.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	recorded := string(must(os.ReadFile(recordingFile)))
	for _, s := range parityScenarios() {
		if !strings.Contains(recorded+"\n", sections[s.name]+"\n") {
			t.Errorf("the recording lacks these results; run make ingress-nginx-record:%s", sections[s.name])
		}
	}
}
