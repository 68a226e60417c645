package sitefile

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/site"
)

// The keys that are not fields of [site.Fields].
const (
	keyTargets = "targets"
	keySecret  = "secret"
	keyIssuer  = "issuer"
	keyNoTLS   = "no-tls"
)

// Flags holds the values of the flags that describe a site.
type Flags struct {
	// Patch has the fields of [site.Fields]. Those of type File hold names until the caller reads them.
	Patch          wire.SitePatch
	Secret, Issuer string
	NoTLS          bool
}

// AddTo defines the flags.
func (f *Flags) AddTo(flags *pflag.FlagSet) {
	flags.StringVar(&f.Issuer, keyIssuer, "", "issuer to order the certificate from (default: the local CA that covers the host, or else the tenant's only ACME issuer)")
	flags.StringVar(&f.Secret, keySecret, "", "use the certificate in the secret `NAME` instead of ordering one")
	flags.BoolVar(&f.NoTLS, keyNoTLS, false, "serve plain HTTP only")
	for _, field := range site.Fields() {
		switch value := field.In(&f.Patch).(type) {
		case *string:
			flags.StringVar(value, field.Flag(), "", field.Help)
		case *bool:
			flags.BoolVar(value, field.Flag(), false, field.Help)
		case *uint16:
			flags.Uint16Var(value, field.Flag(), 0, field.Help)
		case *[]string:
			if field.Type == site.Array {
				flags.StringArrayVar(value, field.Flag(), nil, field.Help)
			} else {
				flags.StringSliceVar(value, field.Flag(), nil, field.Help)
			}
		}
	}
}

// TLS returns the certificate that the flags select, or nil if they leave it open.
func (f *Flags) TLS() *wire.SiteTLS {
	switch {
	case f.NoTLS:
		return &wire.SiteTLS{Mode: wire.TLSNone}
	case f.Secret != "":
		return &wire.SiteTLS{Mode: wire.TLSSecret, Secret: f.Secret}
	case f.Issuer != "":
		return &wire.SiteTLS{Mode: wire.TLSAuto, Issuer: f.Issuer}
	}
	return nil
}

// SetTargets stores a list of addresses, or the name of one service, in a spec.
func SetTargets(spec *wire.SiteSpec, targets []string) {
	if len(targets) == 1 && site.IsServiceName(targets[0]) {
		spec.Service = targets[0]
	} else if len(targets) > 0 {
		spec.Targets = strings.Split(strings.Join(targets, ","), ",")
	}
}

// CheckContent returns an error unless the content of a file can be the value of a field.
func CheckContent(name string, content []byte) error {
	switch {
	case len(content) == 0:
		return fmt.Errorf("%s is empty", name)
	case !utf8.Valid(content):
		return fmt.Errorf("%s is not UTF-8 text", name)
	}
	return nil
}

// Removable returns the values of --without.
func Removable() (names []string) {
	seen := map[string]bool{"": true}
	for _, field := range site.Fields() {
		if !seen[field.Without] {
			seen[field.Without] = true
			names = append(names, field.Without)
		}
	}
	return names
}
