package site

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/sitefile"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/gateway/oidcdiscovery"
	"github.com/org/envoy-control-plane/internal/site"
)

// addSiteFlags adds the flags that describe a site.
func addSiteFlags(cmd *cobra.Command, f *exposeFlags) {
	f.settings.AddTo(cmd.Flags())
	var lists []string
	for _, field := range site.Fields() {
		if field.Items != site.ReplaceAll {
			lists = append(lists, field.Without)
		}
	}
	removable := sitefile.Removable()
	cmd.Flags().StringSliceVar(&f.without, "without", nil, "remove a `LIST` of options: "+strings.Join(removable, ", ")+
		"; OPTION=ITEM, as in path=/api or header=Server, removes one item of "+strings.Join(lists, ", "))
	cli.CompleteFlag(cmd, "without", cli.OneOf(strings.Join(removable, " ")))
}

// optionFields returns the JSON names of a site's options. Unlike the settings of its listeners and of
// its issuer, they cannot be empty.
func optionFields() []string { return append(site.OptionFields(), "proxy_headers") }

// readOptions validates the flags of the options, and completes the patch: it adds the items and
// fields to remove, and replaces the names of files with their content.
func (f *exposeFlags) readOptions(flags *pflag.FlagSet) error {
	patch := &f.settings.Patch
	for _, field := range append(optionFields(), "without") {
		flag := flags.Lookup(site.FlagFor(field))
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
			patch.Reset = append(patch.Reset, field)
		}
	}
	for _, field := range site.Fields() {
		if err := f.signItems(field); err != nil {
			return err
		}
	}
	if slices.Equal(patch.TrustedProxies, []string{wire.None}) {
		patch.TrustedProxies = nil
		patch.Reset = append(patch.Reset, "trusted_proxies")
	}
	for _, name := range f.without {
		if err := f.removeOption(flags, name); err != nil {
			return err
		}
	}
	return readFiles(patch)
}

// signItems makes a list change only the items that its flag and --without name, if the field allows
// that. It takes those items out of f.without.
func (f *exposeFlags) signItems(field site.Field) error {
	if field.Items == site.ReplaceAll {
		return nil
	}
	items, _ := field.In(&f.settings.Patch).(*[]string)
	for i, item := range *items {
		switch {
		case field.Items == site.AddOrRemove:
			(*items)[i] = site.AddItem + item
		case strings.HasPrefix(item, site.AddItem), strings.HasPrefix(item, site.RemoveItem):
			return cli.Misuse("--%s must be the whole list, without signs, not %q; to remove one item, use --without %s=ITEM",
				field.Flag(), item, field.Without)
		}
	}
	replaces := field.Items == site.ReplaceOrRemove && len(*items) > 0
	var others []string
	for _, name := range f.without {
		item, found := strings.CutPrefix(name, field.Without+"=")
		switch {
		case !found:
			others = append(others, name)
		case replaces:
			return cli.Misuse("specify either --%s, which replaces the whole list, or --without %s, not both", field.Flag(), name)
		default:
			*items = append(*items, site.RemoveItem+item)
		}
	}
	f.without = others
	return nil
}

// removeOption resets the field that a value of --without names.
func (f *exposeFlags) removeOption(flags *pflag.FlagSet, name string) error {
	patch, fields := &f.settings.Patch, site.Fields()
	// Of the fields that share a name, the first one takes the others with it.
	first := slices.IndexFunc(fields, func(field site.Field) bool { return field.Without == name })
	if first < 0 || name == "" {
		return cli.Misuse("--without takes %s, not %q", strings.Join(sitefile.Removable(), ", "), name)
	}
	for _, field := range fields {
		flag := field.Flag()
		isPart := flag == name || strings.HasPrefix(flag, name+"-")
		// These two belong to the alternative that replaces the removed option.
		isAlternative := name == "sticky" && flag == "sticky-target" ||
			name == "forward-auth" && flag == "forward-auth-header" && patch.AuthURL != ""
		if isPart && !isAlternative && flags.Changed(flag) {
			return cli.Misuse("specify either --%s or --without %s, not both", flag, name)
		}
	}
	patch.Reset = append(patch.Reset, fields[first].Name)
	return nil
}

// readFiles replaces the names of files in a patch with their content.
func readFiles(patch *wire.SitePatch) error {
	for _, field := range site.Fields() {
		if field.Type != site.File || !field.IsSet(patch) {
			continue
		}
		value, _ := field.In(patch).(*string)
		content, err := inputfile.Read(*value)
		if err != nil {
			return explainUnreadable(field.Flag(), *value, err)
		}
		if err := sitefile.CheckContent(*value, content); err != nil {
			return cli.Misuse("%w", err)
		}
		*value = string(content)
	}
	return nil
}

// explainUnreadable names the flag whose file cannot be read, because its value may not be meant as one.
func explainUnreadable(flag, name string, err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("--%s: %w", flag, err)
	}
	switch user, _, hasPassword := strings.Cut(name, ":"); {
	case flag == "basic-auth" && hasPassword: // the error must not print the password
		return cli.WithHint(errors.New("--basic-auth takes the name of an htpasswd file, not a user and a password"),
			"For a login with a generated password, use --basic-auth-user "+cli.Clean(wire.ShellWord(user))+
				". To choose the password, create the file with htpasswd.")
	case flag == "basic-auth":
		if strings.ContainsAny(user, "/") || strings.Contains(user, "passwd") {
			user = "NAME"
		}
		return cli.WithHint(fmt.Errorf("--basic-auth takes the name of an htpasswd file: %w", err),
			"For a login with a generated password, use --basic-auth-user "+cli.Clean(wire.ShellWord(user))+".")
	case flag == "maintenance":
		return cli.WithHint(fmt.Errorf("--maintenance takes the name of a file with the page to show: %w", err),
			"To end maintenance, use --without maintenance.")
	}
	return fmt.Errorf("--%s takes the name of a file: %w", flag, err)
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

const savePasswords = "Save new passwords now; they cannot be shown again."

// sayPasswords prints the generated passwords.
func (e *exposure) sayPasswords() {
	for _, user := range slices.Sorted(maps.Keys(e.Result.Passwords)) {
		e.Say("password for %s: %s", cli.Clean(user), cli.Clean(e.Result.Passwords[user]))
	}
	if len(e.Result.Passwords) > 0 {
		e.Say(savePasswords)
	}
}
