package site

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/gateway/oidcdiscovery"
	"github.com/org/envoy-control-plane/internal/site"
)

// removable lists the values of --without.
const removable = "basic-auth hide-credentials allow auth-url auth-signin forward-auth forward-auth-header oidc oidc-allow rate-limit " +
	"health-check sticky sticky-target compress max-body backend-ca backend-insecure path public redirect"

// addOptionFlags adds the flags that become policies.
func addOptionFlags(cmd *cobra.Command, f *exposeFlags) {
	flags, s := cmd.Flags(), &f.spec
	flags.StringVar(&f.basicAuth, "basic-auth", "", "require a password from the htpasswd `FILE`, which must have apr1 or SHA hashes")
	flags.StringSliceVar(&s.BasicAuthUser, "basic-auth-user", nil,
		"require a password; repeat for each user's `NAME`. New users get a random password, and unlisted users are removed")
	flags.BoolVar(&s.HideCredentials, "hide-credentials", false, "do not forward the password to the targets, which may have logins of their own")
	flags.StringSliceVar(&s.Allow, "allow", nil, "admit only clients from the address or range `CIDR`; repeatable")
	flags.StringVar(&s.AuthURL, "auth-url", "", "admit a request only if `URL` responds to its headers with 2xx, as in nginx, Caddy and Traefik")
	flags.StringVar(&s.AuthSignin, "auth-signin", "", "redirect to this `URL` when --auth-url responds with 401")
	flags.StringVar(&s.ForwardAuth, "forward-auth", "", "like --auth-url, with Envoy's protocol: append the request's path to `URL`, and require 200")
	flags.StringSliceVar(&s.ForwardAuthHeader, "forward-auth-header", nil,
		"copy the header `NAME` from the response of either server to the request; repeatable (default: Remote-User, -Groups, -Email and -Name)")
	flags.StringVar(&s.OIDCIssuer, "oidc-issuer", "", "require a login at the OpenID Connect provider with this `URL`")
	flags.StringVar(&s.OIDCClientID, "oidc-client-id", "", "the site's client `ID` at that provider")
	flags.StringVar(&f.clientSecret, "oidc-client-secret-file", "", "`FILE` with the site's client secret")
	flags.StringArrayVar(&s.OIDCAllow, "oidc-allow", nil, "admit only accounts whose ID token has `CLAIM=VALUE`, or email=@DOMAIN; repeat for alternatives, but email_verified=true must always hold")
	flags.StringVar(&s.RateLimit, "rate-limit", "", "limit each client address to a `RATE` per proxy: N/s, N/m or N/h")
	flags.StringVar(&s.HealthCheck, "health-check", "", "request `PATH` from each target, and skip those that do not respond with 2xx")
	flags.BoolVar(&s.Sticky, "sticky", false, "keep each client on one target, with a cookie")
	flags.BoolVar(&s.StickyTarget, "sticky-target", false, "like --sticky, but adding targets moves no client; the cookie reveals the target's address")
	flags.BoolVar(&s.Compress, "compress", false, "compress responses with zstd, Brotli or gzip")
	flags.StringVar(&s.MaxBody, "max-body", "", "refuse request bodies larger than `SIZE`, such as 10MB")
	flags.StringVar(&f.backendCA, "backend-ca", "", "verify https:// targets with the PEM certificates in `FILE` (default: the proxy's system CAs)")
	flags.BoolVar(&s.BackendInsecure, "backend-insecure", false, "do not verify the certificates of https:// targets")
	flags.StringArrayVar(&s.Path, "path", nil, "send a path and those below it to other targets, as `PREFIX=TARGET`; repeatable, and keeps other paths")
	flags.StringSliceVar(&s.Public, "public", nil, "require no login under the path `PREFIX`; repeatable, and keeps other public paths")
	flags.StringVar(&s.Redirect, "redirect", "", "redirect requests to `URL` with their path and query, instead of forwarding them to targets")
	flags.StringSliceVar(&f.without, "without", nil,
		"remove a `LIST` of options: "+strings.ReplaceAll(removable, " ", ", ")+"; path=PREFIX and public=PREFIX remove one prefix")
	cli.CompleteFlag(cmd, "without", cli.OneOf(removable))
}

// flagFor returns the name of the flag for a field of a patch.
func flagFor(field string) string {
	if field == "oidc_client_secret" {
		return "oidc-client-secret-file"
	}
	return strings.ReplaceAll(field, "_", "-")
}

// readOptions validates the flags that become policies, and replaces the names of files with their
// content.
func (f *exposeFlags) readOptions(flags *pflag.FlagSet) error {
	for _, field := range append(site.OptionFields(), "without") {
		flag := flags.Lookup(flagFor(field))
		if flag == nil || !flag.Changed {
			continue
		}
		f.namesSetting = true
		switch value := flag.Value.String(); {
		case f.remove:
			return cli.Misuse("--delete removes the whole site, and cannot be combined with --%s", flag.Name)
		case value == "" || value == "[]": // an unset variable in a script must not leave the site open
			return cli.Misuse("--%s needs a value", flag.Name)
		case value == "false" && flag.Value.Type() == "bool":
			f.reset = append(f.reset, field)
		}
	}
	f.signPaths()
	for _, name := range f.without {
		if !slices.Contains(strings.Fields(removable), name) {
			return cli.Misuse("--without takes %s, not %q", strings.ReplaceAll(removable, " ", ", "), name)
		}
		for _, field := range site.OptionFields() {
			if field == "forward_auth_header" && name == "forward-auth" && f.spec.AuthURL != "" || field == "sticky_target" && name == "sticky" {
				continue
			}
			if flag := flagFor(field); (flag == name || strings.HasPrefix(flag, name+"-")) && flags.Changed(flag) {
				return cli.Misuse("specify either --%s or --without %s, not both", flag, name)
			}
		}
		if name == "oidc" {
			name = "oidc-issuer"
		}
		f.reset = append(f.reset, strings.ReplaceAll(name, "-", "_"))
	}
	for _, file := range []*string{&f.basicAuth, &f.clientSecret, &f.backendCA} {
		if *file == "" {
			continue
		}
		content, err := os.ReadFile(*file)
		switch {
		case err != nil:
			return err
		case len(content) == 0:
			return cli.Misuse("%s is empty", *file)
		case !utf8.Valid(content):
			return cli.Misuse("%s is not UTF-8 text", *file)
		}
		*file = string(content)
	}
	return nil
}

// signPaths makes the flags change only the prefixes that they name.
func (f *exposeFlags) signPaths() {
	for name, items := range map[string]*[]string{"path": &f.spec.Path, "public": &f.spec.Public} {
		for i, item := range *items {
			(*items)[i] = site.AddItem + item
		}
		f.without = slices.DeleteFunc(f.without, func(item string) bool {
			prefix, found := strings.CutPrefix(item, name+"=")
			if found {
				*items = append(*items, site.RemoveItem+prefix)
			}
			return found
		})
	}
}

// discover adds the endpoints of an OIDC issuer, which may be empty, to a patch. Nodes never fetch them.
func discover(ctx context.Context, env *cli.Env, patch *wire.SitePatch, issuer string) {
	if issuer != "" {
		var notices []wire.FieldError
		scopes := patch.OIDCIssuer != "" || patch.OIDCAllow != nil
		patch.OIDCProviders, notices = oidcdiscovery.Client{Scopes: scopes}.FetchAll(ctx, []string{issuer})
		env.Advise(notices)
	}
}

// issuer returns the OIDC issuer that the site will have, or "".
func (e *exposure) issuer(ctx context.Context) string {
	if e.Patch.OIDCIssuer != "" || slices.Contains(e.Patch.Reset, "oidc_issuer") {
		return e.Patch.OIDCIssuer
	}
	return site.Issuer(e.Host, func(id string) []byte {
		raw, _ := e.c.GetDocument(ctx, e.Fleet, id, 0) // the change reports any error that matters
		return raw
	})
}

// sayPasswords prints the generated passwords.
func (e *exposure) sayPasswords() {
	for _, user := range slices.Sorted(maps.Keys(e.Result.Passwords)) {
		e.Say("password for %s: %s", cli.Clean(user), cli.Clean(e.Result.Passwords[user]))
	}
	if len(e.Result.Passwords) > 0 {
		e.Say("Save new passwords now; they cannot be shown again.")
	}
}
