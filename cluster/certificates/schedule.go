package certificates

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/renewal"
)

// askAgain is the interval between requests for renewal information (ARI, RFC 9773), unless the CA
// sets another.
const askAgain = 6 * time.Hour

// suggested returns the renewal time that the CA suggests, but leaves a tenth of the lifetime for
// retries.
func suggested(info *acme.RenewalInfo, leaf *fsmpb.Certificate) int64 {
	return min(info.SelectedTime.UnixNano(), leaf.GetNotAfter()-(leaf.GetNotAfter()-leaf.GetNotBefore())/10)
}

// pauseAfter returns the backoff after a number of consecutive failures. Let's Encrypt allows a
// name five failed validations in a row, and then one every twelve minutes.
func pauseAfter(failures uint32) time.Duration {
	if failures <= 3 {
		return time.Minute << (failures - 1)
	}
	return min(time.Hour<<min(failures-4, 5), 24*time.Hour)
}

// retryIn returns the delay before the next attempt. leaf is the certificate in use, or nil, and
// retryAfter is the delay that the CA has asked for, or 0.
func retryIn(failures uint32, leaf *fsmpb.Certificate, retryAfter time.Duration, now time.Time) time.Duration {
	pause := pauseAfter(failures)
	if leaf != nil {
		// Attempts become more frequent towards the expiry, and less frequent after it. The floor
		// keeps certificates that last days within the rate limits of public CAs. Only private CAs
		// issue shorter ones.
		floor := min(max(time.Duration(leaf.NotAfter-leaf.NotBefore)/100, 10*time.Second), 15*time.Minute)
		pause = min(pause, max(time.Unix(0, leaf.NotAfter).Sub(now).Abs()/4, floor))
	}
	if retryAfter > 0 {
		return max(retryAfter, min(pause, time.Minute))
	}
	return pause
}

// nextQuestion returns when to request renewal information. After a change of leader or a restore,
// that is immediately.
func (r *Renewer) nextQuestion(st *fsm.State, c *fsmpb.ManagedCertificate) time.Time {
	if issuer, _ := st.Issuer(c.GetTenant(), c.GetSpec().GetIssuer()); issuer.GetSpec().GetLocal() != nil {
		return r.Now().Add(askAgain) // there is nobody to ask
	}
	secret, _ := st.Secret(c.GetTenant(), c.GetName())
	if p := c.GetProgress(); p.GetFailures() > 0 || p.GetOrder() != "" || !renewal.IsIssued(secret, p) {
		return r.Now().Add(askAgain) // an attempt is pending, or the CA does not know the certificate
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.askAt[keyOf(c)]
}

// askLater schedules the next request for renewal information. info is the last response, or nil.
func (j *job) askLater(info *acme.RenewalInfo) {
	pause := askAgain
	if info != nil && info.RetryAfter != nil {
		pause = min(max(time.Until(*info.RetryAfter), time.Minute), 24*time.Hour)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.askAt[keyOf(j.of)] = j.Now().Add(pause)
}

// askWhen asks the CA when to renew. If that fails, the schedule stays as it is.
func (j *job) askWhen(ctx context.Context) {
	j.askLater(nil)
	id, err := leafOf(j.progress.AuthorityId)
	if err != nil || j.client.ping(ctx) != nil {
		return
	}
	info, err := j.client.GetRenewalInfo(ctx, id)
	if err != nil || !info.HasWindow() {
		return
	}
	j.askLater(&info)
	next, leaf := time.Unix(0, j.progress.Next), renewal.Leaf(j.secret())
	if leaf != nil && (next.Before(info.SuggestedWindow.Start) || next.After(info.SuggestedWindow.End)) {
		j.progress.Next = suggested(&info, leaf)
	}
}

// leafOf returns a certificate with only the fields that make up an ARI identifier.
func leafOf(authorityID string) (*x509.Certificate, error) {
	authority, serial, _ := strings.Cut(authorityID, ".")
	key, err := base64.RawURLEncoding.DecodeString(authority)
	number, wrong := base64.RawURLEncoding.DecodeString(serial)
	if err := errors.Join(err, wrong); err != nil || len(number) == 0 {
		return nil, fmt.Errorf("%q is not a valid certificate id: %w", authorityID, err)
	}
	return &x509.Certificate{AuthorityKeyId: key, SerialNumber: new(big.Int).SetBytes(number)}, nil
}
