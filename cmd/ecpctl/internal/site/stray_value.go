package site

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/site"
)

// refuseStrayValue keeps "--wait healthy", "--compress true" and "--header X-Frame-Options: DENY" from
// moving a site to a service with the last word as its name, unless there is such a service.
func refuseStrayValue(env *cli.Env, cmd *cobra.Command, c *client.Client, f *exposeFlags, args []string) error {
	flag, word := env.StrayValue(cmd, args)
	advice := "use " + flag + "=" + word
	if word == "" {
		word, advice = unquotedValue(env, args)
	}
	if word == "" {
		return nil
	}
	onlyTarget := len(args) == 2 && args[1] == word
	if onlyTarget && !f.print && serviceName.MatchString(word) { // --print does not contact the control plane
		if exists, err := serviceExists(cmd.Context(), env, c, f.Fleet, word); exists || err != nil {
			return err
		}
	}
	return cli.Misuse("unexpected argument %q; %s", word, advice)
}

// serviceName matches the words that are worth looking up as a service.
var serviceName = regexp.MustCompile(`^[a-zA-Z0-9][-\w./]*$`)

// unquotedValue finds an argument that is probably the rest of a flag's value, and says what to do.
func unquotedValue(env *cli.Env, args []string) (word, advice string) {
	isSite := func(word string) bool { return word == args[0] && strings.ContainsAny(word, ".:") }
	continuesHeader := func(value, word string) bool {
		isIncomplete := strings.HasSuffix(value, ":") || !strings.Contains(value, ":")
		isAddress := isTarget(word) && !strings.Contains(word, "://") // many headers have a URL
		return isIncomplete && !isAddress && !isSite(word)
	}
	continuesResponse := func(value, word string) bool {
		isRedirect := strings.Contains(value, "=30")
		return !strings.Contains(value, " ") && (isRedirect || !isTarget(word)) && !isSite(word)
	}
	for _, candidate := range []struct {
		flag      string
		continues func(value, word string) bool
	}{{"--header", continuesHeader}, {"--request-header", continuesHeader}, {"--respond", continuesResponse}} {
		if value, word := env.ArgumentAfter(candidate.flag, args, candidate.continues); word != "" {
			return word, fmt.Sprintf("quote the whole value, as in %s %s, or put the targets before the flag",
				candidate.flag, wire.ShellWord(value+" "+word))
		}
	}
	return "", ""
}

// isTarget reports whether an argument starts with a valid address.
func isTarget(word string) bool {
	first, _, _ := strings.Cut(word, ",")
	_, err := site.ParseTarget(first)
	return err == nil
}

// serviceExists reports whether the tenant has endpoints with a name, or the fleet has such a Service.
func serviceExists(ctx context.Context, env *cli.Env, c *client.Client, fleet, name string) (bool, error) {
	exists, err := tenant{c}.HasEndpoints(ctx, name)
	if exists || err != nil {
		return exists, err
	}
	if fleet == "" {
		if fleet, err = env.OnlyFleet(ctx, c); fleet == "" {
			return false, err
		}
	}
	_, err = c.GetDocument(ctx, fleet, wire.DocumentID("Service", "", name), 0)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Status == http.StatusNotFound { // the fleet may be new too
		return false, nil
	}
	return err == nil, err
}
