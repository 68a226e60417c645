package secrets

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision"
)

// lostHostnames returns a notice if a secret's new certificate lacks a name that the stored one has,
// and that a Gateway listener serves with it.
func lostHostnames(c *rest.Call, st *fsm.State, secret string, chain []*fsmpb.Certificate) []wire.FieldError {
	tenant := c.Param("tenant")
	stored, _ := st.Secret(tenant, secret)
	old := stored.GetInfo().GetCertificates()
	if len(old) == 0 || len(chain) == 0 || slices.Equal(old[0].GetDnsNames(), chain[0].GetDnsNames()) {
		return nil
	}
	var lost []string
	for f := range st.Fleets(tenant, "") {
		rev, _ := st.Revision(tenant, f.GetName(), 0)
		if !rev.HasDocuments() || !c.HasRole(f.GetName()) {
			continue
		}
		for res := range rev.Resources(fsm.TypeListener) {
			if rev.IsGenerated(res.GetName()) && fsm.Refers(res, fsmpb.Reference_SECRET, secret) {
				lost = append(lost, serverNamesOf(rev, res, secret)...)
			}
		}
	}
	lost = slices.DeleteFunc(lost, func(name string) bool {
		return !names.CertificateCovers(old[0].GetDnsNames(), name) || names.CertificateCovers(chain[0].GetDnsNames(), name)
	})
	if len(lost) == 0 {
		return nil
	}
	return []wire.FieldError{{Code: wire.CodeUnusableCertificate, Detail: fmt.Sprintf("unlike the previous certificate, "+
		"this one is not valid for %.300s, which a Gateway serves with it; "+
		"clients will reject it until you change the listener or the certificate", strings.Join(rest.SortedSet(lost), ", "))}}
}

// WaitingFleetNotices returns a notice for the first fleets whose Ingresses have lacked a certificate. They keep the
// default one until their documents are translated again, which only the Kubernetes controller does itself.
func WaitingFleetNotices(c *rest.Call, st *fsm.State, secret *fsmpb.PutSecret) (notices []wire.FieldError) {
	if len(secret.GetInfo().GetCertificates()) == 0 {
		return nil
	}
	for f := range st.Fleets(secret.GetTenant(), "") {
		rev, _ := st.Revision(f.GetTenant(), f.GetName(), 0)
		for res := range rev.Resources(fsm.TypeTranslationInputs) {
			inputs := &fsmpb.TranslationInputs{}
			if bytes.Contains(res.GetBody(), []byte(secret.GetName())) && c.HasRole(f.GetName()) && proto.Unmarshal(res.GetBody(), inputs) == nil &&
				!inputs.GetKubernetesSemantics() && slices.Contains(inputs.GetMissingSecrets(), secret.GetName()) && len(notices) < rest.MaxListed {
				notices = append(notices, wire.FieldError{Detail: fmt.Sprintf(
					"fleet %s uses this certificate only after its next change: apply the Ingress that names it again", f.GetName())})
			}
		}
	}
	return notices
}

// serverNamesOf returns the server names for which a secret is a listener's only certificate.
func serverNamesOf(rev *fsm.Revision, listener *fsmpb.Resource, secret string) (serverNames []string) {
	reader := revision.NewReader(rev, nil)
	for _, chain := range reader.Listener(listener).Chains {
		secrets := reader.DecodeChain(chain).TLS.GetCommonTlsContext().GetTlsCertificateSdsSecretConfigs()
		if len(secrets) == 1 && secrets[0].GetName() == secret {
			serverNames = append(serverNames, chain.ServerNames...)
		}
	}
	return serverNames
}
