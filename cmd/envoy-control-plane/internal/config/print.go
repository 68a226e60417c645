package config

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Command prints what serve would run with.
func Command() *cobra.Command {
	c := &Config{}
	var output string
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Print a node's effective settings and the source of each",
		Long: `Print a node's effective settings and the source of each: a flag, an environment
variable, the --config file, or the default. This command accepts the same flags
and environment variables as "serve", so use it in place of "serve" on the command
line. It starts nothing, and hides passwords and the JWT secret.

Exit codes: 0 the settings are valid, 2 serve would reject them.`,
		Example: `  envoy-control-plane config --bind 127.0.0.1
  envoy-control-plane config --bind 127.0.0.1 -o json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output != "table" && output != "json" {
				return UsageError{Err: fmt.Errorf("-o: must be table or json, got %q", output)}
			}
			wrong := c.Load(cmd.Flags(), os.Getenv)
			if wrong != nil {
				wrong = UsageError{Err: wrong}
			}
			if c.origins == nil {
				return wrong // the file cannot be read
			}
			for _, text := range c.FileWarnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", text)
			}
			all := c.print(cmd.Flags(), os.Getenv)
			if output == "json" {
				e := json.NewEncoder(cmd.OutOrStdout())
				e.SetIndent("", "  ")
				return errors.Join(e.Encode(map[string]any{"settings": all}), wrong)
			}
			return errors.Join(writeSettings(cmd.OutOrStdout(), all, cmd.Flag("config").Value.String()), wrong)
		},
	}
	c.Register(cmd.Flags())
	cmd.Flags().StringVarP(&output, "output", "o", "table", "output format: table or json")
	return cmd
}

// Where a setting comes from.
const (
	fromFlag        = "flag"
	fromEnvironment = "environment"
	fromFile        = "file"
	fromDefault     = "default"
)

// origin is where a setting comes from.
type origin struct {
	source string
	unread string // the text, if it is no value of the setting
}

// printedSetting is a setting as config prints it.
type printedSetting struct {
	Name   string `json:"name"`
	Env    string `json:"env"`
	Source string `json:"source"`
	Value  string `json:"value"`
}

// print returns all settings after load.
func (c *Config) print(flags *pflag.FlagSet, getenv func(string) string) []printedSetting {
	all := make([]printedSetting, 0, len(Settings)+1)
	for _, s := range Settings {
		from := c.origins[s.Flag]
		all = append(all, printedSetting{
			Name: s.Flag, Env: s.Env, Source: cmp.Or(from.source, fromDefault), Value: withoutSecrets(cmp.Or(from.unread, c.value(flags.Lookup(s.Flag)))),
		})
	}
	const secret = "JWT_SECRET"
	token := printedSetting{Name: secret, Env: secret, Source: fromDefault, Value: "not set"}
	if getenv(secret) != "" {
		token.Source, token.Value = fromEnvironment, "set"
		if c.Identity.JWTSecretFile != "" {
			token.Value = "set, but jwt-secret-file wins"
		}
	}
	return append(all, token)
}

// value returns what holds for a flag, also where that depends on other settings.
func (c *Config) value(f *pflag.Flag) string {
	switch f.Name {
	case "voter":
		if c.vote == voteInitial {
			return strconv.FormatBool(c.voter)
		}
	case "database-url", "database-read-url":
		if c.ArchiveOff && f.Name == "database-url" {
			return noDatabase
		}
		if text := f.Value.String(); text != "" && !strings.HasPrefix(text, "postgres://") && !strings.HasPrefix(text, "postgresql://") {
			return "set" // host=... password=...
		}
	case "backup-to":
		if c.DefaultBackups() && c.BackupTarget != nil {
			return c.BackupTarget.String()
		}
	case "proxy-metrics":
		return cmp.Or(strings.Join(c.StoredMetrics(), ","), noMetrics)
	case "jwks-issuer":
		return c.Identity.providerIssuer()
	case "jwks-audience":
		return c.Identity.providerAudience()
	case "jwks-claims", "oidc-claims":
		return strings.Trim(f.Value.String(), "[]")
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return strings.Join(list.GetSlice(), ",")
	}
	return f.Value.String()
}

// secretParameter matches the names of parameters in URLs that hold secrets.
var secretParameter = regexp.MustCompile(`(?i)pass|secret|token|key|credential|signature`)

// withoutSecrets hides the passwords in a URL. Other texts stay as they are.
func withoutSecrets(text string) string {
	if !strings.Contains(text, "://") {
		return text
	}
	u, err := url.Parse(text)
	if err != nil {
		return "set"
	}
	parameters, err := url.ParseQuery(u.RawQuery)
	if err != nil || strings.Contains(u.EscapedPath()+u.RawQuery+u.EscapedFragment(), "@") {
		return "set" // the part before @ may be of a password that is not escaped
	}
	hidden := false
	for name, values := range parameters {
		for i, value := range values {
			shown := withoutSecrets(value)
			if secretParameter.MatchString(name) {
				shown = "xxxxx" // as Redacted writes it
			}
			hidden = hidden || shown != value
			values[i] = shown
		}
	}
	if hidden {
		u.RawQuery = parameters.Encode()
	}
	return u.Redacted()
}

// writeSettings prints a table. Values come last, because some are long.
func writeSettings(out io.Writer, all []printedSetting, file string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SETTING\tFROM\tVALUE")
	for _, s := range all {
		from := s.Source
		switch from {
		case fromEnvironment:
			from = s.Env
		case fromFile:
			from = file
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", s.Name, from, cmp.Or(s.Value, "-"))
	}
	return w.Flush()
}
