package certificates

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/renewal"
)

// maxAttempt is the time limit of one attempt. The next attempt resumes the order.
const maxAttempt = 5 * time.Minute

// maxMissingDownloads is the number of failures from which a certificate is ordered again if the CA
// issued it in an earlier attempt, and still cannot find it.
const maxMissingDownloads = 3

// job is one attempt at a certificate. Its steps are in the log, so that another leader can resume.
type job struct {
	*Renewer
	inputs

	progress *fsmpb.CertificateProgress
	client   *client
	account  acme.Account
	shared   *sharedAccount
	zone     *zone // nil for HTTP-01
	// issued stores the new certificate in place of the secret version replaces.
	issued   *fsmpb.PutSecret
	replaces string
}

// work makes one attempt and records its outcome. It returns an error if it could not record it.
func (r *Renewer) work(ctx context.Context, in inputs) error {
	attempt, cancel := context.WithTimeout(ctx, maxAttempt)
	defer cancel()
	j := &job{Renewer: r, inputs: in, progress: progressOf(in.of), shared: r.sharedBy(in)}
	if j.progress.Failures == 0 {
		clearProblem(j.progress) // the order no longer waits for its challenge route
	}
	err := j.step(attempt)
	switch {
	case ctx.Err() != nil || errors.Is(err, errStale):
		return errStale // the next attempt continues, here or on the next leader
	case err == nil:
		if err = j.succeed(ctx); err == nil || errors.Is(err, errStale) {
			return err
		}
	}
	return j.fail(ctx, err)
}

// fail records an error and schedules the next attempt.
func (j *job) fail(ctx context.Context, err error) error {
	if _, invalid := errors.AsType[*validationError](err); invalid {
		dropOrder(j.progress)
	}
	p, now := j.progress, j.Now()
	retryAfter := j.client.retryAfter()
	paused, isPaused := errors.AsType[*pausedError](err)
	// Waiting for a given time counts as failing, but does not lengthen the backoff.
	waits := isPaused || retryAfter > 0
	if !waits || p.Failures == 0 {
		p.Failures++
	}
	p.Detail, p.Reason = detailOf(err), reasonOf(err)
	pause := retryIn(p.Failures, renewal.Leaf(j.secret()), retryAfter, now)
	p.Next = now.Add(max(pause, j.zone.retryAfter())).UnixNano()
	if isPaused {
		p.Next = paused.until.UnixNano()
	}
	j.Log.Warn("certificate order failed", "tenant", j.of.Tenant, "certificate", j.of.Name, "reason", p.Detail, "attempts", p.Failures)
	return j.record(ctx, j.inputs, &fsmpb.RecordCertificate{Progress: p})
}

// succeed records a successful attempt, and stores the certificate if one was issued. After an
// error, j.progress still has the order, so that the next attempt can download the certificate.
func (j *job) succeed(ctx context.Context) error {
	p := proto.CloneOf(j.progress)
	p.Failures = 0
	clearProblem(p)
	dropOrder(p)
	if j.issued == nil {
		return j.record(ctx, j.inputs, &fsmpb.RecordCertificate{Progress: p})
	}
	p.Version = fsm.Version(j.Cluster.State().Index(), j.issued.Hash) // only the hash is compared
	return j.record(ctx, j.inputs, &fsmpb.RecordCertificate{Progress: p, Secret: j.issued, SecretVersion: j.replaces})
}

// secret returns the certificate's secret as it is now, or nil.
func (j *job) secret() *fsmpb.Secret {
	secret, _ := j.Cluster.State().Secret(j.of.Tenant, j.of.Name)
	return secret
}

// step asks when to renew, or orders or signs a certificate.
func (j *job) step(ctx context.Context) (err error) {
	if j.issuer == nil {
		return fmt.Errorf("the issuer %q does not exist", j.of.Spec.GetIssuer())
	}
	if j.isLocal() {
		return j.sign(ctx)
	}
	if j.client, err = j.clientFor(j.issuer.Spec); err != nil {
		return err
	}
	if j.Now().Before(renewal.NextOrder(j.Cluster.State(), j.of)) {
		j.askWhen(ctx)
		return nil
	}
	if j.reusable {
		j.reuse(ctx)
		if j.Now().UnixNano() < j.progress.Next || j.issuer.Spec.GetDns() == nil {
			return nil // an HTTP-01 order must first wait for its route
		}
	}
	if j.zone, err = j.zoneOf(j.issuer); err != nil {
		return err
	}
	if j.key == nil {
		return errors.New("the tenant has no ACME account key: create one by running ecpctl issuers put again")
	}
	order, key, err := j.openOrder(ctx)
	if isUnknownAccount(err) && j.account.Location != "" {
		j.shared.registered.Store(nil)
		order, key, err = j.openOrder(ctx)
	}
	if err != nil {
		return err
	}
	lastDownload := order.Status == acme.StatusValid && j.progress.Failures >= maxMissingDownloads
	if order, err = j.finalize(ctx, order, key); err == nil {
		err = j.download(ctx, order, key)
	}
	mayHaveBeenIssued := order.Status == acme.StatusValid || order.Status == acme.StatusProcessing
	mayAppear := mayHaveBeenIssued && isNotFound(err) && !lastDownload
	if isRejection(err) && !mayAppear {
		dropOrder(j.progress)
	}
	return err
}

// openOrder returns the recorded order or a new one, with its private key.
func (j *job) openOrder(ctx context.Context) (acme.Order, crypto.Signer, error) {
	if err := j.useAccount(ctx); err != nil {
		return acme.Order{}, nil, err
	}
	order, key, err := j.resume(ctx)
	if err != nil || key != nil {
		return order, key, err
	}
	return j.place(ctx)
}

// givesUpOn reports whether a request about an earlier order or certificate will keep failing.
// Some CAs respond with 500 if they do not know it, so that counts too, except in the first attempt.
func (j *job) givesUpOn(err error) bool {
	p, _ := errors.AsType[acme.Problem](err)
	return isRejection(err) ||
		p.Status == http.StatusInternalServerError && j.progress.Failures > 0 && j.client.transport.throttled == nil
}

// resume returns the recorded order and its private key. The key is nil if there is no order that
// can still succeed.
func (j *job) resume(ctx context.Context) (acme.Order, crypto.Signer, error) {
	if j.progress.Order == "" {
		return acme.Order{}, nil, nil
	}
	var authorizations []acme.Authorization
	order, err := repeatNotFound(ctx, func() (acme.Order, error) {
		return j.client.GetOrder(ctx, j.account, acme.Order{Location: j.progress.Order})
	})
	if err == nil && order.Status != acme.StatusValid {
		authorizations, err = j.authorizationsOf(ctx, order)
	}
	if err != nil && !j.givesUpOn(err) {
		return acme.Order{}, nil, err // the CA is unavailable, and may still have the order
	}
	failed := func(a acme.Authorization) bool { return failureOf(a) != nil }
	if err == nil && order.Status != acme.StatusInvalid && !slices.ContainsFunc(authorizations, failed) {
		if plain, err := j.Keys.Open(j.of.Tenant, fsm.SealedOrder(j.of.Name), j.progress.KeyId, j.progress.Sealed); err == nil {
			key, err := signer(plain)
			return order, key, err
		}
	}
	j.clean(ctx, authorizations)
	dropOrder(j.progress)
	return acme.Order{}, nil, nil
}

// place creates an order, and records its URL and private key before anything else happens.
func (j *job) place(ctx context.Context) (acme.Order, crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return acme.Order{}, nil, err
	}
	plain, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return acme.Order{}, nil, err
	}
	secret := j.secret()
	order := acme.Order{Profile: j.of.Spec.GetProfile(), Replaces: j.predecessor(secret)}
	for _, name := range j.of.Spec.GetNames() {
		order.Identifiers = append(order.Identifiers, acme.Identifier{Type: "dns", Value: name})
	}
	placed, err := j.newOrder(ctx, order)
	if order.Replaces != "" && j.givesUpOn(err) {
		order.Replaces = "" // it has been replaced already, or belongs to a previous account
		placed, err = j.newOrder(ctx, order)
	}
	if err != nil {
		return acme.Order{}, nil, err
	}
	j.progress.Sealed, j.progress.KeyId = j.Keys.Seal(j.of.Tenant, fsm.SealedOrder(j.of.Name), plain)
	j.progress.Order, j.progress.OrderedOver = placed.Location, cmp.Or(secret.GetVersion(), "none")
	return placed, key, j.record(ctx, j.inputs, &fsmpb.RecordCertificate{Progress: j.progress})
}

// predecessor returns the ARI identifier of the certificate that a new order replaces, or "". Such
// orders are exempt from rate limits. The CA must be the same, and at least one name too.
func (j *job) predecessor(secret *fsmpb.Secret) string {
	wanted := func(name string) bool { return slices.Contains(j.of.Spec.GetNames(), name) }
	sameCA := j.progress.Directory == "" || j.progress.Directory == j.client.Directory
	if renewal.IsIssued(secret, j.progress) && sameCA && slices.ContainsFunc(renewal.Leaf(secret).GetDnsNames(), wanted) {
		return j.progress.AuthorityId
	}
	return ""
}

func dropOrder(p *fsmpb.CertificateProgress) {
	p.Sealed, p.KeyId, p.Order, p.OrderedOver = nil, "", "", ""
}

// finalize solves an order's challenges and waits until the certificate is issued.
func (j *job) finalize(ctx context.Context, order acme.Order, key crypto.Signer) (acme.Order, error) {
	if order.Status == acme.StatusValid {
		return order, nil
	}
	if err := j.validate(ctx, order); err != nil {
		return order, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: j.of.Spec.GetNames()}, key)
	if err != nil {
		return order, err
	}
	order, err = repeatNotFound(ctx, func() (acme.Order, error) {
		// With an order that is already processing, this resumes the polling.
		order, err = j.client.FinalizeOrder(ctx, j.account, order, request)
		return order, err
	})
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("the CA did not issue the certificate within %v", maxAttempt)
	}
	return order, err
}

// download fetches the certificate into j.issued and schedules its renewal.
func (j *job) download(ctx context.Context, order acme.Order, key crypto.Signer) error {
	chains, err := repeatNotFound(ctx, func() ([]acme.Certificate, error) {
		return j.client.GetCertificateChain(ctx, j.account, order.Certificate)
	})
	if err != nil {
		return err
	}
	block, _ := pem.Decode(chains[0].ChainPEM)
	if block == nil {
		return errors.New("the CA returned no certificate")
	}
	parsed, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return fmt.Errorf("parse the issued certificate: %w", err)
	}
	id, err := acme.ARIUniqueIdentifier(parsed)
	if err != nil {
		return fmt.Errorf("parse the issued certificate: %w", err)
	}
	plain, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: plain})
	command, err := j.Secret(ctx, j.of.Tenant, j.of.Name, chains[0].ChainPEM, keyPEM)
	if err != nil {
		return err
	}
	secret := j.secret()
	if !bytes.Equal(secret.GetHash(), command.Hash) && j.supersedesOrder(secret) {
		j.progress.Next = renewal.TwoThirds(renewal.Leaf(secret)).UnixNano()
		return nil
	}
	leaf := &fsmpb.Certificate{NotBefore: parsed.NotBefore.UnixNano(), NotAfter: parsed.NotAfter.UnixNano()}
	j.issued, j.replaces = command, secret.GetVersion()
	j.progress.AuthorityId, j.progress.Directory = id, j.client.Directory
	j.progress.Next = renewal.TwoThirds(leaf).UnixNano()
	if info := chains[0].RenewalInfo; info != nil && info.HasWindow() {
		j.progress.Next = suggested(info, leaf)
	}
	j.askLater(chains[0].RenewalInfo)
	return nil
}

// supersedesOrder reports whether a user has stored a certificate since the order was placed, and
// it makes the order unnecessary: it is from a CA, covers all names and is not due for renewal.
func (j *job) supersedesOrder(secret *fsmpb.Secret) bool {
	leaf, before := renewal.Leaf(secret), j.progress.OrderedOver
	if leaf == nil || before == "" || fsm.VersionHash(before) == fsm.VersionHash(secret.Version) {
		return false
	}
	return leaf.Subject != leaf.Issuer && j.Now().Before(renewal.TwoThirds(leaf)) && renewal.Covers(leaf, j.of.Spec.GetNames())
}
