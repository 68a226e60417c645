//go:build full

package dns

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cluster/sources/registrytest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

func TestCoreDNS(t *testing.T) {
	t.Parallel()
	records := []string{"alias 0 CNAME ldap", "_ldap._tcp 0 SRV 10 5 636 alias", "text 0 TXT none"}
	var many []string
	for i := 100; i < 220; i++ {
		records = append(records, fmt.Sprint("many 0 A 10.0.1.", i))
		many = append(many, fmt.Sprintf("10.0.1.%d:80", i))
	}
	server, err := local.StartCoreDNS(t.Context(), t.TempDir(), append(records, "ldap 0 A 10.0.0.1")...)
	if err != nil {
		t.Fatal(err)
	}
	defer server.Kill()
	found := registrytest.Follow(t, Open, &fsmpb.SourceSpec{Servers: []string{server.Address}, Services: []*fsmpb.SourceService{
		{Name: "ldap", Host: "alias.example.com", Port: "636"},
		{Name: "srv", Srv: "_ldap._tcp.example.com"},
		{Name: "many", Host: "many.example.com", Port: "80"},
		{Name: "text", Host: "text.example.com", Port: "80"},
		{Name: "missing", Host: "missing.example.com", Port: "80"},
		{Name: "elsewhere", Host: "example.org", Port: "80"},
	}}, nil)
	found.Until("ldap", "10.0.0.1:636")
	found.Until("srv", "10.0.0.1:636 weight 5")
	found.Until("many", strings.Join(many, ", "))
	found.Until("text", "")
	found.Until("missing", "")
	found.Until("elsewhere", fmt.Sprintf("look up example.org: %s returned REFUSED", server.Address))

	if err := server.Put(append(records, "ldap 0 AAAA fd00::1")...); err != nil {
		t.Fatal(err)
	}
	found.Until("ldap", "[fd00::1]:636")
	found.Until("srv", "[fd00::1]:636 weight 5")
}
