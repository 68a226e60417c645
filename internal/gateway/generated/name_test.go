package generated

import (
	"strings"
	"testing"
)

func TestRouteConfigurationNames(t *testing.T) {
	listener := ListenerName("tcp", 80)
	if !IsPlainRoutes(listener) || IsPlainRoutes(HTTPSRoutesName(listener, "*")) || IsPlainRoutes("web") {
		t.Errorf("only %s is plain", listener)
	}
}

// FuzzClusterNames checks that the parsers read what the builders write.
func FuzzClusterNames(f *testing.F) {
	for _, namespace := range []string{"default", "backend", "otlp"} {
		f.Add(namespace, "web", uint16(80))
	}
	f.Fuzz(func(t *testing.T, namespace, name string, port uint16) {
		ParseCluster(name)
		// A Backend whose name is a number cannot be told from a Service in the namespace "backend".
		if strings.Contains(namespace+name, "/") || strings.Trim(name, "0123456789") == "" {
			return
		}
		for _, cluster := range []string{
			ServiceCluster(namespace, name, int(port), "http"),
			BackendCluster(namespace, name, "http") + "/policy/a/b",
		} {
			gotNamespace, gotName, _ := ParseCluster(cluster)
			if gotNamespace != namespace || gotName != name || IsCollector(cluster) {
				t.Errorf("%s is read as %s/%s; collector: %t", cluster, gotNamespace, gotName, IsCollector(cluster))
			}
		}
		if cluster := CollectorCluster(namespace, name); !IsCollector(cluster) {
			t.Errorf("%s is no collector", cluster)
		}
	})
}
