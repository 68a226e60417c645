package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// putSecret stores a secret that the proposing node has encrypted. That node makes the hash with its key too, so the
// same secret under a new key counts as new content.
func (t *transition) putSecret(c *fsmpb.PutSecret) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	if c.Name == "" || len(c.Hash) == 0 || len(c.Sealed) == 0 || c.KeyId == "" {
		return nil, Refusal(CodeInvalid, "a secret needs a name, a hash and encrypted content with the name of its key")
	}
	old, exists := t.Secret(c.Tenant, c.Name)
	fleets, taken := c.Fleets, exists && !within(old, c.Within)
	if exists && c.KeepFleets && !taken {
		fleets = old.Fleets
	}
	// Earlier releases recorded no key names, so storing such a secret again must add them.
	described := t.level < LevelCanaries || slices.Equal(old.GetInfo().GetKeys(), c.Info.GetKeys())
	same := exists && described && bytes.Equal(old.Hash, c.Hash) && old.KeyId == c.KeyId && slices.Equal(old.Fleets, fleets)
	if same && !t.isCreateOnly(c.ExpectVersion) {
		return unchanged(), nil
	}
	if taken {
		return nil, Refusal(CodeSecretTaken, "the name %q belongs to a secret that other fleets may use", c.Name)
	}
	if err := t.requireVersion("secret", c.Name, c.ExpectVersion, old.GetVersion()); err != nil {
		return nil, err
	}
	if err := t.writableForTraffic(); err != nil && !t.renews() {
		return nil, err
	}
	if exists && old.GetInfo().GetFor() == "" && c.Info.GetFor() != "" { // proxies would lose it
		if err := t.inUse(c.Tenant, fsmpb.Reference_SECRET, c.Name); err != nil {
			return nil, err
		}
	}
	if len(fleets) == 0 && c.Info.GetFor() == "" {
		if err := t.checkSharing(c.Tenant, c.Name); err != nil {
			return nil, err
		}
	}
	row := &fsmpb.Secret{
		Tenant: c.Tenant, Name: c.Name, Sealed: c.Sealed, KeyId: c.KeyId, Hash: c.Hash,
		Version: Version(t.index, c.Hash), Index: t.index, At: t.stamp, By: t.by, Info: c.Info, Fleets: fleets,
	}
	if t.level >= LevelSiteVersions && bytes.Equal(old.GetHash(), c.Hash) {
		row.StoppedRenewal = old.StoppedRenewal
	}
	if err := t.replaceContent(c.Tenant, t.secretBytes(old), t.secretBytes(row)); err != nil {
		return nil, err
	}
	t.secrets = t.secrets.Insert(key(c.Tenant, c.Name), row)
	if exists {
		t.keepPast(&fsmpb.Past{Secret: old})
	}
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_SecretPut{
		SecretPut: &fsmpb.SecretPut{Name: c.Name, Version: row.Version, KeyId: c.KeyId, Info: c.Info, Fleets: fleets},
	}})
	t.secretsChanged(c.Tenant)
	return &fsmpb.Result{Created: !exists, Warnings: t.outOfDate(c.Info)}, nil
}

// Serves reports whether a fleet may use a secret. Without this, whoever may change one fleet could read every
// secret of the tenant by naming it there.
func Serves(x *fsmpb.Secret, fleet string) bool {
	return x.GetInfo().GetFor() == "" && (len(x.GetFleets()) == 0 || slices.Contains(x.Fleets, fleet))
}

// within reports whether only these fleets may use a secret; none stands for the whole tenant. A user who operates
// only these fleets may replace and delete no other secrets. Apply checks it, because the proposing node may lag.
func within(x *fsmpb.Secret, fleets []string) bool {
	if len(fleets) == 0 {
		return true
	}
	return len(x.Fleets) > 0 && !slices.ContainsFunc(x.Fleets, func(f string) bool { return !slices.Contains(fleets, f) })
}

// outOfDate warns of certificates that do not hold at the time of the log.
func (t *transition) outOfDate(info *fsmpb.SecretInfo) []*fsmpb.FieldError {
	var out []*fsmpb.FieldError
	for i, c := range info.GetCertificates() {
		var when string
		switch {
		case c.NotAfter <= t.stamp:
			when = "has expired"
			if t.level >= LevelBounds { // the state keeps answers, which must be the same on older nodes
				when += " on " + time.Unix(0, c.NotAfter).UTC().Format(time.DateOnly)
			}
		case c.NotBefore > t.stamp:
			when = "is not valid yet"
		default:
			continue
		}
		if len(out) < maxWarnings {
			out = append(out, &fsmpb.FieldError{Path: info.Kind, Detail: fmt.Sprintf("certificate %d (%s) %s", i+1, c.Subject, when)})
		}
	}
	return out
}

// FirstToExpire returns the certificate of a secret that expires first, nil if it has none.
func FirstToExpire(x *fsmpb.Secret) (first *fsmpb.Certificate) {
	for _, c := range x.GetInfo().GetCertificates() {
		if first == nil || c.NotAfter < first.NotAfter {
			first = c
		}
	}
	return first
}

// ExpiresSoon reports whether a certificate should have been renewed: a week is left or less, or a fifth of its life
// if that is shorter.
func ExpiresSoon(c *fsmpb.Certificate, now time.Time) bool {
	left := time.Duration(c.GetNotAfter() - now.UnixNano())
	return c != nil && left <= min(7*24*time.Hour, time.Duration(c.NotAfter-c.NotBefore)/5)
}

func (t *transition) deleteSecret(c *fsmpb.DeleteSecret) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	old, ok := t.Secret(c.Tenant, c.Name)
	if !ok || !within(old, c.Within) {
		return nil, Refusal(CodeSecretNotFound, "tenant %q has no secret %q", c.Tenant, c.Name)
	}
	if err := t.writable(); err != nil {
		return nil, err
	}
	if err := t.inUse(c.Tenant, fsmpb.Reference_SECRET, c.Name); err != nil && !c.Force {
		return nil, err
	}
	for x := range t.Sources(c.Tenant, "") {
		if x.GetSpec().GetSecret() == c.Name && !c.Force {
			return nil, Refusal(CodeInUse, "source %q needs it", x.Name)
		}
	}
	t.keepRestriction(c.Tenant, c.Name)
	t.budget.free(c.Tenant, Usage{Content: t.secretBytes(old)})
	t.secrets = t.secrets.Delete(key(c.Tenant, c.Name))
	t.dropPastSecrets(c.Tenant, c.Name)
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_SecretDeleted{
		SecretDeleted: &fsmpb.SecretDeleted{Name: c.Name},
	}})
	return &fsmpb.Result{}, nil
}
