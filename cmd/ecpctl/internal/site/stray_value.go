package site

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/sitefile"
	"github.com/org/envoy-control-plane/internal/site"
)

// refuseStrayValue keeps "--wait healthy", "--compress true" and "--header X-Frame-Options: DENY" from
// moving a site to a service with the last word as its name, unless there is such a service.
func refuseStrayValue(env *cli.Env, cmd *cobra.Command, c *client.Client, f *exposeFlags, args []string) error {
	flag, word := env.StrayValue(cmd, args)
	advice := "use " + flag + "=" + word
	if word == "" {
		word, advice = secondValue(env, cmd, args)
	}
	if word == "" {
		word, advice = unquotedValue(env, args)
	}
	if word == "" && len(args) == 2 && cli.StartsWithTypography(args[1]) {
		word, advice = args[1], "it is neither a flag nor a target"
	}
	if last := len(args) - 1; word == "" && last > 1 && cmd.Flag(args[last]) != nil {
		word, advice = args[last], "did you mean --"+args[last]+"?"
	}
	if word == "" {
		noteMissingService(env, cmd, c, f, args)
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

// secondValue finds an argument that is probably another value for the list flag before it, and says
// what to do. It skips the words that are plausible targets.
func secondValue(env *cli.Env, cmd *cobra.Command, args []string) (word, advice string) {
	for _, v := range env.ListValues(cmd) {
		_, notRange := netip.ParsePrefix(v.Argument)
		mayBeSite := slices.Index(args, v.Argument) < 1 && notRange != nil
		if mayBeSite || isTarget(v.Argument) || !isValueOf(v.Flag, v.Argument) {
			continue
		}
		// A service need not exist yet, unless its name has a dot; --print cannot check that.
		isKeyword := v.Flag == "without" || v.Flag == "access-log"
		mayBeMissing := !strings.Contains(v.Argument, ".") && !isKeyword || cmd.Flags().Changed("print")
		if len(args) == 2 && site.IsServiceName(v.Argument) && mayBeMissing {
			continue
		}
		if _, err := netip.ParseAddr(v.Argument); err == nil {
			return v.Argument, v.Advice() + "; if it is a target, add its port"
		}
		return v.Argument, v.Advice()
	}
	return "", ""
}

// isValueOf reports whether a word is valid for one of the list flags of expose.
func isValueOf(flag, word string) bool {
	if flag == "without" {
		name, _, _ := strings.Cut(word, "=")
		return slices.Contains(sitefile.Removable(), name)
	}
	var settings sitefile.Flags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	settings.AddTo(flags)
	return flags.Set(flag, word) == nil && site.Normalize(&settings.Patch) == nil
}

// noteMissingService prints a notice if the only target names no service, and may be meant as something
// else. It is no error, because scripts may create the service later.
func noteMissingService(env *cli.Env, cmd *cobra.Command, c *client.Client, f *exposeFlags, args []string) {
	if len(args) != 2 || f.print || !serviceName.MatchString(args[1]) || strings.Contains(args[1], ".") {
		return
	}
	advice := ""
	if info, err := os.Stat(args[1]); err == nil && info.IsDir() {
		advice = "proxies do not serve files, so for that directory, run a web server and specify its address"
	}
	if flag := cmd.Flag(args[1]); flag != nil && flag.NoOptDefVal != "" {
		advice = "did you mean --" + flag.Name + "?"
	}
	for _, v := range env.ListValues(cmd) {
		if v.Argument == args[1] && isValueOf(v.Flag, v.Argument) {
			advice = v.Advice()
		}
	}
	if advice == "" {
		return
	}
	if exists, err := serviceExists(cmd.Context(), env, c, f.Fleet, args[1]); err == nil && !exists {
		env.Note("notice: the target %s is taken as the name of a service, but there is none yet; %s", args[1], cli.Clean(advice))
	}
}

// serviceName matches the words that are worth looking up as a service.
var serviceName = regexp.MustCompile(`^[a-zA-Z0-9][-\w./]*$`)

// sizeUnit matches the unit of a size.
var sizeUnit = regexp.MustCompile(`^[kKMG]i?B$`)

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
	continuesSize := func(_, word string) bool { return sizeUnit.MatchString(word) && word != args[0] }
	continuesMessage := func(_, word string) bool { // a single word may be a service
		return len(args) > 2 && !isTarget(word) && word != args[0]
	}
	if value, word := env.ArgumentAfter("--max-body", args, continuesSize); word != "" {
		return word, "write the size without a space, as in --max-body " + value + word
	}
	for _, candidate := range []struct {
		flag      string
		continues func(value, word string) bool
	}{
		{"--header", continuesHeader},
		{"--request-header", continuesHeader},
		{"--respond", continuesResponse},
		{"--message", continuesMessage},
		{"-m", continuesMessage},
	} {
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
	_, err := c.GetEndpoints(ctx, name)
	if client.CodeOf(err) != wire.CodeEndpointsNotFound {
		return err == nil, err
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
	if client.CodeOf(err) == wire.CodeInvalidName {
		return false, nil
	}
	return err == nil, err
}
