package conformance

import (
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/gateway-api/conformance"
	"sigs.k8s.io/gateway-api/conformance/tests"
	"sigs.k8s.io/gateway-api/conformance/utils/suite"

	"github.com/org/envoy-control-plane/deploy/testkit"
)

const projectURL = "https://github.com/org/envoy-control-plane"

var selection = flag.String("tests", "", "run only the conformance tests whose names match this regular expression")

// TestConformance runs the suite, which reads the features to test from the status of the
// GatewayClass. The controller is therefore tested for exactly what it claims.
func TestConformance(t *testing.T) {
	skipped := unselected(t)
	t.Logf("the logs of all processes are in %s", paths.Run)
	network := newNetwork(t)
	kube := startKubernetes(t)
	pods := startKubelet(t, kube, network)
	startLoadBalancer(t, kube, network, pods)
	nodes := startNodes(t)
	controller := startController(t, kube, nodes)
	deployProxies(t, kube, nodes)

	options := conformance.DefaultOptions(t)
	createClass(t, options.Client, options.GatewayClassName)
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
	options.UsableNetworkAddresses = ipAddress(staticAddress)
	options.UnusableNetworkAddresses = ipAddress("192.0.2.1")
	options.Mode = "emulated-kubelet-and-pod-network" // the report's only field for the environment
	options.Implementation.Organization, options.Implementation.Project = "org", "envoy-control-plane"
	options.Implementation.URL, options.Implementation.Contact = projectURL, []string{projectURL + "/issues"}
	options.Hook = func(t *testing.T, test suite.ConformanceTest, _ *suite.ConformanceTestSuite) {
		select {
		case <-controller.Done():
			t.Errorf("the controller has exited; see %s", controller.LogFile())
		default:
		}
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

// createClass creates the GatewayClass and waits until the controller has listed its features.
func createClass(t *testing.T, c client.Client, name string) {
	class := &gatewayv1.GatewayClass{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       gatewayv1.GatewayClassSpec{ControllerName: "ecp.internal/gateway"},
	}
	require.NoError(t, c.Create(t.Context(), class))
	testkit.Eventually(t, "the status of the GatewayClass", func() error {
		if err := c.Get(t.Context(), client.ObjectKeyFromObject(class), class); err != nil {
			return err
		}
		if !slices.Contains(class.Status.SupportedFeatures, gatewayv1.SupportedFeature{Name: "Gateway"}) {
			return errors.New("supportedFeatures does not list Gateway")
		}
		return nil
	})
}

func ipAddress(ip string) []gatewayv1.GatewaySpecAddress {
	return []gatewayv1.GatewaySpecAddress{{Type: new(gatewayv1.IPAddressType), Value: ip}}
}
