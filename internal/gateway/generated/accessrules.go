package generated

import (
	"encoding/json"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// StoredAccessRules is like [kinds.AccessRules], for the body of a stored document, which may be nil.
func StoredAccessRules(body []byte) string {
	var stored fsmpb.Document
	var object struct {
		Metadata struct{ Annotations map[string]string }
	}
	if proto.Unmarshal(body, &stored) == nil {
		_ = json.Unmarshal(stored.GetJson(), &object) // it is valid, or absent
	}
	return kinds.AccessRules(object.Metadata.Annotations)
}
