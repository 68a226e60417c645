package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// The cache has only the metadata of Opaque Secrets, since most are none of the controller's business.

// storedCredentials describes a secret in the tenant that was copied from an Opaque Secret.
type storedCredentials struct {
	// fleets is sorted and separated by commas. It is empty if the tenant has no such secret.
	fleets string
	// version is the secret's, and reveals manual changes.
	version string
	// input identifies the resourceVersion, keys and fleets that have been dealt with.
	input string
	// problem says why the Secret is not stored.
	problem string
}

// credentialNeeds has the needed keys by the name of the secret. The key "" stands for all.
type credentialNeeds map[string][]string

// neededCredentials returns the Opaque Secrets that the current and previous policies and Ingresses may use.
func (v *view) neededCredentials(previous documents) credentialNeeds {
	needed, users := credentialNeeds{}, v.ingressVersions(previous)
	for id, current := range v.policies {
		for _, o := range []*object{current, previous[id]} {
			if o != nil && v.omitted[id].object == nil {
				users = append(users, o)
			}
		}
	}
	for _, o := range users {
		for _, ref := range v.permittedCredentials(o) {
			if name := wire.ScopedName(ref.namespace, ref.name); !slices.Contains(needed[name], ref.key) {
				needed[name] = append(needed[name], ref.key)
			}
		}
	}
	return needed
}

func (v *view) permittedCredentials(o *object) (refs []reference) {
	for _, ref := range o.refs {
		if ref.kind != kindOpaque {
			continue
		}
		v.get(ref.id) // records the dependency
		if _, permitted := v.grants(o, ref); permitted {
			refs = append(refs, ref)
		}
	}
	return refs
}

// needCredentials writes the secrets that a fleet needs, and queues those that it has stopped using.
func (f *fleet) needCredentials(ctx context.Context, needed credentialNeeds) error {
	if old := f.credentialNeeds.Swap(&needed); old != nil {
		for name := range *old {
			if needed[name] == nil {
				f.credentials.queue.Add(name)
			}
		}
	}
	return f.credentials.syncAll(ctx, slices.Collect(maps.Keys(needed)))
}

// credentialProblem says why a policy cannot use one of its Secrets, or returns "".
func (f *fleet) credentialProblem(v *view, o *object) string {
	var problems []string
	for _, ref := range v.permittedCredentials(o) {
		name := wire.ScopedName(ref.namespace, ref.name)
		if problem := f.credentials.get(name).problem; problem != "" {
			problems = append(problems, secretID(name)+" cannot be used: "+problem)
		}
	}
	slices.Sort(problems)
	return strings.Join(slices.Compact(problems), "; ")
}

// syncCredentials updates a secret and the fleets that may use it. Unlike a certificate, it is
// deleted if the Secret is missing or invalid, since the edit may have been meant to revoke a password.
func (l *leader) syncCredentials(ctx context.Context, name string, stored *storedCredentials) error {
	var fleets, unplanned, keys []string
	for _, f := range l.allFleets() {
		needed := f.credentialNeeds.Load()
		if needed == nil && slices.Contains(strings.Split(stored.fleets, ","), f.name) {
			unplanned = append(unplanned, f.name)
		}
		if needed != nil && (*needed)[name] != nil {
			fleets, keys = append(fleets, f.name), append(keys, (*needed)[name]...)
		}
	}
	if unplanned != nil {
		if fleets == nil {
			return nil // the secret may be an operator's; a fleet calls again once it has a plan
		}
		// A fleet that cannot plan keeps the keys that it has, and must not delay a revocation for the others.
		current, err := l.API.GetSecret(ctx, name)
		if err == nil {
			keys = append(keys, current.Keys...)
		} else if client.CodeOf(err) != wire.CodeSecretNotFound {
			return fmt.Errorf("read the secret's keys: %w", err)
		}
		fleets = append(fleets, unplanned...)
	}
	o := l.objects.get(opaqueID(name))
	if fleets == nil {
		if stored.fleets == "" {
			return errUnused
		}
		// A secret that only the audit has found may be an operator's, which a raw filter uses.
		force := o == nil && stored.input != ""
		_, err := l.API.DeleteSecret(ctx, name, force)
		if err == nil || !force {
			stored.input = ""
		}
		if code := client.CodeOf(err); code != wire.CodeInUse {
			return deleted(err, code == wire.CodeSecretNotFound, stored, *stored)
		}
		return nil
	}
	slices.Sort(fleets)
	slices.Sort(keys)
	keys = slices.Compact(keys)
	next := storedCredentials{input: "missing", problem: "it does not exist, or is not of type Opaque"}
	if o != nil {
		next.input = fmt.Sprint(o.ResourceVersion, keys, fleets)
	}
	if next.input == stored.input {
		return nil
	}
	if o != nil {
		if err := l.copySecret(ctx, o, keys, fleets, &next); err != nil {
			return err
		}
	}
	if next.problem != "" && stored.fleets != "" {
		if _, err := l.API.DeleteSecret(ctx, name, true); err != nil && client.CodeOf(err) != wire.CodeSecretNotFound {
			return fmt.Errorf("delete the secret: %w", err)
		}
	}
	if next.problem != stored.problem {
		for _, fleet := range fleets {
			if f := l.fleet(fleet); f != nil {
				f.wake()
			}
		}
	}
	*stored = next
	return nil
}

// copySecret writes some keys of a Secret to the tenant, and describes the result or the problem.
func (l *leader) copySecret(ctx context.Context, o *object, keys, fleets []string, result *storedCredentials) error {
	// Unlike a get, a list needs no permission that the watch does not.
	list, err := send[corev1.SecretList](ctx, l.kube.core.Get().Namespace(o.Namespace).Resource("secrets").
		Param("fieldSelector", resources[kindOpaque].selector+",metadata.name="+o.Name).Timeout(maxRequest))
	if err != nil {
		return fmt.Errorf("read the Secret: %w", err)
	}
	if len(list.Items) == 0 {
		return nil
	}
	// As API keys, the user name in a Secret for basic authentication would admit a client.
	if list.Items[0].Type != corev1.SecretTypeOpaque && !slices.Equal(keys, []string{credentials.PasswordsKey}) {
		return nil
	}
	values, needsPasswords := list.Items[0].Data, slices.Contains(keys, credentials.PasswordsKey)
	if file, found := values[credentials.NginxPasswordsKey]; found && needsPasswords && values[credentials.PasswordsKey] == nil {
		values[credentials.PasswordsKey] = file
	}
	maps.DeleteFunc(values, func(key string, _ []byte) bool { return keys[0] != "" && !slices.Contains(keys, key) })
	if len(values) == 0 {
		result.problem = strings.TrimSpace("it has no key " + strings.Join(keys, ", "))
		if needsPasswords {
			result.problem += " or " + credentials.NginxPasswordsKey
		}
		return nil
	}
	name := wire.ScopedName(o.Namespace, o.Name)
	_, err = l.API.PutSecret(ctx, name, credentials.Secret(name, values), fleets...)
	if refusal, ok := errors.AsType[*client.Error](err); ok && isRefusal(err) {
		result.problem = describe(refusal)
		return nil
	} else if err != nil {
		return fmt.Errorf("write the secret: %w", err)
	}
	written, err := l.API.GetSecret(ctx, name)
	if err != nil {
		return fmt.Errorf("read the secret's version: %w", err)
	}
	result.fleets, result.version, result.problem = strings.Join(fleets, ","), written.Version, ""
	return nil
}

// auditCredentials compares the generic secrets that are restricted to the controller's fleets.
func (l *leader) auditCredentials(ctx context.Context, began time.Time, secrets []wire.Secret) {
	listed := map[string]storedCredentials{}
	for _, s := range secrets {
		if key, ok := strings.CutPrefix(s.Name, policyapi.SessionKeyPrefix(s.Fleets[0])); ok {
			l.deleteSessionKey(ctx, s.Name, key)
		} else if len(s.Keys) > 0 {
			listed[s.Name] = storedCredentials{fleets: strings.Join(s.Fleets, ","), version: s.Version}
		}
	}
	// A refused Secret is tried again, since the cause may have been a quota.
	l.credentials.audit(began, listed, func(stored *storedCredentials, listed storedCredentials) {
		if stored.fleets != listed.fleets || stored.version != listed.version || listed.fleets == "" {
			stored.fleets, stored.version, stored.input = listed.fleets, listed.version, ""
		}
	})
}

// deleteSessionKey deletes the HMAC secret that the nodes have created for an OIDC policy, once the
// policy is deleted and no revision needs the secret. policy is NAMESPACE/NAME[/PROVIDER].
func (l *leader) deleteSessionKey(ctx context.Context, name, policy string) {
	const kind = policyapi.KindSecurityPolicy
	if strings.Count(policy, "/") == 2 {
		policy = policy[:strings.LastIndexByte(policy, '/')]
	}
	if !l.objects[kind].HasSynced() || strings.Count(policy, "/") != 1 || l.objects.get(kind+"/"+policy) != nil {
		return
	}
	_, err := l.API.DeleteSecret(ctx, name, false)
	if code := client.CodeOf(err); err != nil && code != wire.CodeInUse && code != wire.CodeSecretNotFound {
		l.Log.Warn("cannot delete a secret; the next audit tries again", "secret", name, "error", err)
	}
}
