package agentapi

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/released"
)

// Agents and nodes are upgraded separately, so the wire format may only grow.
func TestReleasedProtocol(t *testing.T) {
	facts, err := released.GoAPI(t.Context(), "github.com/org/envoy-control-plane/internal/agent/agentapi")
	if err != nil {
		t.Fatal(err)
	}
	onTheWire := regexp.MustCompile(`json:"|: const .* = "`)
	facts = append(slices.DeleteFunc(facts, func(fact string) bool { return !onTheWire.MatchString(fact) }),
		"certificate subject: "+EnrolmentSubject("ID").String(),
		"sample token: "+sampleToken().Encode(),
		fmt.Sprintf("sample snapshot: %q", sampleSnapshot()))
	released.Check(t, "../../../internal/test/released/interfaces/agentapi.txt", facts)
}
