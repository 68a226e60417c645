package agentapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestLargeFactsKeepTheProblems(t *testing.T) {
	envoy := &Envoy{UnhealthyHosts: slices.Repeat([]UnhealthyHost{{Cluster: "c", Address: "192.0.2.1:80"}}, 200)}
	for i := range 5000 {
		envoy.Clusters = append(envoy.Clusters, ClusterHealth{Name: fmt.Sprint("cluster-", i), Healthy: 1, Total: 1})
	}
	envoy.Clusters[4999].Healthy = 0
	exit := &Exit{Signal: "SIGSEGV", Log: slices.Repeat([]string{strings.Repeat("<", 100)}, 100)}
	body, err := SyncRequest{Instance: "i", Facts: Facts{Envoy: envoy, LastExit: exit}}.encode()
	var got SyncRequest
	if err != nil || len(body) > MaxRequestBytes || json.Unmarshal(body, &got) != nil {
		t.Fatalf("%d bytes, %v", len(body), err)
	}
	f := got.Facts
	if !f.Truncated || f.Envoy.Clusters[0].Name != "cluster-4999" || len(f.Envoy.UnhealthyHosts) != MaxUnhealthyHosts ||
		len(f.LastExit.Log) == 0 {
		t.Errorf("sent %s", body)
	}
	if len(envoy.Clusters) != 5000 || envoy.Clusters[0].Name != "cluster-0" || len(exit.Log) != 100 {
		t.Error("the caller's facts were modified")
	}
}
