package api

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// maxNameBytes is the length of a resource, service, secret or proxy name. A longer name gets
// invalid_name.
const maxNameBytes = 1024

// ownName is the pattern for tenant and fleet names (up to 63 characters). Any other name gets
// invalid_name.
var ownName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9._]{0,61}[a-z0-9])?$`)

// checkOwnName returns what is wrong with the name of a tenant or fleet, "" when it is
// valid.
func checkOwnName(name string) string {
	if ownName.MatchString(name) {
		return ""
	}
	return fmt.Sprintf("%q must consist of 1 to 63 lowercase letters, digits, '-', '.' or '_', and must start and end with a letter or digit", name)
}

// checkFreeName returns what is wrong with the name of a resource, service or proxy, ""
// when it is valid.
func checkFreeName(name string) string {
	switch {
	case name == "":
		return "a name is required"
	case len(name) > maxNameBytes:
		return fmt.Sprintf("the name must be at most %d bytes long, not %d", maxNameBytes, len(name))
	case !utf8.ValidString(name):
		return "the name must be valid UTF-8"
	}
	for _, r := range name {
		if !unicode.IsPrint(r) {
			return fmt.Sprintf("%q contains a non-printable character", name)
		}
	}
	return ""
}

// plausibleType reports whether a type is a short one, or may be a type URL.
func plausibleType(name string) bool {
	return strings.Contains(name, ".") || fsm.TypeURL(name) != fsm.TypePrefix+name
}

// checkNames checks all parameters of the path.
func (c *call) checkNames() error {
	var errs []wire.FieldError
	for _, name := range slices.Sorted(maps.Keys(c.params)) {
		value, detail := c.params[name], ""
		switch name {
		case "tenant", "fleet":
			detail = checkOwnName(value)
		case "id":
			detail = document.CheckID(value)
		case "revision":
			if n, err := strconv.ParseUint(value, 10, 64); err != nil || n == 0 {
				detail = fmt.Sprintf("%q is not a revision number", value)
			}
		default:
			detail = checkFreeName(value)
		}
		if detail != "" {
			errs = append(errs, wire.FieldError{Path: "path." + name, Detail: detail})
		}
	}
	if errs == nil {
		return nil
	}
	// Released versions of ecpctl match this text.
	p := refuse(wire.CodeInvalidName, "the path contains an invalid name")
	p.Errors = errs
	return p
}
