package api

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/credentials"
	"github.com/org/envoy-control-plane/internal/site"
)

// addCredentials adds the plan's secrets to the change's batch. It returns a function that records
// them in the result, to be called once the batch has succeeded.
func (x *siteChange) addCredentials(st *fsm.State) (record func(), err error) {
	var actions []string
	var passwords map[string]string
	outcome := map[bool]string{true: "would be "}[x.DryRun]
	for _, c := range x.plan.Credentials {
		if x.s.deps.Secrets == nil {
			return nil, errSecretsDisabled()
		}
		old, exists := st.Secret(x.Result.Tenant, c.Secret)
		if exists && !slices.Equal(old.GetFleets(), []string{x.Fleet}) && !x.Force {
			return nil, &site.Error{Code: wire.CodeSecretTaken, Path: c.Field, Detail: fmt.Sprintf(
				"the secret %s would be replaced, but it is not restricted to fleet %s; use force to replace it", c.Secret, x.Fleet)}
		}
		if exists && c.Value != "" && !x.c.asWriter().has(x.Fleet) { // a comparison would confirm a viewer's guess
			x.Result.Notices = append(x.Result.Notices, wire.FieldError{Path: c.Field, Detail: fmt.Sprintf(
				"the secret %s was not compared, because that needs the operator role", c.Secret)})
			continue
		}
		if c.Key == credentials.PasswordsKey {
			var before []credentials.User
			if c.InUse {
				if before, err = x.s.usersIn(old, x.Fleet); err != nil && c.Value == "" {
					return nil, err
				}
			}
			users, _ := credentials.ParseUsers([]byte(c.Value)) // Normalize has checked the file
			if c.Value == "" {
				users, passwords = site.SetUsers(before, x.Patch.BasicAuthUser)
			}
			c.Value, x.users = string(credentials.FormatUsers(users)), userNames(users)
			removed := slices.DeleteFunc(userNames(before), func(name string) bool {
				_, kept := slices.BinarySearch(x.users, name)
				return kept
			})
			if len(removed) > 0 {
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

// addSecret adds a credential to the batch, as a secret that only the fleet may use. old may be nil.
func (x *siteChange) addSecret(c site.Credential, old *fsmpb.Secret) (*fsmpb.PutSecret, error) {
	raw := credentials.Secret(c.Secret, map[string][]byte{c.Key: []byte(c.Value)})
	errs, err := x.s.addSecret(x.c, x.bundle, c.Secret, raw, true)
	for i := range errs {
		errs[i].Path, errs[i].Code = c.Field, wire.CodeInvalid
	}
	if errs != nil {
		return nil, refuseAll(errs)
	}
	if err = cmp.Or(x.c.ctx.Err(), err); err != nil {
		return nil, err
	}
	command, ch := x.bundle.secrets[len(x.bundle.secrets)-1].command, x.bundle.change
	// The version keeps a concurrent change from restoring a password that has just been revoked.
	command.KeepFleets, command.Fleets, command.ExpectVersion = false, []string{x.Fleet}, old.GetVersion()
	ch.request.Secrets, ch.lint.With.Secrets = append(ch.request.Secrets, command), append(ch.lint.With.Secrets, c.Secret)
	return command, nil
}

// usersIn returns the users in a secret. There are none if the secret is nil,
// or if the fleet may not use it.
func (s *Server) usersIn(x *fsmpb.Secret, fleet string) ([]credentials.User, error) {
	if x == nil || s.deps.Secrets == nil || !fsm.Serves(x, fleet) {
		return nil, nil
	}
	var file []byte
	plain, err := s.deps.Secrets.Open(x.GetTenant(), x.GetName(), x.GetKeyId(), x.GetSealed())
	if err == nil {
		file, err = passwordFile(plain)
	}
	if err != nil {
		return nil, fmt.Errorf("read the users in secret %s: %w", x.GetName(), err)
	}
	users, _ := credentials.ParseUsers(file) // proxies get only these
	return users, nil
}

func userNames(users []credentials.User) (names []string) {
	for _, u := range users {
		names = append(names, u.Name)
	}
	slices.Sort(names)
	return names
}

// withUsers returns a site's spec, which may be nil, with the names of its users. They change without
// a revision, so they cannot be cached with the rest.
func (s *Server) withUsers(spec *wire.SiteSpec, st *fsm.State, rev *fsm.Revision, host string, documents site.Lookup) *wire.SiteSpec {
	if spec == nil || rev == nil {
		return spec
	}
	fleet := rev.Info.GetFleet()
	x, exists := st.Secret(rev.Info.GetTenant(), site.UsersSecret(host, fleet, documents))
	if !exists {
		return spec
	}
	users, _ := s.usersIn(x, fleet) // nobody can sign in with an unreadable secret
	spec = new(*spec)
	spec.BasicAuthUser = userNames(users)
	return spec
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
