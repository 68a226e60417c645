package api_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// TestRotationRegistersFirst uses a CA that accepts each external account binding once.
func TestRotationRegistersFirst(t *testing.T) {
	t.Parallel()
	used, closed, down := map[string]bool{"k1": true}, 0, false
	r := newRig(t, withEnvoy, withSealer, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.CloseAccount = func(context.Context, *fsmpb.IssuerSpec, *fsmpb.Account) error { closed++; return nil }
		d.RegisterAccount = func(_ context.Context, issuer *fsmpb.Issuer, _ *fsmpb.Account) error {
			switch kid := issuer.GetSpec().GetEabKid(); {
			case kid == "" && down:
				return errors.New("connection refused")
			case used[kid]:
				return errors.New("already bound")
			case kid != "":
				used[kid] = true
			}
			return nil
		}
	})
	r.put(issuersPath+"/bound", `{"accept_terms":true,"eab":{"kid":"k1","key":"AAAA"}}`).is(201)
	r.put(issuersPath+"/open", `{"accept_terms":true,"directory":"`+wire.LetsEncryptStaging+`"}`).is(201)
	const rotate, fresh = issuersPath + "/rotate", `{"eab":{"kid":"k2","key":"BBBB"}}`
	index := r.ledger.state().Index()

	if p := r.post(rotate, "").refused(wire.CodeRegistrationFailed); !strings.Contains(p.Detail, `"bound"`) || !strings.Contains(p.Detail, "already bound") {
		t.Error(p.Detail)
	}
	r.post(rotate+"?issuer=bound", "").refused(wire.CodeInvalid, "eab")
	r.post(rotate+"?issuer=bound", `{"eab":{"kid":"k2"}}`).refused(wire.CodeInvalid, "eab.key")
	r.post(rotate+"?issuer=none", fresh).refused(wire.CodeIssuerNotFound)
	down = true
	if p := r.post(rotate+"?issuer=bound", fresh).refused(wire.CodeRegistrationFailed); !strings.Contains(p.Detail, `"open"`) {
		t.Error(p.Detail)
	}
	if r.ledger.state().Index() != index || closed != 0 || used["k2"] {
		t.Fatalf("a failed rotation has written something, closed %d accounts or used the bindings %v", closed, used)
	}

	down = false
	first := r.post(rotate+"?issuer=bound", fresh, wire.HeaderIdempotencyKey, "k").is(200)
	if again := r.post(rotate+"?issuer=bound", fresh, wire.HeaderIdempotencyKey, "k").is(200); !bytes.Equal(first.raw, again.raw) {
		t.Errorf("a replay returns %s, not %s", again.raw, first.raw)
	}
	issuer := decoded[wire.Issuer](r.get(issuersPath+"/bound"), 200)
	if issuer.EAB.KID != "k2" || closed != 2 {
		t.Errorf("the binding is %+v, and %d accounts were closed", issuer.EAB, closed)
	}

	forced := decoded[wire.KeyRotated](r.post(rotate+"?force=true", ""), 200)
	if forced.Thumbprint == issuer.Thumbprint || closed != 4 || len(forced.Warnings) != 1 || !strings.Contains(forced.Warnings[0].Detail, `"bound"`) {
		t.Errorf("forced: %+v, and %d accounts were closed", forced, closed)
	}
}
