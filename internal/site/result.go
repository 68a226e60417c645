package site

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// The paths of errors that are not about a field of [wire.SitePatch].
const (
	// PathHost stands for the site's hostname.
	PathHost = "path.host"
	// PathActions marks a certificate step that was written before the change failed.
	PathActions = "actions"
)

// Error is a refused change. Its path is a field of [wire.SitePatch], or PathHost.
type Error wire.FieldError

func (e *Error) Error() string { return e.Detail }

func refuse(code wire.Code, path, format string, args ...any) error {
	return &Error{Code: code, Path: path, Detail: fmt.Sprintf(format, args...)}
}

func invalid(path, format string, args ...any) error {
	return refuse(wire.CodeInvalid, path, format, args...)
}

// Describe completes the result of the change, after the plan has been applied or previewed.
func (p *Plan) Describe() {
	c, r := p.change, &p.change.Result
	r.Previous = Read(c.Host, p.before.Lookup, c.Managed)
	r.Spec = Read(c.Host, p.after.Lookup, c.Managed || p.OrdersCertificate())
	r.URL = URL(c.Host, p.after.Lookup)
	r.Notices = append(r.Notices, p.notices...)
	if r.Change == nil {
		r.Notices = append(r.Notices, p.warnings...)
		return
	}
	r.Change.Warnings = append(locate(r.Change.Warnings, p.Documents, nil), p.warnings...)
	r.Change.Notices = locate(r.Change.Notices, p.Documents, nil)
}

// LocateErrors makes the errors of the plan's change set refer to the fields of the request, or else
// to documents. p may be nil.
func (p *Plan) LocateErrors(errs []wire.FieldError) []wire.FieldError {
	if p == nil {
		return errs
	}
	return locate(errs, p.Documents, p.field)
}

// locate replaces positions in the change set, which the user has never seen. fieldOf may be nil. It
// returns the path in the request for a path in a document, or "".
func locate(errs []wire.FieldError, documents []Document, fieldOf func(id, path string) string) []wire.FieldError {
	errs = slices.Clone(errs)
	for i, e := range errs {
		d, within, found := documentAt(documents, e.Path)
		if !found {
			continue
		}
		field := ""
		if fieldOf != nil {
			field = fieldOf(d.ID, within)
		}
		if field != "" {
			errs[i] = wire.FieldError{Path: field, Detail: e.Detail}
			continue
		}
		errs[i].Path = strings.TrimSuffix(d.ID+": "+within, ": ")
		errs[i].Detail = strings.TrimPrefix(e.Detail, d.ID+": ")
	}
	return errs
}

// documentAt returns the document that a path in a change set refers to, and the rest of the path.
func documentAt(documents []Document, path string) (d Document, within string, found bool) {
	rest, isDocument := strings.CutPrefix(path, "documents[")
	digits, within, _ := strings.Cut(rest, "]")
	n, err := strconv.Atoi(digits)
	if !isDocument || err != nil || n < 0 || n >= len(documents) {
		return d, "", false
	}
	return documents[n], strings.TrimPrefix(within, "."), true
}

// field returns the field of the request that owns a path in one of the plan's documents, or "".
func (p *Plan) field(id, path string) string {
	kind, _, _ := splitID(id)
	if id == p.after.authBackendID() || id == p.after.id(security) && strings.HasPrefix(path, "spec.extAuth") {
		return authField(p.after.optionSpec(security))
	}
	for _, o := range options() {
		if id == p.after.id(o.kind) && strings.HasPrefix(path, "spec."+o.path) {
			return o.fields[0]
		}
	}
	https := slices.IndexFunc(p.after.find(id).Spec.Listeners, func(l listener) bool { return l.Name == httpsListener })
	switch {
	case p.after.find(id).isAliasListener(path):
		return "alias"
	case id == p.after.publicID():
		return "public"
	case id == p.after.maintenanceID(kind):
		return "maintenance"
	case id == wire.DocumentID(kind, "", p.after.splitBackend()), p.patch.Split != "" && strings.Contains(path, ".backendRefs[1]"):
		return "split"
	case p.ruleOptionField(id, path) != "":
		return p.ruleOptionField(id, path)
	case kind == "HTTPRoute" && p.patch.Redirect != "":
		return "redirect"
	case kind == "HTTPRoute" && p.patch.Path != nil && !p.namesBackend(),
		(kind == "Service" || kind == backendKind) && id != p.after.id(kind):
		return "path"
	case kind == "ConfigMap":
		return "backend_ca"
	case kind == backendKind:
		return "targets"
	case kind == "ReferenceGrant" || strings.Contains(path, ".tls"):
		return "tls.secret"
	case strings.HasPrefix(path, fmt.Sprintf("spec.listeners[%d]", https)):
		return "https_port"
	case strings.HasPrefix(path, "spec.listeners"):
		return "http_port"
	case strings.Contains(path, kinds.AnnotationAccessLog):
		return "access_log"
	case strings.Contains(path, kinds.AnnotationTrustedProxies):
		return "trusted_proxies"
	case kind == "Gateway" || kind == "ListenerSet" && strings.HasPrefix(path, "spec.parentRef"):
		return "gateway"
	case kind == "Service" || strings.Contains(path, ".backendRefs"):
		return p.backendField()
	}
	return ""
}
