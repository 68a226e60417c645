package site

import (
	"cmp"
	"encoding/json"
	"slices"
)

// SecurityPolicyID returns the ID of the document that has a site's login.
func SecurityPolicyID(host string) string { return site{host: host}.id(security) }

// PolicySites returns the hostnames of the routes and listeners that a stored policy targets, for a message.
// The policy's ID stands for the targets that have none, and for those that it selects by label.
func PolicySites(id string, documents Lookup) (names []string) {
	var policy struct {
		Spec struct {
			TargetRef  *objectRef
			TargetRefs []objectRef
		}
	}
	_ = json.Unmarshal(documents(id), &policy) // documents are valid JSON
	refs := policy.Spec.TargetRefs
	if ref := policy.Spec.TargetRef; ref != nil {
		refs = append(refs, *ref)
	}
	d := documents.find(id)
	for _, ref := range refs {
		names = append(names, documents.hostnames(d.target(ref), ref.SectionName)...)
	}
	if len(names) == 0 || len(d.Spec.TargetSelectors) > 0 {
		names = append(names, "")
	}
	for i, name := range names {
		names[i] = cmp.Or(name, id)
	}
	return slices.Compact(names)
}

// hostnames returns those of a route, or of a document's listeners. section, unless it is "", selects one
// listener. A route or listener for any hostname gives "".
func (l Lookup) hostnames(id, section string) (names []string) {
	d := l.find(id)
	if d == nil {
		return nil
	}
	if host := l.hostOf(d); host != "" && section == "" {
		return append([]string{host}, d.aliases()...)
	}
	var route struct{ Spec struct{ Hostnames []string } }
	_ = json.Unmarshal(d.raw, &route) // documents are valid JSON
	names = route.Spec.Hostnames
	for _, listener := range d.Spec.Listeners {
		if section == "" || listener.Name == section {
			names = append(names, listener.Hostname)
		}
	}
	if len(names) == 0 {
		return []string{""}
	}
	return names
}
