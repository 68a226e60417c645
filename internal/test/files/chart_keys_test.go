//go:build full

package files_test

import (
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
)

const (
	selfIssuedValues = helmCases + "self-issued.yaml"
	plaintextValues  = chart + "/values-plaintext.yaml"
)

// TestChartChoosesTLS checks that the nodes require mTLS unless the values explicitly disable it.
func TestChartChoosesTLS(t *testing.T) {
	for values, want := range map[string][3]string{
		defaultValues:     {"only", "only", ""},
		"helm/plain.yaml": {"only", "only", ""},
		plaintextValues:   {"off", "off", "true"},
	} {
		env := podEnvironment(t, render(t, values), "node-0")
		if got := [3]string{env["PEER_TLS"], env["XDS_TLS"], env["INSECURE_XDS"]}; got != want {
			t.Errorf("%s: PEER_TLS, XDS_TLS and INSECURE_XDS are %q, want %q", values, got, want)
		}
	}
}

// TestChartRendersNoKeys checks that rendering is repeatable, and works with the values of a release
// that predates generated keys, as after --reuse-values.
func TestChartRendersNoKeys(t *testing.T) {
	first := manifests(t, selfIssuedValues)
	if manifests(t, selfIssuedValues) != first {
		t.Error("two renderings differ")
	}
	const values = helmCases + "identity.yaml"
	if manifests(t, values, "generateKeys=null,identity.selfIssued=null") != manifests(t, values) {
		t.Error("the new values change the rendering when they are missing")
	}
}

// TestChartGeneratesOnlyNeededSecrets also checks that Secrets which the values name are left to the user.
func TestChartGeneratesOnlyNeededSecrets(t *testing.T) {
	const name = "Job/envoy-control-create-keys"
	for _, c := range []struct{ values, set, want string }{
		{defaultValues, "generateKeys=true", "enrolment,gossip,keys,nodes,secrets"},
		{plaintextValues, "generateKeys=true,enrolment=null", "keys,secrets"},
		{plaintextValues, "generateKeys=true,identity.enabled=true", "gossip,keys,secrets"},
		{selfIssuedValues, "existingSecret=a,identity.gossipSecret=b", "enrolment,keys,nodes"},
		{selfIssuedValues, "secretsKey.existingSecret=a,identity.authorities.nodes.name=b,enrolment.existingSecret=c", "gossip,secrets"},
	} {
		args := only[batchv1.Job](t, render(t, c.values, c.set), name).Spec.Template.Spec.Containers[0].Args
		if !slices.Contains(args, "--secrets="+c.want) {
			t.Errorf("with %s, the Job runs %v, want the Secrets %s", c.set, args, c.want)
		}
	}
	if render(t, plaintextValues, "generateKeys=true,existingSecret=a,secretsKey.existingSecret=b")[name] != nil {
		t.Error("there is a Job with nothing to create")
	}
}
