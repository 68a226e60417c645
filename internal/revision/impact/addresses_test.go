package impact

import (
	"testing"

	rbacfilterv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"
)

func TestOnlyAllowedClientsAreNamed(t *testing.T) {
	t.Parallel()
	const office = `{"address_prefix": "10.1.0.0", "prefix_len": 16}`
	const anyRequest, fromOffice = `{"any": true}`, `{"remote_ip": ` + office + `}`
	for name, c := range map[string]struct {
		permission, principal string
		isNamed               bool
	}{
		"allowed":     {anyRequest, fromOffice, true},
		"excluded":    {anyRequest, `{"not_id": ` + fromOffice + `}`, false},
		"destination": {`{"destination_ip": ` + office + `}`, fromOffice, false},
	} {
		var perRoute rbacfilterv3.RBACPerRoute
		policy := `{"permissions": [` + c.permission + `], "principals": [` + c.principal + `]}`
		if err := protojson.Unmarshal([]byte(`{"rbac": {"rules": {"policies": {"p": `+policy+`}}}}`), &perRoute); err != nil {
			t.Fatal(err)
		}
		config, err := anypb.New(&perRoute)
		if err != nil {
			t.Fatal(err)
		}
		ranges, ok := (&rule{allowLists: []*anypb.Any{config}}).allowedRanges()
		if ok != c.isNamed || ranges["10.1.0.0/16"] != c.isNamed {
			t.Errorf("%s: got %v (%t)", name, ranges, ok)
		}
	}
}
