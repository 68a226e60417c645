package fleetstate

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/site"
)

// Secrets finds a secret by name. It returns nil for a missing one.
type Secrets func(name string) *fsmpb.Secret

// CurrentSecrets finds a tenant's secrets in a state.
func CurrentSecrets(st *fsm.State, tenant string) Secrets {
	return func(name string) *fsmpb.Secret {
		x, _ := st.Secret(tenant, name)
		return x
	}
}

// SiteVersion returns the version of a site from its parts in a revision, or "" if it does not exist.
// Their versions contain log indexes, so a site that is created again has a new one.
func SiteVersion(parts site.Parts, rev *fsm.Revision, secrets Secrets) string {
	if len(parts.Documents) == 0 {
		return ""
	}
	h := sha256.New()
	for _, id := range parts.Documents {
		res, _ := rev.Resource(fsm.TypeDocument, id)
		_, _ = fmt.Fprintln(h, id, res.GetVersion())
	}
	for _, name := range parts.Secrets {
		_, _ = fmt.Fprintln(h, name, secrets(name).GetVersion())
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}
