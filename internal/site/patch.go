package site

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// maxTargets is the number of addresses of a site. A request with more gets invalid_argument, and
// should name a service instead.
const maxTargets = 10000

var gatewayName = regexp.MustCompile(`^([^/]+/)?[^/]+$`)

// failFunc records a validation error.
type failFunc func(path, format string, args ...any)

// Normalize brings a patch into the form that [Change.Plan] needs, and returns its validation
// errors. No detail mentions the name of its field.
func Normalize(patch *wire.SitePatch) (errs []wire.FieldError) {
	fail := func(path, format string, args ...any) {
		errs = append(errs, wire.FieldError{Code: wire.CodeInvalid, Path: path, Detail: fmt.Sprintf(format, args...)})
	}
	restoreSigns := cutRemovals(patch, fail)
	defer restoreSigns()
	if len(patch.Targets) > maxTargets {
		fail("targets", "must have at most %d addresses, not %d; use a service", maxTargets, len(patch.Targets))
		patch.Targets = nil
	}
	for i, target := range patch.Targets {
		var err error
		if patch.Targets[i], err = ParseTarget(target); err != nil {
			fail(fmt.Sprintf("targets[%d]", i), "%v", err)
		}
	}
	slices.Sort(patch.Targets)
	patch.Targets = slices.Compact(patch.Targets)
	switch name := patch.Service; {
	case name == "":
	case len(patch.Targets) > 0:
		fail("service", "cannot be combined with targets")
	case !IsServiceName(name):
		fail("service", "must be the name of a service, not the address %q", name)
	}
	if bind, err := netip.ParseAddr(patch.Bind); err == nil && bind.Zone() == "" {
		patch.Bind = bind.Unmap().String()
	} else if patch.Bind != "" {
		fail("bind", "must be an IP address without a port, such as 127.0.0.1 or ::, got %q", patch.Bind)
	}
	if patch.Gateway != "" && !gatewayName.MatchString(patch.Gateway) {
		fail("gateway", "must have the form NAMESPACE/NAME, got %q", patch.Gateway)
	}
	if len(patch.AccessLog) > 0 {
		_, problems := kinds.ParseGateway(map[string]string{kinds.AnnotationAccessLog: strings.Join(patch.AccessLog, ",")})
		for _, e := range problems {
			fail("access_log", "%v", e.Err)
		}
	}
	if patch.TLS != nil && *patch.TLS == (wire.SiteTLS{}) {
		patch.TLS = nil
	}
	if patch.TLS != nil {
		normalizeTLS(patch.TLS, fail)
	}
	normalizeAliases(patch, fail)
	normalizePaths(patch, fail)
	normalizeRedirect(patch, fail)
	normalizeRuleOptions(patch, fail)
	normalizeSplit(patch, fail)
	normalizeMaintenance(patch, fail)
	normalizeTrustedProxies(patch, fail)
	normalizeProxyHeaders(patch, fail)
	normalizeOptions(patch, fail)
	return errs
}

func normalizeTLS(tls *wire.SiteTLS, fail failFunc) {
	if tls.Secret != "" {
		tls.Mode = cmp.Or(tls.Mode, wire.TLSSecret)
	}
	tls.Mode = cmp.Or(tls.Mode, wire.TLSAuto)
	switch {
	case !slices.Contains([]string{wire.TLSAuto, wire.TLSSecret, wire.TLSNone}, tls.Mode):
		fail("tls.mode", "must be auto, secret or none, not %.40q", tls.Mode)
	case tls.Secret != "" && tls.Mode != wire.TLSSecret:
		fail("tls.secret", "cannot be combined with the mode %s", tls.Mode)
	case tls.Issuer != "" && tls.Mode != wire.TLSAuto:
		fail("tls.issuer", "cannot be combined with the mode %s", tls.Mode)
	}
}
