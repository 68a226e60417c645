package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/browser"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/contexts"
)

// loginTimeout is the time that a user has to sign in, unless the provider sets another.
const loginTimeout = 10 * time.Minute

// LoginCommand returns the command "ecpctl login".
func LoginCommand(env *cli.Env) *cobra.Command {
	var device, noBrowser bool
	cmd := &cobra.Command{
		Use:        "login [--device]",
		SuggestFor: []string{"auth"},
		Short:      "Sign in with the cluster's identity provider",
		Long: `Sign in with single sign-on (OIDC), in your default browser or the one in BROWSER. On a machine
without a browser, use --device and confirm a code on any other device.

The login is stored in the context and refreshed automatically. If no context is selected, this
command creates one that is named after the server.`,
		Example: `  ecpctl login --server https://cp.example.com
  ecpctl login --device`,
		Args: cli.NoArguments,
	}
	cmd.Flags().BoolVar(&device, "device", false, "sign in with a code on another device")
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "print the URL without opening a browser")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx := cmd.Context()
		c, err := env.ClientWithToken("")
		if err != nil {
			return err
		}
		defer c.Close()
		settings, err := c.Login(ctx)
		switch {
		case client.CodeOf(err) == wire.CodeUnknownPath:
			return cli.WithHint(err, "Check the server's URL.")
		case err != nil:
			return err
		case settings.Issuer == "":
			return cli.WithHint(fmt.Errorf("single sign-on is not configured on %s", env.Server),
				"Use a token instead, or ask an administrator to set --oidc-issuer and --oidc-client-id on the nodes.")
		}
		// Fail before the user signs in if the login could not be stored.
		if err := env.Store.Update(ctx, func(config *contexts.Config) error {
			_, err := loginContext(env, config)
			return err
		}); err != nil {
			return err
		}
		env.Note("Signing in to %s with %s.", cli.Clean(env.Server), cli.Clean(settings.Issuer))
		var tokens *wire.LoginTokens
		if device {
			tokens, err = signInWithDevice(ctx, env, c, settings)
		} else {
			tokens, err = signInWithBrowser(ctx, env, c, settings, !noBrowser)
		}
		if err != nil {
			return err
		}
		return finishLogin(ctx, env, settings, tokens)
	}
	return cmd
}

func signInWithBrowser(ctx context.Context, env *cli.Env, c *client.Client, settings *wire.Login, open bool,
) (tokens *wire.LoginTokens, err error) {
	redirect, err := browser.Listen(settings.RedirectURIs)
	if err != nil {
		return nil, cli.WithHint(err, "Stop the program that uses the port, or sign in with --device.")
	}
	defer redirect.Close()
	started, err := c.StartLogin(ctx, wire.LoginStart{RedirectURI: redirect.URI})
	if err != nil {
		return nil, err
	}
	if err := browser.CheckURL(started.URL); err != nil {
		return nil, err
	}
	env.Note("Continue in your browser:\n\n  %s\n\nIf your browser is on another machine, press Ctrl-C and use --device.", started.URL)
	if open {
		if err := browser.Open(started.URL); err != nil {
			env.Note("notice: cannot start a browser, so open the URL yourself: %s", cli.Clean(err.Error()))
		}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, loginTimeout, cli.WithHint(errors.New("timed out waiting for the browser"),
		"If the provider showed an error, check that it has the redirect URI "+cli.Clean(redirect.URI)+"."))
	defer cancel()
	err = redirect.Receive(ctx, started.State, func(code string) (err error) {
		tokens, err = c.RedeemLogin(ctx, wire.LoginGrant{
			Issuer: settings.Issuer, Code: code, RedirectURI: redirect.URI, Verifier: started.Verifier,
		})
		return err
	})
	return tokens, err
}

func signInWithDevice(ctx context.Context, env *cli.Env, c *client.Client, settings *wire.Login) (*wire.LoginTokens, error) {
	started, err := c.StartLogin(ctx, wire.LoginStart{Device: true})
	if err != nil {
		return nil, err
	}
	if err := browser.CheckURL(started.URL); err != nil {
		return nil, err
	}
	env.Note("Open this page on any device, and enter or confirm the code %s:\n\n  %s\n", cli.Clean(started.UserCode), started.URL)
	ctx, cancel := context.WithTimeoutCause(ctx, cmp.Or(time.Duration(started.ExpiresIn)*time.Second, loginTimeout),
		errors.New("the code expired before it was confirmed; run the command again"))
	defer cancel()
	grant := wire.LoginGrant{Issuer: settings.Issuer, DeviceCode: started.DeviceCode, Verifier: started.Verifier}
	for interval := time.Duration(max(started.Interval, 1)) * time.Second; ; {
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(interval):
		}
		switch tokens, err := c.RedeemLogin(ctx, grant); {
		case ctx.Err() != nil && err != nil:
			return nil, context.Cause(ctx)
		case err == nil && tokens.SlowDown:
			interval += 5 * time.Second
		case isOutage(err): // the user may be confirming the code right now
			env.Note("warning: %s; retrying", cli.Clean(cli.ErrorSummary(err)))
			interval *= 2
		case err != nil || !tokens.Pending:
			return tokens, err
		}
	}
}

// isOutage reports whether a node, a proxy in front of it or the identity provider is unavailable.
func isOutage(err error) bool {
	e, answered := errors.AsType[*client.Error](err)
	return cli.IsUnreachable(err) || answered && e.Status >= http.StatusInternalServerError
}

// loginContext returns the name of the context for a login to the selected server. Unless the user
// has selected a context, it may not exist yet.
func loginContext(env *cli.Env, config *contexts.Config) (string, error) {
	name := env.ContextName
	if name == "" {
		first, _, _ := strings.Cut(env.Server, ",")
		base, err := client.ServerURL(first)
		if err != nil {
			return "", cli.Misuse("%w", err)
		}
		if u, err := url.Parse(base); err == nil {
			name = strings.TrimLeft(strings.NewReplacer("[", "", "]", "").Replace(u.Host), ":")
		}
		if err := contexts.CheckName(name); err != nil {
			return "", err
		}
	}
	if c := config.Contexts[name]; c != nil && !contexts.Includes(c.Server, env.Server) {
		return "", cli.WithHint(fmt.Errorf("context %s is for %s, not %s", name, c.Server, env.Server),
			`Create a context for this server with "ecpctl context set", and select it with --context.`)
	}
	return name, nil
}

// finishLogin stores the tokens and reports who has signed in.
func finishLogin(ctx context.Context, env *cli.Env, settings *wire.Login, tokens *wire.LoginTokens) error {
	c, err := env.ClientWithToken(tokens.Token)
	if err != nil {
		return err
	}
	defer c.Close()
	who, err := c.Whoami(ctx)
	if err != nil {
		return err
	}
	login := &contexts.Login{Issuer: settings.Issuer, ClientID: settings.ClientID}
	cli.StoreTokens(login, tokens)
	var name, tokenFile, current string
	err = env.Store.Update(ctx, func(config *contexts.Config) (err error) {
		if name, err = loginContext(env, config); err != nil {
			return err
		}
		if config.Contexts[name] == nil {
			if config.Contexts[name], err = newContext(env); err != nil {
				return err
			}
			config.Current = cmp.Or(config.Current, name)
		}
		stored := config.Contexts[name]
		login.Server, tokenFile, current = stored.Server, stored.TokenFile, config.Current
		stored.Login, stored.TokenFile = login, ""
		return nil
	})
	if err != nil {
		return err
	}
	err = env.Show(identity{who, name, env.Server}, func(t *cli.Table) {
		t.Line("signed in as %s in context %s", cli.Clean(cmp.Or(who.Name, who.Subject)), cli.Clean(name))
	})
	if tokenFile != "" {
		env.Note("notice: the context no longer uses %s", cli.Clean(tokenFile))
	}
	if login.RefreshToken == "" {
		env.Note("notice: the identity provider issued no refresh token, so the login ends at %s", cli.FormatTime(login.Expires))
	}
	if tokens.Warning != "" {
		env.Note("warning: %s", cli.Clean(tokens.Warning))
	}
	warnLoginUnused(env, name, current)
	noteNoRole(env, who)
	return err
}

// newContext returns a context with the connection settings of this command.
func newContext(env *cli.Env) (c *contexts.Context, err error) {
	c = &contexts.Context{Server: env.Server}
	if env.Tenant != client.DefaultTenant {
		c.Tenant = env.Tenant
	}
	if env.CAFile != "" {
		c.CA, err = filepath.Abs(env.CAFile)
	}
	return c, err
}

// warnLoginUnused says why the next command would not use a new login.
func warnLoginUnused(env *cli.Env, name, current string) {
	for _, variable := range []string{"ECP_SERVER", "ECP_TOKEN", "ECP_TOKEN_FILE"} {
		if env.Getenv(variable) != "" {
			env.Note("warning: %s overrides the login; unset it, or add --context %s to each command", variable, cli.Clean(name))
		}
	}
	if env.ContextName == "" && env.Getenv("ECP_SERVER") == "" {
		env.Note("notice: omit --server from now on; commands with that flag use no context, and so no login")
	}
	if env.ContextName == "" && name != current {
		env.Note("to make it the current context: ecpctl context use %s", cli.Clean(name))
	}
}

// noteNoRole tells a user without permissions what to ask for, and others about missing groups.
func noteNoRole(env *cli.Env, who *wire.Whoami) {
	if len(who.Grants) == 0 {
		env.Note("%s", env.NoRoleAdvice(who))
	} else if who.Warning != "" {
		env.Note("warning: %s", cli.Clean(who.Warning))
	}
}
