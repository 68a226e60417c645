package site

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// maxMaintenanceBytes is the size of a site's maintenance page. A larger one gets invalid_argument, and
// should load its images from another host.
const maxMaintenanceBytes = 128 << 10

// maintenanceID returns the ID of the HTTPRoute, HTTPRouteFilter or SecurityPolicy of the maintenance page.
func (s site) maintenanceID(kind string) string {
	return wire.DocumentID(kind, "", s.name(policyapi.MaintenanceSuffix))
}

// checkPage returns a page without its byte order mark, or else why it cannot be served.
func checkPage(text string) (page, problem string) {
	page = strings.TrimLeft(text, "\ufeff")
	switch {
	case len(page) > maxMaintenanceBytes:
		return "", "must have at most 128 KiB; load images and fonts from another host"
	case !utf8.ValidString(page) || strings.Contains(page, "\x00"):
		return "", "must be HTML, JSON or plain text in UTF-8; save the page in that encoding"
	case strings.TrimSpace(page) == "":
		return "", "must not be an empty page"
	}
	return page, ""
}

func normalizeMaintenance(patch *wire.SitePatch, fail failFunc) {
	if patch.Maintenance == "" {
		return
	}
	page, problem := checkPage(patch.Maintenance)
	if problem != "" {
		fail("maintenance", "%s", problem)
		return
	}
	patch.Maintenance = page
}

// pageType returns the Content-Type of a page. The API gets no file name to derive it from.
func pageType(page string) string {
	switch {
	case strings.HasPrefix(strings.TrimSpace(page), "{") && json.Valid([]byte(page)):
		return "application/json"
	case strings.HasPrefix(strings.TrimSpace(page), "<"), strings.Contains(page, "</"):
		return "text/html; charset=utf-8"
	}
	return "text/plain; charset=utf-8"
}

// maintenancePage returns the field maintenance.
func (s site) maintenancePage() string {
	if s.own(s.maintenanceID("HTTPRoute")) == nil {
		return ""
	}
	page, _ := checkPage(get[string](s.decode(s.maintenanceID(routeFilterKind)), "spec", "directResponse", "body", "inline"))
	return page
}

func (s site) readMaintenance(spec *wire.SiteSpec) { spec.Maintenance = s.maintenancePage() }

// writeMaintenance starts or ends maintenance, and makes its route follow the site's main route.
func (p *Plan) writeMaintenance() error {
	if p.resets("maintenance") {
		for _, kind := range []string{"HTTPRoute", routeFilterKind, security} {
			p.remove(p.after.maintenanceID(kind))
		}
		return nil
	}
	if p.patch.Maintenance != "" && p.patch.Maintenance != p.after.maintenancePage() {
		if err := p.writeMaintenancePage(); err != nil {
			return err
		}
	}
	if p.after.own(p.after.maintenanceID("HTTPRoute")) == nil {
		return nil
	}
	if p.patch.Maintenance == "" {
		p.notice("maintenance", "the site still responds with its maintenance page; "+
			"to end that, run: ecpctl expose %s --fleet %s --without maintenance", wire.ShellWord(p.change.Host), p.change.Fleet)
	}
	return p.updateMaintenanceRoute()
}

func (p *Plan) writeMaintenancePage() error {
	if main := p.after.id("HTTPRoute"); p.after.own(main) == nil {
		return invalid("maintenance", "%s is missing; give the site targets, which creates it again", main)
	}
	filter := p.after.maintenanceID(routeFilterKind)
	if p.after.own(filter) == nil {
		spec := object{"directResponse": object{"statusCode": http.StatusServiceUnavailable}}
		if err := p.createWith(policyapi.LabelExposePolicy, filter, spec); err != nil {
			return err
		}
	}
	p.edit(filter, func(o object) {
		response := at(at(o, "spec"), "directResponse")
		oldType := get[string](response, "contentType")
		isEdited := oldType != "" && oldType != pageType(get[string](response, "body", "inline"))
		if !isEdited {
			response["contentType"] = pageType(p.patch.Maintenance)
		}
		response["body"] = object{"type": "Inline", "inline": p.patch.Maintenance}
	})
	route := p.after.maintenanceID("HTTPRoute")
	if p.after.own(route) != nil {
		return nil
	}
	everyPath := object{"name": policyapi.MaintenanceRule, "matches": []object{pathPattern(policyapi.MaintenancePaths)}}
	return p.createWith(policyapi.LabelExposePolicy, route, object{"rules": []object{everyPath}})
}

func pathPattern(pattern string) object {
	return object{"path": object{"type": "RegularExpression", "value": pattern}}
}

// updateMaintenanceRoute attaches the page wherever the main route is attached.
func (p *Plan) updateMaintenanceRoute() error {
	main := get[object](p.after.decode(p.after.id("HTTPRoute")), "spec")
	if main == nil {
		return nil
	}
	was, now := p.before.maintenanceFilters(), p.after.maintenanceFilters()
	public := p.after.publicPatterns()
	p.edit(p.after.maintenanceID("HTTPRoute"), func(route object) {
		spec := at(route, "spec")
		for _, field := range []string{"parentRefs", "hostnames"} {
			spec[field] = main[field]
			if main[field] == nil {
				delete(spec, field)
			}
		}
		isPublic := func(r object) bool { return r["name"] == publicMaintenanceRule }
		rules := slices.DeleteFunc(list(spec, "rules"), isPublic)
		i := slices.IndexFunc(rules, func(r object) bool { return r["name"] == policyapi.MaintenanceRule })
		if i < 0 {
			public = nil
			return
		}
		if rules[i]["filters"] == nil || sameJSON(rules[i]["filters"], was) { // any others are an edit
			rules[i]["filters"] = now
		}
		if public != nil {
			rules = append(rules, object{"name": publicMaintenanceRule, "matches": public, "filters": rules[i]["filters"]})
		}
		spec["rules"] = rules
	})
	return p.writeMaintenancePolicy(public != nil)
}

func sameJSON(a, b any) bool {
	x, _ := json.Marshal(a) // they have only JSON values
	y, _ := json.Marshal(b)
	return string(x) == string(y)
}

// maintenanceFilters returns the filters that serve the page. Of the main rule's, they include the
// response headers, and the raw filters, which may be logins.
func (s site) maintenanceFilters() (filters []object) {
	headers := object{}
	if i, _ := ruleFor(s.rules(), ""); i >= 0 {
		for _, f := range list(s.ruleObject(i), "filters") {
			if modifier := get[object](f, "responseHeaderModifier"); modifier != nil {
				headers = modifier
			} else if get[string](f, "extensionRef", "group") == kinds.OwnGroup {
				filters = append(filters, f)
			}
		}
	}
	forbidCaching(headers)
	page := object{"group": kinds.EnvoyGatewayGroup, "kind": routeFilterKind, "name": s.name(policyapi.MaintenanceSuffix)}
	return append(filters,
		object{"type": "ResponseHeaderModifier", "responseHeaderModifier": headers},
		object{"type": "ExtensionRef", "extensionRef": page},
	)
}

// forbidCaching adapts a header filter to the page, which must not outlast the maintenance in a cache.
func forbidCaching(headers object) {
	belongsToPage := func(item any) bool {
		name, _ := item.(string)
		if header, ok := item.(object); ok {
			name = get[string](header, "name")
		}
		name = strings.ToLower(name)
		// CDNs prefer headers such as CDN-Cache-Control.
		return strings.HasSuffix(name, "cache-control") || name == "surrogate-control" || name == "content-type"
	}
	for _, field := range []string{"set", "add", "remove"} {
		kept := slices.DeleteFunc(get[[]any](headers, field), belongsToPage)
		headers[field] = kept
		if len(kept) == 0 {
			delete(headers, field)
		}
	}
	// The list set may be full, and the page has no header that this one could be added to.
	headers["add"] = append(get[[]any](headers, "add"), object{"name": "Cache-Control", "value": "no-store"})
}
