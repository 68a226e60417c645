package auth

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/apitoken"
)

const listNamesHint = `"ecpctl token list" shows the names of the cluster-issued tokens that are still valid.`

func tokenRevoke(env *cli.Env) *cobra.Command {
	var signed bool
	var message string
	cmd := &cobra.Command{
		Use:     "revoke {NAME | CREDENTIAL | TOKEN}",
		Aliases: []string{"delete"},
		Short:   "Revoke a token",
		Long: `Revoke a token by its value, by its ID from the CREDENTIAL column of "ecpctl audit" or, if the
cluster issued it, by its name. Requests and event streams that use the token are then rejected.
The value of a token that has been replaced does not revoke its successor.

Anyone who knows the control plane's JWT secret can sign new tokens, so rotate the secret if it has
also leaked.`,
		Example: `  ecpctl token revoke ci
  ecpctl token revoke sha256:5d41402abc4b2a76 -m "was in a log"`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(tokenNames)),
	}
	cmd.Flags().BoolVar(&signed, "signed", false, "treat the argument as the ID (jti claim) of a signed token")
	cmd.Flags().StringVarP(&message, "message", "m", "", "reason for revoking a signed token")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		// A text that may contain a secret stays out of URLs and messages.
		reference := apitoken.ParseReference(args[0])
		switch {
		case reference.Form == apitoken.Join:
			return cli.Refusal("this is a join token, so nothing was revoked", `Run "ecpctl join-tokens revoke" with its name.`)
		case reference.Form == apitoken.Garbled && apitoken.MayContainValue(reference.ID):
			return cli.Refusal("this is not exactly the value of a token, so nothing was revoked", listNamesHint)
		case reference.Form == apitoken.Issued, reference.Form == apitoken.Garbled:
			return revokeIssued(cmd.Context(), env, c, args[0], reference)
		case signed, apitoken.IsSignedCredential(reference.ID) && !reference.WrongLength:
			return revokeSigned(cmd.Context(), env, c, reference, message)
		case reference.WrongLength:
			return cli.Refusal("the token's signature has an unexpected length, so nothing was revoked",
				"Copy the whole token. If you already have, run the command again with --signed.")
		case strings.Contains(reference.ID, wire.SignedToken):
			return cli.Refusal("this is not exactly the ID of a signed token, so nothing was revoked",
				`Copy it from "ecpctl audit": it ends with 16 hexadecimal digits. If it is a jti claim, add --signed.`)
		}
		if err := checkTokenTenant(cmd, env, c, reference.ID); err != nil {
			return err
		}
		d, err := c.RevokeToken(cmd.Context(), reference.ID)
		return env.ShowDeleted("token "+reference.ID, d, err)
	})
	return cmd
}

// revokeIssued revokes a token that cannot be a signed one, so its errors do not suggest --signed.
func revokeIssued(ctx context.Context, env *cli.Env, c *client.Client, text string, reference apitoken.Reference) error {
	d, err := c.RevokeToken(ctx, text)
	if client.CodeOf(err) == wire.CodeTokenNotFound {
		return cli.WithHint(err, listNamesHint)
	}
	return env.ShowDeleted("token "+reference.ID, d, err)
}

// revokeSigned revokes a signed token, and any cluster-issued token that has its ID as a name.
func revokeSigned(ctx context.Context, env *cli.Env, c *client.Client, reference apitoken.Reference, message string) error {
	w, err := c.RevokeSignedToken(ctx, reference.ID, wire.RevocationPut{Message: message})
	return env.ShowResult(w, err, func(t *cli.Table) { t.Line("token %s is revoked", cli.Clean(w.Name)) })
}
