package fsm

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// portion is a part of a service's endpoints, with its bytes.
type portion struct {
	*fsmpb.EndpointsPart

	body []byte
}

func newPortion(p *fsmpb.EndpointsPart, body []byte) portion {
	p.Size = uint32(len(body))
	return portion{p, body}
}

func (p portion) byHand() bool { return p.Source == "" }

// portionsOf returns what a service's endpoints consist of, in order.
func portionsOf(e *fsmpb.Endpoints) []portion {
	if e == nil {
		return nil
	}
	switch len(e.Parts) {
	case 0:
		part := &fsmpb.EndpointsPart{Hash: e.Hash, Index: e.Index, At: e.At, By: e.By, Within: e.Within}
		return []portion{newPortion(part, e.Body)}
	case 1:
		return []portion{{e.Parts[0], e.Body}}
	}
	out, left := make([]portion, len(e.Parts)), slices.Concat(e.Body, e.Aside)
	for i, p := range e.Parts {
		size := min(int(p.Size), len(left))
		out[i], left = portion{p, left[:size:size]}, left[size:]
	}
	return out
}

// WrittenByHand returns a service's endpoints without what sources have found, nil if that is all.
func WrittenByHand(e *fsmpb.Endpoints) *fsmpb.Endpoints {
	if len(e.GetParts()) == 0 {
		return e
	}
	own := portionsOf(e)[0]
	if !own.byHand() {
		return nil
	}
	return &fsmpb.Endpoints{
		Tenant: e.Tenant, Service: e.Service, Body: own.body, Hash: own.Hash, Version: Version(own.Index, own.Hash),
		Index: own.Index, At: own.At, By: own.By, Within: own.Within,
	}
}

// Found returns what a source has found of a service, as bytes of a ClusterLoadAssignment; nil if it never found any.
func Found(e *fsmpb.Endpoints, source string) []byte {
	for _, p := range portionsOf(e) {
		if p.Source == source && source != "" {
			return p.body
		}
	}
	return nil
}

// FollowedBy returns the sources that have found endpoints of a service.
func FollowedBy(e *fsmpb.Endpoints) (sources []string) {
	for _, p := range e.GetParts() {
		if p.Source != "" {
			sources = append(sources, p.Source)
		}
	}
	return sources
}

// without returns the portions but for that of a source; "" stands for what is written by hand.
func without(all []portion, source string) []portion {
	return slices.DeleteFunc(slices.Clone(all), func(p portion) bool { return p.Source == source })
}

// with returns the portions with one more, which takes the place of that of the same source.
func with(all []portion, p portion) []portion {
	out := without(all, p.Source)
	at, _ := slices.BinarySearchFunc(out, p.Source, func(old portion, source string) int { return strings.Compare(old.Source, source) })
	return slices.Insert(out, at, p)
}

// servedPortions returns the portions that are not overridden by manual endpoints.
func servedPortions(all []portion) []portion {
	if all[0].Place == fsmpb.EndpointsPart_INSTEAD {
		return all[:1]
	}
	return all
}

// compose makes the row of a service.
func (t *transition) compose(tenant, service string, all []portion) *fsmpb.Endpoints {
	if len(all) == 0 {
		return nil
	}
	own, row := all[0], &fsmpb.Endpoints{Tenant: tenant, Service: service, Index: t.index, At: t.stamp, By: t.by}
	served := servedPortions(all)
	if len(all) == 1 && own.byHand() && own.Place == fsmpb.EndpointsPart_PLACE_UNSPECIFIED {
		row.Body, row.Hash, row.Version = own.body, own.Hash, Version(t.index, own.Hash)
		row.Within = own.Within
		return row
	}
	row.Body, row.Aside = joined(served), joined(all[len(served):])
	row.Hash = ResourceHash(row.Body, nil, 0)
	row.Version = Version(t.index, row.Hash)
	for _, p := range all {
		row.Parts = append(row.Parts, p.EndpointsPart)
	}
	return row
}

// joined returns the bytes of several portions. They are a copy, so that no row holds on to the bytes of an older one.
func joined(all []portion) []byte {
	var out [][]byte
	for _, p := range all {
		out = append(out, p.body)
	}
	return slices.Concat(out...)
}

// storePortions stores what a service's endpoints consist of; none removes them.
func (t *transition) storePortions(tenant, service string, all []portion) *Error {
	old, _ := t.Endpoints(tenant, service)
	row := t.compose(tenant, service, all)
	if row == nil {
		t.endpoints = t.endpoints.Delete(key(tenant, service))
	} else {
		t.endpoints = t.endpoints.Insert(key(tenant, service), row)
	}
	return t.replaceContent(tenant, t.endpointsBytes(old), t.endpointsBytes(row))
}

// hasOthers reports whether a service would have endpoints without those of a source.
func hasOthers(all []portion, source string) bool {
	return slices.ContainsFunc(all, func(p portion) bool { return p.Source != source && HasEndpoints(p.body) })
}
