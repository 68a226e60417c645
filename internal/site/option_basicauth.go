package site

import (
	"crypto/rand"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

// basicAuthOption requires a password. The users are in a secret, so only the nodes can read them.
func basicAuthOption() option {
	return option{
		fields: []string{"basic_auth", "basic_auth_user"}, kind: security, path: "basicAuth",
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			if patch.BasicAuth != "" && patch.BasicAuthUser != nil {
				fail("basic_auth_user", "cannot be combined with an htpasswd file")
			}
			if users, err := credentials.ParseUsers([]byte(patch.BasicAuth)); err != nil {
				fail("basic_auth", "is not a usable htpasswd file: %v", err)
			} else if patch.BasicAuth != "" && users == nil {
				fail("basic_auth", "is not a usable htpasswd file: it has no users")
			}
			for _, name := range patch.BasicAuthUser {
				if _, err := credentials.NewUser(name, "unused"); err != nil {
					fail("basic_auth_user", "takes only a name, and generates the password; %v", err)
				}
			}
			slices.Sort(patch.BasicAuthUser)
			patch.BasicAuthUser = slices.Compact(patch.BasicAuthUser)
		},
		read: func(site, object, *wire.SiteSpec) {},
		write: func(p *Plan, to object) error {
			if p.patch.BasicAuth == "" && p.patch.BasicAuthUser == nil {
				delete(to, "basicAuth")
				delete(get[object](to, settingsField), "basicAuth")
				return nil
			}
			field := "basic_auth"
			if p.patch.BasicAuthUser != nil {
				field = "basic_auth_user"
			}
			if to["oidc"] != nil && !p.resets("oidc_issuer") {
				return invalid(field, "the site uses OIDC, and can have only one kind of login")
			}
			return p.useSecret(at(to, "basicAuth"), "users", Credential{
				Field: field, Secret: p.after.secretName(usersSecret, p.change.Fleet), Key: credentials.PasswordsKey, Value: p.patch.BasicAuth,
			})
		},
	}
}

// hideCredentialsOption keeps the password from a backend that would check it against its own accounts.
func hideCredentialsOption() option {
	return option{
		fields: []string{"hide_credentials"}, kind: security, path: "basicAuth",
		read: func(_ site, from object, to *wire.SiteSpec) {
			to.HideCredentials = get[bool](from, settingsField, "basicAuth", "hideCredentials")
		},
		write: func(p *Plan, to object) error {
			switch settings := get[object](to, settingsField, "basicAuth"); {
			case !p.patch.HideCredentials:
				delete(settings, "hideCredentials")
				if len(settings) == 0 {
					delete(get[object](to, settingsField), "basicAuth")
				}
			case to["basicAuth"] == nil:
				return invalid("hide_credentials", "only a site with passwords (--basic-auth or --basic-auth-user) can hide them")
			default:
				at(at(to, settingsField), "basicAuth")["hideCredentials"] = true
			}
			return nil
		},
	}
}

const usersSecret = "basic-auth"

// UsersSecret returns the secret with the users of a site in a fleet, or "" if it has no basic
// authentication or an edit has chosen another secret.
func UsersSecret(host, fleet string, documents Lookup) string {
	s := site{host: host, Lookup: documents}
	name := s.secretName(usersSecret, fleet)
	if get[string](s.decode(s.id(security)), "spec", "basicAuth", "users", "name") != name {
		return ""
	}
	return name
}

// SetUsers returns exactly the named users, and random passwords for those that are not in old. Such
// passwords cannot be guessed, so their unsalted hashes are safe.
func SetUsers(old []credentials.User, names []string) (users []credentials.User, passwords map[string]string) {
	known := make(map[string]credentials.User, len(old))
	for _, u := range old {
		known[u.Name] = u
	}
	passwords = map[string]string{}
	for _, name := range names {
		u, exists := known[name]
		if !exists {
			passwords[name] = rand.Text()
			u, _ = credentials.NewUser(name, passwords[name]) // Normalize has checked the name
		}
		users = append(users, u)
	}
	return users, passwords
}
