package conformance

import (
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/gateway-api/conformance"
	"sigs.k8s.io/gateway-api/conformance/tests"
	"sigs.k8s.io/gateway-api/conformance/utils/suite"

	"github.com/org/envoy-control-plane/internal/test/internal/emulator"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const projectURL = "https://github.com/org/envoy-control-plane"

var selection = flag.String("tests", "", "run only the conformance tests whose names match this regular expression")

// TestConformance runs the suite, which reads the features to test from the status of the
// GatewayClass. The controller is therefore tested for exactly what it claims.
func TestConformance(t *testing.T) {
	skipped := unselected(t)
	install(t, startCluster(t))

	options := conformance.DefaultOptions(t)
	options.GatewayClassName = "ecp"
	options.ConformanceProfiles = []suite.ConformanceProfileName{
		suite.GatewayHTTPConformanceProfileName, suite.GatewayGRPCConformanceProfileName,
		suite.GatewayTLSConformanceProfileName, suite.GatewayTCPConformanceProfileName,
		suite.GatewayUDPConformanceProfileName,
	}
	options.SkipTests = skipped
	options.CleanupBaseResources = false // the whole cluster is discarded
	// These limit single requests to the API server, which a busy machine can starve. The timeouts
	// that measure the controller and the proxies keep their defaults.
	timeouts := &options.TimeoutConfig
	timeouts.CreateTimeout, timeouts.GetTimeout, timeouts.DeleteTimeout = testkit.Patience, testkit.Patience, testkit.Patience
	options.UsableNetworkAddresses = ipAddress(emulator.StaticAddress)
	options.UnusableNetworkAddresses = ipAddress("192.0.2.1")
	// The mode is the report's only field for the environment.
	options.Mode = "emulated-kubelet-pod-network-and-load-balancer"
	options.Implementation.Organization, options.Implementation.Project = "org", "envoy-control-plane"
	options.Implementation.URL, options.Implementation.Contact = projectURL, []string{projectURL + "/issues"}
	options.Hook = func(t *testing.T, test suite.ConformanceTest, _ *suite.ConformanceTestSuite) {
		// Without -v, go test would be silent for minutes.
		switch {
		case t.Failed():
			fmt.Println("failed", test.ShortName)
		case !t.Skipped():
			fmt.Println("passed", test.ShortName)
		}
	}
	conformance.RunConformanceWithOptions(t, options)
}

// unselected returns the names of the tests that -tests excludes.
func unselected(t *testing.T) (names []string) {
	pattern, err := regexp.Compile(*selection)
	require.NoError(t, err)
	for _, test := range tests.ConformanceTests {
		if !pattern.MatchString(test.ShortName) {
			names = append(names, test.ShortName)
		}
	}
	require.Less(t, len(names), len(tests.ConformanceTests), "no test matches %s", pattern)
	return names
}

// startCluster starts an empty cluster, and points KUBECONFIG at it. It has the CRDs of the
// experimental channel, which the retry tests need.
func startCluster(t *testing.T) *emulator.Cluster {
	tools, err := emulator.FindTools(t.Context())
	require.NoError(t, err)
	dir, err := filepath.Abs(runDir)
	require.NoError(t, err)
	t.Logf("the logs of all processes are in %s", dir)
	cluster, err := emulator.Start(t.Context(), emulator.Options{
		Tools: tools, Dir: dir, CRDs: []string{"--kustomize=" + filepath.Join(tools.GatewayAPI, "experimental")},
		Programs: map[string]string{"echo-basic": echoServer, "coredns": filepath.Join(tools.Servers, "coredns")},
		Crashed:  func(err error) { t.Error(err) }, Logf: t.Logf,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Close()) })
	t.Setenv("KUBECONFIG", cluster.Kubeconfig)
	return cluster
}

// install installs the chart, and waits until the controller has listed its features.
func install(t *testing.T, cluster *emulator.Cluster) {
	const chart = "deploy/helm/envoy-control"
	require.NoError(t, cluster.Run(t.Context(), "helm", "install", "envoy-control", chart,
		"--namespace=envoy-control", "--create-namespace", "--wait",
		"--values="+chart+"/values-gateway.yaml", "--values="+chart+"/values-small.yaml",
		"--set=gatewayController.serviceType=LoadBalancer"))
	require.NoError(t, cluster.Run(t.Context(), "kubectl", "wait", "gatewayclass/ecp", "--timeout=3m",
		"--for=jsonpath={.status.supportedFeatures[0].name}"))
}

func ipAddress(ip string) []gatewayv1.GatewaySpecAddress {
	return []gatewayv1.GatewaySpecAddress{{Type: new(gatewayv1.IPAddressType), Value: ip}}
}
