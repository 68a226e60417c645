package site

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// MaxSites is the number of sites that one site file can add or change. More get invalid_argument, and
// must be applied in several steps.
const MaxSites = 1000

// PathPrune is the path of the errors about the sites that a set would prune.
const PathPrune = "prune"

// EntryPath returns the path of a field of one of a set's sites. The field may be empty.
func EntryPath(index int, field string) string {
	if field == PathHost {
		field = "host"
	}
	return strings.TrimSuffix(fmt.Sprintf("sites[%d].%s", index, field), ".")
}

// NormalizeSet is like [Normalize], for a set of sites.
func NormalizeSet(set *wire.SiteSet) (errs []wire.FieldError) {
	if set.Only != nil {
		set.Only, errs = ParseOnly(set.Only)
	}
	errs = append(errs, normalizeShared(set)...)
	owners := map[string]string{}
	for i := range set.Sites {
		for _, e := range normalizeEntry(&set.Sites[i], owners) {
			e.Path = EntryPath(i, e.Path)
			errs = append(errs, e)
		}
	}
	return errs
}

// sharedPatch returns the settings of a set's Gateways.
func sharedPatch(set *wire.SiteSet) *wire.SitePatch {
	patch := &wire.SitePatch{}
	patch.Bind = set.Bind
	patch.AccessLog = set.AccessLog
	patch.TrustedProxies = set.TrustedProxies
	if isNone(set.AccessLog) {
		patch.AccessLog = nil
		patch.Reset = append(patch.Reset, "access_log")
	}
	if isNone(set.TrustedProxies) {
		patch.TrustedProxies = nil
		patch.Reset = append(patch.Reset, "trusted_proxies")
	}
	return patch
}

func isNone(items []string) bool {
	return len(items) == 1 && strings.EqualFold(strings.TrimSpace(items[0]), wire.None)
}

func normalizeShared(set *wire.SiteSet) []wire.FieldError {
	patch := sharedPatch(set)
	if errs := checkWholeLists(patch); errs != nil {
		return errs
	}
	errs := Normalize(patch)
	set.Bind = patch.Bind
	if patch.TrustedProxies != nil {
		set.TrustedProxies = patch.TrustedProxies
	}
	return errs
}

// checkWholeLists refuses the signs of a patch, because a set has whole lists.
func checkWholeLists(patch *wire.SitePatch) (errs []wire.FieldError) {
	hasSign := func(item string) bool {
		sign, _ := cutSign(item)
		return sign != ""
	}
	for _, f := range Fields() {
		if f.Items != ReplaceAll && slices.ContainsFunc(*f.itemsIn(patch), hasSign) {
			hint := ""
			if strings.HasSuffix(f.Name, "header") {
				hint = `; to remove a header, give it an empty value, as in "Server:"`
			}
			errs = append(errs, invalidField(f.Name, "must list all its items, without + or - before them%s", hint))
		}
	}
	return errs
}

func invalidField(path, format string, args ...any) wire.FieldError {
	return wire.FieldError{Code: wire.CodeInvalid, Path: path, Detail: fmt.Sprintf(format, args...)}
}

func entryPatch(entry *wire.SiteEntry) *wire.SitePatch {
	return &wire.SitePatch{SiteSpec: entry.SiteSpec, BasicAuth: entry.BasicAuth, OIDCClientSecret: entry.OIDCClientSecret}
}

// normalizeEntry normalizes one site. owners has the site of each hostname so far.
func normalizeEntry(entry *wire.SiteEntry, owners map[string]string) []wire.FieldError {
	host, err := ParseHost(entry.Host)
	if err != nil {
		return []wire.FieldError{{Code: wire.CodeInvalidName, Path: PathHost, Detail: err.Error()}}
	}
	if owners[host] == host {
		return []wire.FieldError{{Code: wire.CodeDuplicateName, Path: PathHost, Detail: host + " is listed twice"}}
	}
	entry.Host = host
	owners[host] = host
	if entry.Delete {
		return checkDeletion(entry)
	}
	patch := entryPatch(entry)
	if errs := checkWholeLists(patch); errs != nil {
		return errs
	}
	errs := Normalize(patch)
	entry.SiteSpec, entry.OIDCClientSecret = patch.SiteSpec, patch.OIDCClientSecret
	for _, f := range Fields() {
		switch {
		case !f.IsSet(patch):
		case f.Scope == Shared:
			errs = append(errs, invalidField(f.Name, "applies to all sites, so it belongs at the top level"))
		case f.Scope == CommandOnly:
			errs = append(errs, invalidField(f.Name, "cannot be part of a set of sites; change it for the single site"))
		}
	}
	for i, name := range entry.Without {
		if err := checkWithout(patch, name); err != nil {
			errs = append(errs, invalidField(fmt.Sprintf("without[%d]", i), "%v", err))
		}
	}
	return errs
}

// checkDeletion refuses a deletion beside other fields. In a file, it moves into the previous site if the line
// with its own hostname is lost.
func checkDeletion(entry *wire.SiteEntry) []wire.FieldError {
	if reflect.DeepEqual(*entry, wire.SiteEntry{Host: entry.Host, Delete: true, ExpectVersion: entry.ExpectVersion}) {
		return nil
	}
	return []wire.FieldError{invalidField("delete", "cannot be combined with other settings")}
}

// checkWithout validates an item of [wire.SiteEntry.Without]. It cannot name what the site still has, because
// it would then excuse a later loss.
func checkWithout(patch *wire.SitePatch, text string) error {
	name, item, hasItem := strings.Cut(text, "=")
	fields := slices.DeleteFunc(Fields(), func(f Field) bool { return f.Without != name || name == "" })
	if len(fields) == 0 {
		return fmt.Errorf("must name an option, such as allow, basic-auth, oidc or respond=/admin, not %.60q", text)
	}
	for _, f := range fields {
		items := guardedItems(patch, f)
		isSet := f.IsSet(patch) && (f.Name != "respond" || len(items) > 0)
		isListed := slices.Contains(items, item) || slices.Contains(items, strings.TrimSuffix(item, "/"))
		switch {
		case hasItem && isListed:
			return fmt.Errorf("names %s, but the site still has that item; remove one of the two", text)
		case !hasItem && isSet:
			return fmt.Errorf("names %s, but the site also sets that option; remove one of the two, "+
				"or name a single item, as in respond=/admin", name)
		}
	}
	return nil
}

// guardedItems returns the items of a field as the field without names them. Of the responses, only the
// blocked paths count.
func guardedItems(patch *wire.SitePatch, f Field) []string {
	switch {
	case f.Name == "respond":
		return blockedPrefixes(patch.Respond)
	case f.Name == "path":
		return itemPrefixes(patch.Path)
	case f.Type == List || f.Type == Array:
		return *f.itemsIn(patch)
	}
	return nil
}
