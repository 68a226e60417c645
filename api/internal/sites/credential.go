package sites

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/site"
)

// addCredentials adds the plan's secrets to the change's batch. It returns a function that records
// them in the result, to be called once the batch has succeeded.
func (x *siteChange) addCredentials(st *fsm.State) (record func(), err error) {
	var actions []string
	var passwords map[string]string
	outcome := map[bool]string{true: "would be "}[x.DryRun]
	for _, c := range x.plan.Credentials {
		if x.s.deps.Sealer == nil {
			return nil, seal.DisabledError()
		}
		old, exists := st.Secret(x.Result.Tenant, c.Secret)
		if exists && !slices.Equal(old.GetFleets(), []string{x.Fleet}) && !x.Force {
			return nil, &site.Error{Code: wire.CodeSecretTaken, Path: c.Field, Detail: fmt.Sprintf(
				"the secret %s would be replaced, but it is not restricted to fleet %s; use force to replace it", c.Secret, x.Fleet)}
		}
		if exists && c.Value != "" && !x.c.AsOperator().HasRole(x.Fleet) { // a comparison would confirm a viewer's guess
			x.Result.Notices = append(x.Result.Notices, wire.FieldError{Path: c.Field, Detail: fmt.Sprintf(
				"the secret %s was not compared, because that needs the operator role", c.Secret)})
			continue
		}
		if c.Key == credentials.PasswordsKey {
			var before []credentials.User
			if c.InUse {
				if before, err = x.s.deps.Secrets.UsersIn(old, x.Fleet); err != nil && c.Value == "" {
					return nil, err
				}
			}
			users, _ := credentials.ParseUsers([]byte(c.Value)) // Normalize has checked the file
			if c.Value == "" {
				users, passwords = site.SetUsers(before, x.Patch.BasicAuthUser)
			}
			c.Value, x.users = string(credentials.FormatUsers(users)), secrets.UserNames(users)
			earlier := secrets.UserNames(before)
			if added := without(x.users, earlier); len(added) > 0 && x.DryRun {
				actions = append(actions, "users would be added: "+strings.Join(added, ", "))
			}
			if removed := without(earlier, x.users); len(removed) > 0 {
				actions = append(actions, fmt.Sprintf("users %sremoved: %s", outcome, strings.Join(removed, ", ")))
			}
		}
		command, err := x.addSecret(c, old)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(command.GetHash(), old.GetHash()) {
			actions = append(actions, fmt.Sprintf("secret %s %sstored", c.Secret, outcome))
			x.storesSecret = true
		}
	}
	return func() {
		x.Result.Actions = append(x.Result.Actions, actions...)
		if !x.DryRun {
			x.Result.Passwords = passwords
		}
	}, nil
}

// without returns the names that a sorted list lacks.
func without(names, sorted []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

// addSecret adds a credential to the batch, as a secret that only the fleet may use. old may be nil.
func (x *siteChange) addSecret(c site.Credential, old *fsmpb.Secret) (*fsmpb.PutSecret, error) {
	raw := credentials.Secret(c.Secret, map[string][]byte{c.Key: []byte(c.Value)})
	errs, err := x.s.deps.Changes.AddSecret(x.c, x.bundle, c.Secret, raw, true)
	for i := range errs {
		errs[i].Path, errs[i].Code = c.Field, wire.CodeInvalid
	}
	if errs != nil {
		return nil, problem.InvalidBody(errs)
	}
	if err = cmp.Or(x.c.Ctx.Err(), err); err != nil {
		return nil, err
	}
	command, ch := x.bundle.LastSecret(), x.bundle.Change
	// The version keeps a concurrent change from restoring a password that has just been revoked.
	command.KeepFleets, command.Fleets, command.ExpectVersion = false, []string{x.Fleet}, old.GetVersion()
	ch.Request.Secrets, ch.Lint.With.Secrets = append(ch.Request.Secrets, command), append(ch.Lint.With.Secrets, c.Secret)
	return command, nil
}

// knownKeys returns the jwks_uri of each OIDC issuer that a revision, which may be nil, has recorded.
func knownKeys(rev *fsm.Revision) map[string]string {
	keys := map[string]string{}
	for res := range rev.Resources(fsm.TypeTranslationInputs) {
		inputs := &fsmpb.TranslationInputs{}
		_ = proto.Unmarshal(res.GetBody(), inputs) // the translation reports an error
		for _, provider := range inputs.GetOidcProviders() {
			keys[provider.GetIssuer()] = provider.GetJwksUri()
		}
	}
	return keys
}
